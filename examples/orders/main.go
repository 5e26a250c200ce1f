// Orders demonstrates retries and dead letters by mailing a thank-you note for each order. One
// mailbox is temporarily full, so its mail is retried. Another does not exist, so its order becomes
// a dead letter.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// An Order is stored as a record's JSON value. The record's key is the customer.
type Order struct {
	Customer string
	Item     string
}

var orders = samsa.JSON[Order]("orders")

func main() {
	ctx := context.Background()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true}) // or set Dir, to store it on disk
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

	mailer := &fakeMailer{rejectionsLeft: map[string]int{"bob": 2}, missingMailboxes: map[string]bool{"cyd": true}}
	thankCustomers(ctx, client, mailer, 4)

	// An operator inspects the dead letters, fixes the cause and requeues them.
	var deadLetters []handle.Letter
	for l, err := range handle.Letters(ctx, client, "mail") {
		check(err)
		fmt.Printf("dead letter: %s after %d attempt: %s\n", l.Record.Value, l.Attempts, l.Error)
		deadLetters = append(deadLetters, l)
	}
	mailer.missingMailboxes["cyd"] = false
	check(handle.SendBack(ctx, client, "mail", deadLetters...))
	thankCustomers(ctx, client, mailer, len(deadLetters))
}

// thankCustomers runs the handler until count mails have been delivered or have failed permanently.
// A real service would run it until shutdown.
func thankCustomers(ctx context.Context, client *samsa.Client, mailer *fakeMailer, count int) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	mailer.notifyAfter(count, stop)
	cfg := handle.Config{Group: "mail", Logger: slog.New(slog.DiscardHandler)} // This example prints the failures itself.
	check(handle.RunTyped(ctx, client, cfg, orders, func(ctx context.Context, o Order) error {
		err := mailer.send(o.Customer, "thank you for "+o.Item)
		if errors.Is(err, errNoMailbox) {
			return handle.Permanent(err) // Do not retry: the order becomes a dead letter immediately.
		}
		return err // Any other error causes a retry after a delay.
	}))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
