package samsa_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// This example subscribes to a pattern, and receives the records of a topic that is created later.
func ExampleClient_NewConsumer_pattern() {
	if err := readMatchingTopics(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output: orders.eu: tea
}

func readMatchingTopics(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{"orders.*"}})
	if err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for _, topic := range []string{"returns.eu", "orders.eu"} {
		if err := client.CreateTopic(ctx, samsa.TopicConfig{Name: topic}); err != nil {
			return err
		}
		if _, err := producer.Send(ctx, samsa.Record{Topic: topic, Value: []byte("tea")}); err != nil {
			return err
		}
	}
	recs, err := consumer.Poll(ctx, 10)
	for _, rec := range recs {
		fmt.Printf("%s: %s\n", rec.Topic, rec.Value)
	}
	return err
}
