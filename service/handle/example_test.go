package handle_test

import (
	"context"
	"errors"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// The mail server rejects the first call, so Run retries the record.
func ExampleRun() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	broker, err := samsa.Open(ctx, samsa.Config{})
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
