package backup_test

import (
	"context"
	"fmt"
	"log"
	"os"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/backup"
)

// A service in memory loses everything when it stops, and still finds its records at the next start.
func Example() {
	dir, err := os.MkdirTemp("", "backups")
	check(err)
	defer func() { check(os.RemoveAll(dir)) }()
	store := backup.Dir(dir)

	for _, item := range []string{"tea", "cake"} {
		ctx, stop := context.WithCancel(context.Background())
		broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
		check(err)
		client := broker.Client()

		report, err := backup.Recover(ctx, client, store)
		check(err)
		stopped := make(chan error)
		go func() { stopped <- backup.Run(ctx, client, store, backup.Config{}) }()

		check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: "orders"}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		check(err)
		rec, err := producer.Send(ctx, samsa.Record{Topic: "orders", Value: []byte(item)})
		check(err)
		fmt.Printf("restored records: %d; %s has offset %d\n", report.Point.Records, item, rec.Offset)

		stop()
		check(<-stopped) // after a last point
		check(broker.Close())
	}
	// Output:
	// restored records: 0; tea has offset 0
	// restored records: 1; cake has offset 1000000001
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
