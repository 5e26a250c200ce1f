package samsa_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
)

// One broker, in memory: send to a topic, then read it back as a group.
func Example() {
	if err := hello(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// ada: tea
	// ada: milk
}

func hello(ctx context.Context) error {
	broker, err := samsa.Open(ctx, samsa.Config{}) // no Dir: nothing touches the disk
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
		if _, err := producer.Send(ctx, rec); err != nil { // returns when it is safe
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
			return consumer.Commit(ctx, rec) // to leave the loop says "not processed"
		}
	}
	return nil
}

type ride struct {
	From, To string
}

// Send and read values in place of bytes.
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

// byNumber gives partition 0 of each topic to the first consumer, partition 1 to the second, and so on.
func byNumber(members []samsa.GroupMember, topics []samsa.GroupTopic) [][]int {
	owners := make([][]int, len(topics))
	for t, topic := range topics {
		for p := range topic.Partitions {
			owners[t] = append(owners[t], p%len(members)) // the index of the member
		}
	}
	return owners
}

// Give your function to every broker. Consumers choose it by its name.
func ExampleAssignor() {
	broker, err := samsa.Open(context.Background(), samsa.Config{Assignors: map[string]samsa.Assignor{"by-number": byNumber}})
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

	// It is a plain function, so you can test it without a broker.
	members := []samsa.GroupMember{{Member: "a"}, {Member: "b"}}
	fmt.Println(byNumber(members, []samsa.GroupTopic{{Name: "orders", Partitions: 5}}))
	// Output: [[0 1 0 1 0]]
}
