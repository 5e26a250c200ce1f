package sqlservice_test

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"log/slog"
	"os"
	"path/filepath"

	_ "modernc.org/sqlite"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/offsets/sqloffsets/sqlservice"
	"github.com/samsalog/samsa/service"
)

type Payment struct {
	Account string
	Cents   int
}

type Receipt struct {
	Account string
	Balance int
}

var (
	Payments = service.JSON("payments", func(p Payment) string { return p.Account })
	Receipts = service.JSON("receipts", func(r Receipt) string { return r.Account })
)

// Each payment changes its account once, and gets one receipt.
func Example() {
	ctx, stop := context.WithCancel(context.Background())
	defer stop()
	dir, err := os.MkdirTemp("", "billing")
	check(err)
	defer func() { _ = os.RemoveAll(dir) }()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(dir, "db")+"?_txlock=immediate&_pragma=busy_timeout(10000)&_pragma=journal_mode(wal)")
	check(err)
	defer func() { _ = db.Close() }()
	_, err = db.ExecContext(ctx, "CREATE TABLE accounts (name text PRIMARY KEY, balance integer); INSERT INTO accounts VALUES ('ada', 100)")
	check(err)
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true})
	check(err)
	defer func() { _ = broker.Close() }()
	quiet := slog.New(slog.DiscardHandler)
	app, err := service.Open(ctx, service.Config{Client: broker.Client(), Logger: quiet})
	check(err)

	events := sqlservice.NewOutbox(app, db, outbox.Config{Name: "billing"}, Receipts)
	sqlservice.Handle(app, "billing", Payments, db, func(ctx context.Context, tx *sql.Tx, p Payment) error {
		r := Receipt{Account: p.Account}
		err := tx.QueryRowContext(ctx, "UPDATE accounts SET balance = balance + ? WHERE name = ? RETURNING balance", p.Cents, p.Account).Scan(&r.Balance)
		if err != nil {
			return err
		}
		return sqlservice.Add(ctx, tx, events, Receipts, r)
	})
	service.Handle(app, "mail", Receipts, func(_ context.Context, r Receipt) error {
		fmt.Println(r.Account, "has", r.Balance)
		stop()
		return nil
	})

	check(Payments.Send(ctx, app, Payment{Account: "ada", Cents: 50}))
	check(app.Run(ctx))
	// Output: ada has 150
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
