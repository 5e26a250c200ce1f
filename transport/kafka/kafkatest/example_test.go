package kafkatest_test

import (
	"context"
	"fmt"
	"log"

	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/kafka/kafkatest"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A franz-go client keeps working when the leader of its partition dies. In a test, use
// [kafkatest.Start], which also closes the cluster.
func Example() {
	if err := runLeaderFailoverExample(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// tea
	// coffee
}

func runLeaderFailoverExample(ctx context.Context) error {
	cluster, err := kafkatest.New(ctx, samsatest.Config{Brokers: 3})
	if err != nil {
		return err
	}
	defer cluster.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addr()), kgo.ConsumeTopics("orders"), kgo.DefaultProduceTopic("orders"))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := kadm.NewClient(client).CreateTopic(ctx, 1, 3, nil, "orders"); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("tea")).FirstErr(); err != nil {
		return err
	}

	leader, err := cluster.Leader(ctx, "orders", 0)
	if err != nil {
		return err
	}
	if err := cluster.Kill(leader); err != nil {
		return err
	}
	if err := client.ProduceSync(ctx, kgo.StringRecord("coffee")).FirstErr(); err != nil {
		return err
	}
	for read := 0; read < 2; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		fetches.EachRecord(func(r *kgo.Record) {
			fmt.Printf("%s\n", r.Value)
			read++
		})
	}
	return nil
}
