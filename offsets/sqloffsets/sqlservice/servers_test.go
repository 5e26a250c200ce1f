//go:build unix

package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

const implicitCommit = "CREATE TABLE IF NOT EXISTS booked (id integer)"

// Payment 1 fails after the commit, 2 succeeds, and 3 conceals a rollback.
func testEarlyCommit(s *site, commit func(*sql.Tx) error) {
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
		switch p.ID {
		case 1:
			return errors.Join(commit(tx), sqltest.ErrFault)
		case 2:
			return errors.Join(book(ctx, tx, p), commit(tx))
		}
		_, err := tx.ExecContext(ctx, "ROLLBACK")
		return err
	}, oneAttempt)
	s.pay(in, 1, 2, 3)
	s.awaitResults(in, 3)
	require.Equal(s, []int{2}, s.booked())
	letters := s.letters("billing")
	require.Len(s, letters, 2)
	for _, l := range letters {
		require.Contains(s, l.Error, []string{0: "partly applied", 2: "ended early"}[l.Record.Offset])
	}
}

func commitImplicitly(tx *sql.Tx) error {
	_, err := tx.Exec(implicitCommit)
	return err
}

func testImplicitCommitInRetryMiddleware(s *site) {
	in := s.open()
	in.UseForHandlers(func(ctx context.Context, _ service.Call, next func(context.Context) error) error {
		_ = next(ctx)
		return next(ctx)
	})
	Handle(in.App, "billing", payments, s.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
		return errors.Join(book(ctx, tx, p), commitImplicitly(tx), sqltest.ErrFault)
	})
	s.pay(in.run(), 1)
	s.awaitResults(in, 1)
	require.Equal(s, []int{1}, s.booked())
	require.Len(s, s.letters("billing"), 1)
}

func testCrashAfterImplicitCommit(s *site) {
	s.pay(s.open(), 1)
	rec := s.read("payments")[0]
	l, err := ledger.Open(s.ctx, s.db, "billing", "")
	require.NoError(s, err)
	require.Error(s, (&handler{db: s.db}).apply(s.ctx, l, ledger.EntryOf(&rec, rec.StoredPartition().TopicID), func(tx *sql.Tx) error {
		return errors.Join(commitImplicitly(tx), sqltest.ErrFault)
	}))
	in := s.start("billing", book)
	s.awaitResults(in, 1)
	s.sendBack(s.letters("billing")...)
	s.awaitResults(in, 2)
	require.Equal(s, []int{1}, s.booked())
}

func testImplicitCommitInALoop(s *site) {
	s.pay(s.open(), 1)
	offsets := s.beginLoopAt(0)
	rec := s.read("payments")[0]
	err := offsets.Do(s.ctx, rec, func(tx *sql.Tx) error { return errors.Join(commitImplicitly(tx), sqltest.ErrFault) })
	require.ErrorIs(s, err, sqltest.ErrFault)
	require.NoError(s, offsets.Do(s.ctx, rec, func(tx *sql.Tx) error { return book(s.ctx, tx, payment{ID: 1}) }))
	require.Equal(s, []int{1}, s.booked())
}

func testMergeDuringACall(s *site) {
	l, err := ledger.Open(s.ctx, s.db, "billing", "")
	require.NoError(s, err)
	h := &handler{db: s.db}
	require.NoError(s, h.apply(s.ctx, l, entryAt(2, nil), func(*sql.Tx) error {
		for _, e := range []ledger.Entry{entryAt(0, nil), entryAt(1, nil), entryAt(3, nil), entryAt(4, nil)} {
			require.NoError(s, h.markApplied(s.ctx, l, e))
		}
		return s.mergeAdjacent(l)
	}))
	require.Equal(s, 3, s.rows("samsa_applied"))
}

func testSearchPath(s *site) {
	s.exec("CREATE SCHEMA tenant CREATE TABLE booked (id integer)")
	in := s.open()
	s.pay(in, 1)
	offsets := s.beginLoopAt(0)
	events := s.namedOutbox(in, "shop")
	bookForTenant := func(ctx context.Context, tx *sql.Tx, p payment) error {
		_, err := tx.ExecContext(ctx, "SET LOCAL search_path TO tenant")
		return errors.Join(err, book(ctx, tx, p))
	}
	Handle(in.App, "billing", payments, s.db, func(ctx context.Context, tx *sql.Tx, p payment) error {
		return errors.Join(bookForTenant(ctx, tx, p), Add(ctx, tx, events, receipts, p))
	}, oneAttempt)
	s.awaitResults(in.run(), 1)
	require.Equal(s, 1, s.rows("tenant.booked"), "%s", &s.log)
	_ = in.stop() // may time out on a busy machine
	s.pay(s.open(), 2)
	for _, rec := range s.read("payments") {
		require.NoError(s, offsets.Do(s.ctx, rec, func(tx *sql.Tx) error { return bookForTenant(s.ctx, tx, payment{}) }))
	}
	require.Equal(s, 2, s.rows("tenant.booked"))
}

func testExhaustedConnections(s *site, d sqltest.Database) {
	open := func() *sql.DB {
		db, err := sql.Open(d.DriverName, d.Source)
		require.NoError(s, err)
		db.SetMaxIdleConns(0)
		s.Cleanup(func() { _ = db.Close() })
		return db
	}
	in := s.open()
	Handle(in.App, "billing", payments, open(), book, oneAttempt)
	s.pay(in, 1)
	hog := open()
	hogging, release := context.WithCancel(s.ctx)
	defer release()
	for {
		if _, err := hog.BeginTx(hogging, nil); err != nil {
			break
		}
	}
	in.run()
	s.await("the remedy", func() bool { return strings.Contains(s.log.String(), "SetMaxOpenConns") })
	release()
	s.await("free connections", func() bool { return hog.Stats().OpenConnections == 0 })
	s.awaitResults(in, 1)
	require.Equal(s, []int{1}, s.booked())
}

