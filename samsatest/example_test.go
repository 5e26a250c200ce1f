package samsatest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// This example shows that an acknowledged record survives a crash of the partition's leader. In a
// test, use [samsatest.Start] instead of New, so that the cluster is closed automatically.
func Example() {
	if err := killTheLeader(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// leadership moved to another broker
	// tea
}

func killTheLeader(ctx context.Context) error {
	cluster, err := samsatest.New(ctx, samsatest.Config{Brokers: 3})
	if err != nil {
		return err
	}
	defer cluster.Close()
	client := cluster.Client()
	if err := client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}); err != nil {
		return err
	}
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	if _, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte("tea")}); err != nil {
		return err
	}

	first, err := cluster.Leader(ctx, "orders", 0)
	if err != nil {
		return err
	}
	if err := cluster.Kill(first); err != nil {
		return err
	}
	for rec, err := range client.Topic("orders").Partition(0).Records(ctx, 0) {
		if err != nil {
			return err
		}
		now, err := cluster.Leader(ctx, "orders", 0)
		if err != nil {
			return err
		}
		if now != first {
			fmt.Println("leadership moved to another broker")
		}
		fmt.Printf("%s\n", rec.Value)
		break
	}
	if err := cluster.Restart(ctx, first); err != nil {
		return err
	}
	return cluster.WaitISR(ctx, "orders", 3)
}
