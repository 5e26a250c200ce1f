//go:build unix

package sqlservice

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
)

func TestOnDatabase(t *testing.T) {
	for _, driver := range sqltest.Drivers() {
		t.Run(driver.String(), func(t *testing.T) {
			t.Parallel()
			name, db := driver.Database, driver.Start(t)
			if name != "SQLite" { // first, while no other connection is about to close
				t.Run("exhausted connections", func(t *testing.T) { testExhaustedConnections(newSite(t, db.DB), db) })
			}
			t.Run("rival owners", func(t *testing.T) { testRivalOwners(newSite(t, db.DB)) })
			t.Run("ledger", func(t *testing.T) { testLedger(newSite(t, db.DB)) })
			t.Run("chain", func(t *testing.T) { testChain(newSite(t, db.DB), db.DB) })
			t.Run("rival loop", func(t *testing.T) { testRivalLoop(newSite(t, db.DB)) })
			t.Run("explicit commit", func(t *testing.T) { testEarlyCommit(newSite(t, db.DB), (*sql.Tx).Commit) })
			t.Run("other outboxes", func(t *testing.T) { testBacklogsOfOtherOutboxes(newSite(t, db.DB)) })
			if name == "SQLite" {
				t.Run("locked database", func(t *testing.T) { testLockedDatabase(newSite(t, db.DB), db) })
			} else { // SQLite has one writer at a time
				t.Run("loop overtakes a call", func(t *testing.T) { testLoopOvertakesACall(newSite(t, db.DB)) })
				t.Run("handler overtakes a loop", func(t *testing.T) { testHandlerOvertakesALoop(newSite(t, db.DB)) })
				t.Run("merge during a call", func(t *testing.T) { testMergeDuringACall(newSite(t, db.DB)) })
				t.Run("deadlock", func(t *testing.T) { testDeadlock(newSite(t, db.DB)) })
			}
			if name == "MariaDB" {
				t.Run("implicit commit", func(t *testing.T) { testEarlyCommit(newSite(t, db.DB), commitImplicitly) })
				t.Run("implicit commit in middleware", func(t *testing.T) { testImplicitCommitInRetryMiddleware(newSite(t, db.DB)) })
				t.Run("crash after an implicit commit", func(t *testing.T) { testCrashAfterImplicitCommit(newSite(t, db.DB)) })
				t.Run("implicit commit in a loop", func(t *testing.T) { testImplicitCommitInALoop(newSite(t, db.DB)) })
			}
			if name == "PostgreSQL" {
				t.Run("unsupported statement", func(t *testing.T) { testUnsupportedStatementUsesAttempt(newSite(t, db.DB)) })
				t.Run("search path", func(t *testing.T) { testSearchPath(newSite(t, db.DB)) })
				t.Run("least privileges", func(t *testing.T) { testLeastPrivileges(newSite(t, db.DB), db) })
				serializable, err := sql.Open(db.DriverName, db.Source+" options='-c default_transaction_isolation=serializable'")
				require.NoError(t, err)
				defer func() { _ = serializable.Close() }()
				t.Run("serializable", func(t *testing.T) { testChain(newSite(t, db.DB), serializable) })
			}
		})
	}
}

func entryAt(offset samsa.Offset, from *origin.Origin) ledger.Entry {
	rec := samsa.Record{Topic: "payments", Offset: offset, Time: time.UnixMilli(1000)}
	if from != nil {
		rec = from.Add(rec)
	}
	return ledger.EntryOf(&rec, "id")
}

func (s *site) mergeAdjacent(l *ledger.Ledger) error {
	ranges, err := l.Ranges(s.ctx)
	if err != nil {
		return err
	}
	return l.Merge(s.ctx, ranges, func(ledger.Gap) bool { return false })
}

// Each owner creates the tables, applies all records without a prior lookup, and merges the rows meanwhile.
func testRivalOwners(s *site) {
	const records = 60
	var owners sync.WaitGroup
	for range 4 {
		owners.Go(func() {
			l, err := ledger.Open(s.ctx, s.db, "billing", "")
			if !assert.NoError(s, err) {
				return
			}
			for _, id := range upTo(records) {
				entry := entryAt(samsa.Offset(id), &origin.Origin{Source: 7, Sequence: origin.Sequence{Batch: 1, Row: int64(id)}})
				for found := (ledger.Matches{}); found.ByOffset == 0; {
					_ = (&handler{db: s.db}).apply(s.ctx, l, entry, func(tx *sql.Tx) error { return book(s.ctx, tx, payment{ID: id}) })
					if found, err = l.Find(s.ctx, s.db, entry); !assert.NoError(s, err) {
						return
					}
				}
				_ = s.mergeAdjacent(l) // may lose a deadlock
			}
		})
	}
	owners.Wait()
	require.Equal(s, upTo(records), s.booked())
	l, err := ledger.Open(s.ctx, s.db, "billing", "")
	require.NoError(s, err)
	require.NoError(s, s.mergeAdjacent(l))
	require.Equal(s, []int{1, 1}, []int{s.rows("samsa_applied"), s.rows("samsa_applied_outbox")})
}

