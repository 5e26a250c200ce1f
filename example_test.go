package samsa_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// This example starts a single in-memory broker, sends two records, and reads them back in a
// consumer group.
func Example() {
	if err := sendAndReadRecord(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// ada: tea
	// ada: milk
}

func sendAndReadRecord(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{}) // without Dir, all data stays in memory
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 3}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for _, order := range []string{"tea", "milk"} {
		rec := samsa.Record{Topic: "orders", Key: []byte("ada"), Value: []byte(order)}
		if _, err := producer.Send(ctx, rec); err != nil { // returns once the record is acknowledged
			return err
		}
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "kitchen", Topics: []string{"orders"}})
	if err != nil {
		return err
	}
	served := 0
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		fmt.Printf("%s: %s\n", rec.Key, rec.Value)
		if served++; served == 2 {
			return consumer.Commit(ctx, rec) // leaving the loop does not mark this record as processed
		}
	}
	return nil
}

type ride struct {
	From, To string
}

// This example sends and reads Go values instead of bytes.
func ExampleTypedTopic() {
	if err := sendRide(context.Background(), samsa.JSON[ride]("rides")); err != nil {
		log.Fatal(err)
	}
	// Output: from Soho to the airport
}

func sendRide(ctx context.Context, rides samsa.TypedTopic[ride]) error {
	broker, err := samsa.Open(ctx, samsa.Config{})
	if err != nil {
		return err
	}
	defer broker.Close()
	client := broker.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: rides.Name}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	if _, err := rides.Send(ctx, producer, []byte("ann"), ride{"Soho", "the airport"}); err != nil {
		return err
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "matching", Topics: []string{rides.Name}})
	if err != nil {
		return err
	}
	for m, err := range rides.Read(consumer.Records(ctx)) {
		if err != nil {
			return err
		}
		fmt.Printf("from %s to %s\n", m.Value.From, m.Value.To)
		break
	}
	return nil
}

// assignRoundRobin assigns partition 0 of each topic to the first member, partition 1 to the
// second, and so on.
func assignRoundRobin(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int {
	owners := make([][]int, len(topics))
	for t, topic := range topics {
		for p := range topic.Partitions {
			owners[t] = append(owners[t], p%len(members)) // an index into members
		}
	}
	return owners
}

// Register a custom assignor on every broker. Consumers select it by name.
func ExampleAssignor() {
	broker, err := samsa.Open(context.Background(), samsa.Config{Assignors: map[string]samsa.Assignor{"by-number": assignRoundRobin}})
	if err != nil {
		log.Fatal(err)
	}
	defer broker.Close()
	consumer, err := broker.Client().NewConsumer(samsa.ConsumerConfig{
		Group: "kitchen", Topics: []string{"orders"}, Assignor: "by-number",
	})
	if err != nil {
		log.Fatal(err)
	}
	defer consumer.Close()

	// An assignor is a plain function, so you can test it without a broker.
	members := []samsa.GroupMember{{Member: "a"}, {Member: "b"}}
	fmt.Println(assignRoundRobin(members, []samsa.GroupTopic{{Name: "orders", Partitions: 5}}))
	// Output: [[0 1 0 1 0]]
}
