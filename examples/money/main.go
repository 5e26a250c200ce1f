// Money records transfers between accounts in a SQL database. Each transfer is applied exactly
// once, even though the worker repeatedly fails in the middle of a transaction.
//
//	cd examples/money && go run .
//
// With -dir, it is a service that reads transfers from standard input, and backs its broker up. Kill it,
// delete the broker's directory, and start it again:
//
//	echo '{"From":"ann","To":"bob","Cents":5}' | go run . -dir data -db books.db -backup backups
package main

import (
	"context"
	"database/sql"
	"errors"
	"flag"
	"fmt"
	"log"
	"math/rand/v2"
	"time"

	_ "modernc.org/sqlite"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/service/backup"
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

var (
	dir      = flag.String("dir", "", "run as a service, with the broker's data in this directory")
	dbFile   = flag.String("db", "books.db", "the service's database file")
	archive  = flag.String("backup", "backups", "the directory for the service's backup")
	interval = flag.Duration("interval", 10*time.Second, "the time between the points of the backup")
)

func main() {
	if flag.Parse(); *dir != "" {
		serve(*dir, *dbFile, backup.Dir(*archive), *interval)
		return
	}
	ctx := context.Background()
	db := openBooks(ctx, "file:books?mode=memory&cache=shared&"+sqliteSettings)
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true}) // or set Dir, to store it on disk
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
// one transaction in ten fails with errSimulatedCrash.
func runWorker(ctx context.Context, client *samsa.Client, db *sql.DB, total int) error {
	offsets := sqloffsets.New(db, "books")
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "books", Topics: []string{transfers.Name}, ExternalOffsets: offsets})
	check(err)
	defer func() { check(consumer.Close()) }()
	for t, err := range transfers.Read(consumer.Records(ctx)) {
		check(err)
		applied := 0
		err := offsets.Do(ctx, t.Record, func(tx *sql.Tx) error { // Do commits the entries and the offset atomically.
			err := book(ctx, tx, t.Value)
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

// sqliteSettings make concurrent writers wait for each other. Without _txlock, a transaction that reads
// and then writes fails if another has written in between.
const sqliteSettings = "_txlock=immediate&_pragma=busy_timeout(60000)&_pragma=journal_mode(wal)"

// openBooks opens the database, and creates its tables.
func openBooks(ctx context.Context, name string) *sql.DB {
	db, err := sql.Open("sqlite", name)
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS entries (account text, cents bigint)")
	check(err)
	_, err = db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS rejected (value blob, reason text)")
	check(err)
	check(sqloffsets.New(db, "books").CreateTable(ctx))
	return db
}

// book writes the two entries of a transfer.
func book(ctx context.Context, tx *sql.Tx, t Transfer) error {
	_, err := tx.ExecContext(ctx, "INSERT INTO entries VALUES ($1, $2), ($3, $4)", t.From, -t.Cents, t.To, t.Cents)
	return err
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