func testLedger(s *site) {
	l, err := ledger.Open(s.ctx, s.db, "billing", "")
	require.NoError(s, err)
	from := func(batch, row, round int64) *origin.Origin {
		return &origin.Origin{Source: -7, Sequence: origin.Sequence{Batch: batch, Row: row}, Round: round}
	}
	apply := func(e ledger.Entry) error {
		return (&handler{db: s.db}).apply(s.ctx, l, e, func(*sql.Tx) error { return nil })
	}
	for offset, o := range map[samsa.Offset]*origin.Origin{0: from(9, 50, 0), 1: nil, 2: from(10, 3, 0), 3: from(10, 4, 0), 5: from(10, 6, 0)} {
		require.NoError(s, apply(entryAt(offset, o)))
	}
	require.NoError(s, s.mergeAdjacent(l))
	require.Equal(s, []int{2, 2}, []int{s.rows("samsa_applied"), s.rows("samsa_applied_outbox")})
	require.ErrorContains(s, apply(entryAt(1, nil)), "another instance", "an owner whose lookup has preceded the merge")
	require.ErrorContains(s, apply(entryAt(100, from(10, 3, 1))), "another instance")

	later, earlier := entryAt(1, nil), entryAt(1, nil)
	later.MinTime, earlier.MinTime = 1001, 999
	for name, c := range map[string]struct {
		entry ledger.Entry
		want  ledger.Matches
	}{
		"inside a range":       {entryAt(2, nil), ledger.Matches{ByOffset: 1}},
		"in a gap":             {entryAt(4, nil), ledger.Matches{}},
		"later timestamp":      {later, ledger.Matches{}},
		"earlier timestamp":    {earlier, ledger.Matches{}},
		"republished":          {entryAt(100, from(10, 3, 1)), ledger.Matches{BySequence: 1}},
		"republished in a gap": {entryAt(100, from(10, 5, 1)), ledger.Matches{}},
		"first publication":    {entryAt(100, from(9, 60, 0)), ledger.Matches{}},
	} {
		found, err := l.Find(s.ctx, s.db, c.entry)
		require.NoError(s, err)
		require.Equal(s, c.want, found, name)
	}

	for _, c := range []struct {
		group, former string
		want          int
	}{{"Billing", "", 0}, {"second", "billing", 1}, {"third", "second", 1}, {"third", "", 1}, {"other", "missing", 0}} {
		other, err := ledger.Open(s.ctx, s.db, c.group, c.former)
		require.NoError(s, err)
		found, err := other.Find(s.ctx, s.db, entryAt(2, nil))
		require.NoError(s, err)
		require.Equal(s, c.want, found.ByOffset, "%+v", c)
	}

	id, err := l.TopicIDAt(s.ctx, &samsa.Record{Topic: "payments"}, "")
	require.NoError(s, err)
	require.Equal(s, "id", id)
	want := map[string]samsa.Offset{"id/0": 6}
	require.NoError(s, l.SetAudited(s.ctx, want))
	audited, err := l.Audited(s.ctx)
	require.NoError(s, err)
	require.Equal(s, want, audited)
}

// Two instances handle payments that compete for one row, and send receipts through an outbox.
func testChain(s *site, db *sql.DB) {
	s.exec("DROP TABLE IF EXISTS total")
	s.exec("CREATE TABLE total (id integer PRIMARY KEY, n integer NOT NULL)")
	s.exec("INSERT INTO total VALUES (1, 0)")
	instances := []*instance{s.open(), s.open()}
	for _, in := range instances {
		events := NewOutbox(in.App, db, outbox.Config{Name: "billing"}, receipts)
		Handle(in.App, "billing", payments, db, func(ctx context.Context, tx *sql.Tx, p payment) error {
			if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE total SET n = n + %d WHERE id = 1", p.ID)); err != nil {
				return err
			}
			return Add(ctx, tx, events, receipts, p)
		}, oneAttempt)
		Handle(in.App, "mail", receipts, db, book, oneAttempt)
	}
	s.pay(instances[0], upTo(100)...)
	for _, in := range instances {
		in.run()
	}
	s.await("the receipts", func() bool { return s.rows("booked") >= 100 })
	for _, in := range instances {
		_ = in.stop() // may time out on a busy machine
	}
	require.Equal(s, upTo(100), s.booked())
	require.Equal(s, []int{5050}, s.numbers("SELECT n FROM total"))
}

func testDeadlock(s *site) {
	s.exec("DROP TABLE IF EXISTS locks")
	s.exec("CREATE TABLE locks (id integer PRIMARY KEY, n integer NOT NULL)")
	s.exec("INSERT INTO locks VALUES (1, 0), (2, 0)")
	var calls atomic.Int32
	bothLocked := make(chan struct{})
	in := s.start("billing", func(ctx context.Context, tx *sql.Tx, p payment) error {
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE locks SET n = n + 1 WHERE id = %d", p.ID)); err != nil {
			return err
		}
		if calls.Add(1) == 2 {
			close(bothLocked)
		}
		<-bothLocked
		if _, err := tx.ExecContext(ctx, fmt.Sprintf("UPDATE locks SET n = n + 1 WHERE id = %d", 3-p.ID)); err != nil {
			return err
		}
		return book(ctx, tx, p)
	}, oneAttempt)
	s.pay(in, 1, 2)
	s.await("both payments", func() bool { return s.rows("booked") == 2 })
	require.Greater(s, calls.Load(), int32(2))
	require.Equal(s, []int{2, 2}, s.numbers("SELECT n FROM locks"))
}
