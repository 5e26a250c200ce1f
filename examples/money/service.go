package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/service/backup"
)

// serve accepts transfers from standard input until it ends, and books them. It survives the loss of dir:
// only the transfers that were neither booked nor backed up are gone, and none is booked twice.
func serve(dir, dbFile string, store backup.Store, interval time.Duration) {
	ctx, stop := context.WithCancel(context.Background())
	db := openBooks(ctx, "file:"+dbFile+"?"+sqliteSettings)
	broker, err := samsa.Open(ctx, samsa.Config{Dir: dir})
	check(err)
	client := broker.Client()

	report, err := backup.Recover(ctx, client, store) // before any topic is created
	check(err)
	if report.Point.Number != 0 {
		fmt.Println("recovered from point", report.Point.Number)
	}
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: transfers.Name, Partitions: 4}))

	var running sync.WaitGroup
	running.Go(func() { check(backup.Run(ctx, client, store, backup.Config{Interval: interval})) })
	running.Go(func() { bookTransfers(ctx, client, db) })
	acceptTransfers(ctx, client, os.Stdin)
	stop() // the backup makes a last point
	running.Wait()
	check(broker.Close())
	check(db.Close())
}

// acceptTransfers sends each JSON object in input, and confirms it once it is on the broker's disk.
func acceptTransfers(ctx context.Context, client *samsa.Client, input io.Reader) {
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	for decoder := json.NewDecoder(input); decoder.More(); {
		var t Transfer
		check(decoder.Decode(&t))
		rec, err := transfers.Send(ctx, producer, []byte(t.From), t)
		check(err)
		fmt.Printf("accepted at %d/%d\n", rec.Partition, rec.Offset)
	}
}

// bookTransfers applies each transfer to the database once, until ctx ends.
func bookTransfers(ctx context.Context, client *samsa.Client, db *sql.DB) {
	offsets := sqloffsets.New(db, "books")
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{transfers.Name}, ExternalOffsets: offsets})
	check(err)
	defer func() { check(consumer.Close()) }()
	for t, err := range transfers.Read(consumer.Records(ctx)) {
		if err == nil {
			err = offsets.Do(ctx, t.Record, func(tx *sql.Tx) error { return book(ctx, tx, t.Value) })
		}
		if ctx.Err() != nil {
			return
		}
		check(err)
	}
}
