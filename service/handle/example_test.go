package handle_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// The mail server rejects the first call, so Run retries the record.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		log.Fatal(err)
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		log.Fatal(err)
	}
	if _, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte("ann"), Value: []byte("a lamp")}); err != nil {
		log.Fatal(err)
	}

	cfg := handle.Config{Group: "mail", Topics: []string{"orders"}}
	err = handle.Run(ctx, client, cfg, func(ctx context.Context, rec samsa.Record) error {
		if _, attempt := handle.Current(ctx); attempt == 1 {
			fmt.Println("the mail server is busy")
			return errors.New("busy")
		}
		fmt.Printf("thank %s for %s\n", rec.Key, rec.Value)
		stop() // a real service would run until it is shut down
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output:
	// the mail server is busy
	// thank ann for a lamp
}

// openShop returns a client with the topic "orders", and a producer.
func openShop(ctx context.Context) (client *samsa.Client, producer *samsa.Producer, closeBroker func() error) {
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	if err != nil {
		log.Fatal(err)
	}
	if err := broker.Client().EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		log.Fatal(err)
	}
	if producer, err = broker.Client().NewProducer(samsa.ProducerConfig{}); err != nil {
		log.Fatal(err)
	}
	return broker.Client(), producer, broker.Close
}

// The handler gets the scheduled record when it is due.
func ExampleRunTyped_scheduled() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client, producer, closeBroker := openShop(ctx)
	defer closeBroker()

	orders, due := samsa.JSON[string]("orders"), time.Now().Add(50*time.Millisecond)
	if _, err := orders.SendAt(ctx, producer, []byte("ann"), "ask for a review", due); err != nil {
		log.Fatal(err)
	}
	err := handle.RunTyped(ctx, client, handle.Config{Group: "mail"}, orders, func(_ context.Context, task string) error {
		fmt.Println(task, "- early:", time.Now().Before(due))
		stop()
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: ask for a review - early: false
}

// One call indexes all records, except for one that becomes a dead letter.
func ExampleRunBatch() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client, producer, closeBroker := openShop(ctx)
	defer closeBroker()
	_, err := producer.SendTogether(ctx, []samsa.Record{{Topic: "orders", Value: []byte("a lamp")}, {Topic: "orders"}, {Topic: "orders", Value: []byte("a desk")}})
	if err != nil {
		log.Fatal(err)
	}

	cfg := handle.Config{Group: "search", Topics: []string{"orders"}, Rate: 10} // at most 10 calls per second
	err = handle.RunBatch(ctx, client, cfg, func(_ context.Context, recs []samsa.Record) error {
		defer stop()
		results := make(handle.Results, len(recs))
		for i, rec := range recs {
			if rec.Value == nil {
				results[i] = handle.Permanent(errors.New("empty order"))
			}
		}
		fmt.Println(results)
		return results
	})
	if err != nil {
		log.Fatal(err)
	}
	// Output: 1 of 3 records failed: empty order
}

// The first attempt fails after it has sent its invoice. Readers see only the invoice of the second.
func ExampleSend() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	client, producer, closeBroker := openShop(ctx)
	defer closeBroker()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "invoices"}); err != nil {
		log.Fatal(err)
	}
	if _, err := producer.Send(ctx, samsa.Record{Topic: "orders", Key: []byte("ann"), Value: []byte("a lamp")}); err != nil {
		log.Fatal(err)
	}

	err := handle.Run(ctx, client, handle.Config{Group: "billing", Topics: []string{"orders"}}, func(ctx context.Context, order samsa.Record) error {
		_, attempt := handle.Current(ctx)
		invoice := samsa.Record{Topic: "invoices", Key: order.Key, Value: fmt.Appendf(nil, "%s, attempt %d", order.Value, attempt)}
		if err := handle.Send(ctx, invoice); err != nil {
			return err
		}
		if attempt == 1 {
			return errors.New("the tax service is busy")
		}
		stop() // Run commits the output before it returns
		return nil
	})
	if err != nil {
		log.Fatal(err)
	}
	for invoice, err := range client.Topic("invoices").Partition(0).Range(context.Background(), 0, -1) {
		if err != nil {
			log.Fatal(err)
		}
		fmt.Printf("%s: %s\n", invoice.Key, invoice.Value)
	}
	// Output: ann: a lamp, attempt 2
}
