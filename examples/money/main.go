// Money records transfers between accounts in a SQL database. Each transfer is applied exactly
// once, even though the worker repeatedly fails in the middle of a transaction.
//
//	cd examples/money && go run .
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"

	_ "modernc.org/sqlite"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets"
)

// A Transfer moves money between two accounts. It is stored as a record's JSON value.
type Transfer struct {
	From, To string
	Cents    int
}

var (
	transfers         = samsa.JSON[Transfer]("transfers")
	errSimulatedCrash = errors.New("the power has failed")
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("sqlite", "file:books?mode=memory&cache=shared")
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE entries (account text, cents bigint)")
	check(err)
	check(sqloffsets.New(db, "books").CreateTable(ctx))
	broker, err := samsa.Open(ctx, samsa.Config{}) // in memory; set Dir to store it on disk
	check(err)
	client := broker.Client()
	check(client.EnsureTopic(ctx, samsa.TopicConfig{Name: transfers.Name, Partitions: 4}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	check(err)
	for i := range 100 {
		from, to := fmt.Sprint("account ", i%3), fmt.Sprint("account ", (i+1)%3)
		_, err := transfers.Send(ctx, producer, []byte(from), Transfer{from, to, i})
		check(err)
	}

	failures := 0
	for ; errors.Is(runWorker(ctx, client, db, 100), errSimulatedCrash); failures++ {
	}
	fmt.Println("failures of the worker:", failures)
	rows, err := db.QueryContext(ctx, "SELECT account, count(*), sum(cents) FROM entries GROUP BY account ORDER BY account")
	check(err)
	for rows.Next() {
		var account string
		var entries, cents int
		check(rows.Scan(&account, &entries, &cents))
		fmt.Printf("%s: %d entries, %d cents\n", account, entries, cents)
	}
	check(errors.Join(rows.Err(), broker.Close()))
}

// runWorker applies transfers to the database until it holds total of them. To simulate a crash,
// one transaction in ten fails with errSimulatedCrash. A real service would run until ctx is done.
func runWorker(ctx context.Context, client *samsa.Client, db *sql.DB, total int) error {
	offsets := sqloffsets.New(db, "books")
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{transfers.Name}, ExternalOffsets: offsets})
	check(err)
	defer func() { check(consumer.Close()) }()
	for t, err := range transfers.Read(consumer.Records(ctx)) {
		check(err)
		applied := 0
		err := offsets.Do(ctx, t.Record, func(tx *sql.Tx) error { // Do commits the entries and the offset atomically.
			_, err := tx.ExecContext(ctx, "INSERT INTO entries VALUES ($1, $2), ($3, $4)", t.Value.From, -t.Value.Cents, t.Value.To, t.Value.Cents)
			if rand.N(10) == 0 {
				return errSimulatedCrash
			}
			return errors.Join(err, tx.QueryRowContext(ctx, "SELECT count(*) / 2 FROM entries").Scan(&applied))
		})
		if err != nil || applied == total {
			return err
		}
	}
	return nil
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
