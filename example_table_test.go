package samsa_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// This example keeps the latest price of each item in memory, and reads its own write.
func ExampleTable() {
	if err := lookUpPrices(context.Background(), samsa.JSON[int]("prices")); err != nil {
		log.Fatal(err)
	}
	// Output:
	// tea: 350 true
	// milk costs 120
	// tea costs 350
}

func lookUpPrices(ctx context.Context, prices samsa.TypedTopic[int]) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: prices.Name, Compact: true}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	if _, err := prices.Send(ctx, producer, []byte("milk"), 120); err != nil {
		return err
	}

	table, err := prices.OpenTable(ctx, client) // has the milk when it returns
	if err != nil {
		return err
	}
	defer table.Close()
	rec, err := prices.Send(ctx, producer, []byte("tea"), 350)
	if err != nil {
		return err
	}
	if err := table.Wait(ctx, rec); err != nil {
		return err
	}
	price, found, err := table.Get("tea")
	if err != nil {
		return err
	}
	fmt.Println("tea:", price, found)
	for entry, err := range table.All() { // Watch would go on with each change
		if err != nil {
			return err
		}
		fmt.Println(entry.Key, "costs", entry.Value)
	}
	return nil
}