func testBacklogsOfOtherOutboxes(s *site) {
	for _, name := range []string{"a", "shop-eu", "shop2"} {
		require.NoError(s, s.add(s.namedOutbox(s.open(), name), receipts, 1))
	}
	in := s.open()
	require.NoError(s, s.add(s.namedOutbox(in, "shop"), receipts, 1))
	in.run()
	s.await("the relay", func() bool { return s.rows("samsa_outbox WHERE outbox = 'shop'") == 0 })
	rows := make(map[string]int64)
	for _, o := range health.Check(s.ctx, health.Config{Client: in.client, Timeout: time.Hour}).Outboxes {
		rows[o.Name] = o.Rows
	}
	require.Equal(s, map[string]int64{"a": 1, "shop": 0, "shop-eu": 1, "shop2": 1}, rows)
}

// The handler's user may not even read the tables of the loop.
func testLeastPrivileges(s *site, d sqltest.Database) {
	s.pay(s.open(), 1)
	s.beginLoopAt(0)
	s.exec(Schema + `CREATE USER limited;
		GRANT SELECT, INSERT, DELETE ON booked, samsa_applied, samsa_applied_outbox TO limited;
		GRANT SELECT, INSERT, UPDATE ON samsa_applied_groups TO limited`)
	db, err := sql.Open(d.DriverName, d.Source+" user=limited")
	require.NoError(s, err)
	s.Cleanup(func() { _ = db.Close() })
	in := s.open()
	Handle(in.App, "billing", payments, db, book, oneAttempt)
	s.awaitResults(in.run(), 1)
	require.Equal(s, []int{1}, s.booked())
}

// The loop stands for a member that has lost its partition, and continues with its fetched records.
func testRivalLoop(s *site) {
	const records = 100
	s.pay(s.open(), upTo(records)...)
	offsets := s.beginLoopAt(0)
	recs := s.read("payments")
	called := make(chan int, 10*records)
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
		called <- p.ID
		return book(ctx, tx, p)
	}, func(c *handle.Config) { c.Workers = 2 })
	<-called
	for i, rec := range recs {
		require.NoError(s, offsets.Do(s.ctx, rec, func(tx *sql.Tx) error { return book(s.ctx, tx, payment{ID: i + 1}) }))
	}
	_ = in.stop() // may time out on a busy machine
	require.Equal(s, upTo(records), s.booked())
}

func testLoopOvertakesACall(s *site) {
	s.pay(s.open(), 1)
	offsets := s.beginLoopAt(0)
	rec := s.read("payments")[0]
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
		return errors.Join(book(ctx, tx, p), offsets.Do(ctx, rec, func(tx *sql.Tx) error { return book(ctx, tx, p) }))
	}, oneAttempt)
	s.awaitResults(in, 1)
	require.Equal(s, []int{1}, s.booked())
	require.Empty(s, s.letters("billing"))
}

// The handler's commit becomes visible after the loop has planned its transaction.
func testHandlerOvertakesALoop(s *site) {
	s.pay(s.open(), 1)
	l, err := ledger.Open(s.ctx, s.db, "billing", "")
	require.NoError(s, err)
	rec := s.read("payments")[0]
	entry := ledger.EntryOf(&rec, rec.StoredPartition().TopicID)
	bookOne := func(tx *sql.Tx) error { return book(s.ctx, tx, payment{ID: 1}) }
	require.NoError(s, s.beginLoopAt(0).Do(s.ctx, rec, func(tx *sql.Tx) error {
		return errors.Join(bookOne(tx), (&handler{db: s.db}).apply(s.ctx, l, entry, bookOne))
	}))
	require.Equal(s, []int{1}, s.booked())
}

// awaitResults waits until n records are handled or dead letters.
func (s *site) awaitResults(in *instance, n int64) {
	s.await(fmt.Sprint(n, " results"), func() bool {
		var results int64
		for _, t := range in.HandlerStats().Topics() {
			results += t.Handled + t.Dead
		}
		return results >= n
	})
}

// The statement has the state with which a standby refuses to begin a transaction.
func testUnsupportedStatementUsesAttempt(s *site) {
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, _ payment) error {
		_, err := tx.ExecContext(ctx, "SELECT count(*) FROM booked FOR UPDATE")
		return err
	}, oneAttempt)
	s.pay(in, 1)
	s.awaitResults(in, 1)
	letters := s.letters("billing")
	require.Len(s, letters, 1)
	require.Contains(s, letters[0].Error, "0A000")
}

// The first call fails with the driver's error for a database that another connection has locked.
func testLockedDatabase(s *site, d sqltest.Database) {
	impatient, err := sql.Open(d.DriverName, d.Source)
	require.NoError(s, err)
	s.Cleanup(func() { _ = impatient.Close() })
	impatient.SetMaxOpenConns(1)
	_, err = impatient.ExecContext(s.ctx, "PRAGMA busy_timeout = 0")
	require.NoError(s, err)
	conflicts := make(chan error, 1)
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
		if len(conflicts) > 0 {
			return book(ctx, tx, p)
		}
		_, err := impatient.ExecContext(ctx, "DELETE FROM booked")
		conflicts <- err
		return err
	}, oneAttempt)
	s.pay(in, 1)
	s.awaitResults(in, 1)
	require.ErrorContains(s, <-conflicts, "locked")
	require.Equal(s, []int{1}, s.booked())
}
