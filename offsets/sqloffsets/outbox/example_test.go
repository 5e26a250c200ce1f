package outbox_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"log/slog"

	_ "modernc.org/sqlite"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// An order and its event are stored in one transaction, so neither exists without the other.
func Example() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	check(err)
	defer broker.Close()
	client := broker.Client()
	check(client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	db, err := sql.Open("sqlite", ":memory:")
	check(err)
	defer db.Close()
	db.SetMaxOpenConns(1) // each connection would have its own database
	_, err = db.ExecContext(ctx, "CREATE TABLE orders (item text PRIMARY KEY)")
	check(err)

	events, err := outbox.New(db, outbox.Config{Name: "shop", Client: client, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	check(events.CreateTables(ctx))
	relayed := make(chan error)
	go func() { relayed <- events.Relay(ctx) }()

	order := func(item string) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if err := events.Add(ctx, tx, samsa.Record{Topic: "orders", Key: []byte("ann"), Value: []byte(item)}); err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, "INSERT INTO orders VALUES (?)", item); err != nil {
			return err
		}
		return tx.Commit()
	}
	for _, item := range []string{"tea", "tea", "cake"} {
		if order(item) != nil {
			fmt.Println("refused", item)
		}
	}

	for rec, err := range client.Topic("orders").Partition(0).Records(ctx, 0) {
		check(err)
		if fmt.Println("published", string(rec.Value)); string(rec.Value) == "cake" {
			break
		}
	}
	cancel()
	check(<-relayed)
	// Output:
	// refused tea
	// published tea
	// published cake
}
