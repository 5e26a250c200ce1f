// Orders thanks customers by mail for their orders. One mailbox is full for a while, and another one
// does not exist.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// An Order is the value of a record. The key is the customer.
type Order struct {
	Customer string
	Item     string
}

var orders = samsa.JSON[Order]("orders")

func main() {
	ctx := context.Background()
	broker, err := samsa.Open(ctx, samsa.Config{}) // in memory; Config{Dir: "data"} keeps it
	check(err)
	defer func() { check(broker.Close()) }()
	client := broker.Client()
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 6}))

	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	for _, o := range []Order{{"ann", "a lamp"}, {"bob", "a chair"}, {"cyd", "a table"}, {"bob", "a desk"}} {
		_, err := orders.Send(ctx, producer, []byte(o.Customer), o)
		check(err)
	}

	post := &postOffice{full: map[string]int{"bob": 2}, missing: map[string]bool{"cyd": true}}
	thank(ctx, client, post, 4)

	// A person looks at the dead letters, and repairs what is wrong.
	var letters []handle.Letter
	for l, err := range handle.Letters(ctx, client, "mail") {
		check(err)
		fmt.Printf("dead letter: %s after %d attempt: %s\n", l.Record.Value, l.Attempts, l.Error)
		letters = append(letters, l)
	}
	post.missing["cyd"] = false
	check(handle.SendBack(ctx, client, "mail", letters...))
	thank(ctx, client, post, len(letters))
}

// thank runs the handler until so many orders have a result. A service runs it until it stops.
func thank(ctx context.Context, client *samsa.Client, post *postOffice, results int) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	post.expect(results, stop)
	check(handle.RunTyped(ctx, client, handle.Config{Group: "mail"}, orders, func(ctx context.Context, o Order) error {
		err := post.send(o.Customer, "thank you for "+o.Item)
		if errors.Is(err, errNoMailbox) {
			return handle.Permanent(err) // a dead letter at once
		}
		return err // nil: handled; any other error: another attempt, later
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
