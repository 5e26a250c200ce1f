// Money books transfers between accounts in a SQL database. Each transfer is booked once, although
// the worker fails again and again in the middle of one.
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

// A Transfer is the value of a record.
type Transfer struct {
	From, To string
	Cents    int
}

var (
	transfers = samsa.JSON[Transfer]("transfers")
	errPower  = errors.New("the power has failed")
)

func main() {
	ctx := context.Background()
	db, err := sql.Open("sqlite", "file:books?mode=memory&cache=shared")
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE entries (account text, cents bigint)")
	check(err)
	check(sqloffsets.New(db, "books").CreateTable(ctx))
	broker, err := samsa.Open(ctx, samsa.Config{}) // in memory; Config{Dir: "data"} keeps it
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
	for ; errors.Is(work(ctx, client, db, 100), errPower); failures++ {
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

// work books transfers until so many are booked. A service does it until ctx ends.
func work(ctx context.Context, client *samsa.Client, db *sql.DB, until int) error {
	offsets := sqloffsets.New(db, "books")
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{transfers.Name}, ExternalOffsets: offsets})
	check(err)
	defer func() { check(consumer.Close()) }()
	for t, err := range transfers.Read(consumer.Records(ctx)) {
		check(err)
		booked := 0
		err := offsets.Do(ctx, t.Record, func(tx *sql.Tx) error { // the entries and the offset in one transaction
			_, err := tx.ExecContext(ctx, "INSERT INTO entries VALUES ($1, $2), ($3, $4)", t.Value.From, -t.Value.Cents, t.Value.To, t.Value.Cents)
			if rand.N(10) == 0 {
				return errPower
			}
			return errors.Join(err, tx.QueryRowContext(ctx, "SELECT count(*) / 2 FROM entries").Scan(&booked))
		})
		if err != nil || booked == until {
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
