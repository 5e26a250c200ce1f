//go:build unix

package sqlservice

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/ledger"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/offsets/sqloffsets/outbox"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/health"
)

const (
	readOnlyCause    = "the database is read-only"
	staleConnections = 5
)

func TestFailoverOnPostgreSQL(t *testing.T) {
	t.Parallel()
	t.Run("pgx", func(t *testing.T) { testFailoverOnPostgreSQL(t, "pgx", "read only connection") })
	t.Run("pgx with OpenDB2", func(t *testing.T) { testFailoverOnPostgreSQL(t, sqltest.PgxConnect2, "read only connection") })
	t.Run("pq", func(t *testing.T) { testFailoverOnPostgreSQL(t, "postgres", "server is in hot standby mode") })
}

// rejection is the driver's error for a standby if it requires the primary.
func testFailoverOnPostgreSQL(t *testing.T, driver, rejection string) {
	t.Parallel()
	f := failOver(t, func(t testing.TB, prepare func(sqltest.Database)) sqltest.Failover {
		return sqltest.PostgresFailover(t, driver, prepare)
	})
	f.runCommonTests(t)
	const serializable = " options='-c default_transaction_isolation=serializable'"
	f.run(t, "standby refuses to open the ledger", func(s *site) {
		testHandlerWaitsForPrimary(s, f.Endpoint(s, serializable), "serializable", readOnlyCause)
	})
	f.run(t, "standby refuses a lookup", func(s *site) { testLookupOnStandby(s, f.Endpoint(s, serializable)) })
	f.run(t, "driver rejects a standby", func(s *site) {
		testHandlerWaitsForPrimary(s, f.Endpoint(s, " target_session_attrs=read-write"), "primary-only", rejection)
	})
	f.run(t, "handler makes its transaction read-only", func(s *site) {
		testOwnReadOnlyErrorUsesAttempt(s, "read-only", func(ctx context.Context, tx *sql.Tx, p payment) error {
			_, err := tx.ExecContext(ctx, "SET TRANSACTION READ ONLY")
			return errors.Join(err, book(ctx, tx, p))
		})
	})
}

func TestFailoverOnMariaDB(t *testing.T) {
	t.Parallel()
	f := failOver(t, sqltest.MariaDBFailover)
	f.runCommonTests(t)
	f.run(t, "driver rejects a replica", func(s *site) {
		testHandlerWaitsForPrimary(s, f.Endpoint(s, "?rejectReadOnly=true"), "primary-only", readOnlyCause)
	})
	f.run(t, "demotion during a call", func(s *site) { testDemotionDuringCall(s, f) })
}

// A failover has the tables of all packages on both servers, and one row in the outbox "shop". Its
// broker has payment 1, which the loop of the group "billing" has yet to process.
type failover struct {
	sqltest.Failover
	before *site
}

func failOver(t *testing.T, start func(testing.TB, func(sqltest.Database)) sqltest.Failover) *failover {
	f := new(failover)
	f.Failover = start(t, func(primary sqltest.Database) {
		s := newSite(t, primary.DB)
		in := s.open()
		s.pay(in, 1)
		s.beginLoopAt(0)
		require.NoError(s, s.add(s.namedOutbox(in, "shop"), receipts, 1))
		for _, group := range []string{"known", "primary-only"} {
			_, err := ledger.Open(s.ctx, s.db, group, "")
			require.NoError(s, err)
		}
		f.before = s
	})
	return f
}

// run gives a subtest its own log, and the promoted server without bookings.
func (f *failover) run(t *testing.T, name string, test func(*site)) {
	t.Run(name, func(t *testing.T) {
		s := &site{T: t, ctx: t.Context(), db: f.Promoted.DB, network: f.before.network, client: f.before.client}
		s.exec("DELETE FROM booked")
		test(s)
	})
}

func (f *failover) runCommonTests(t *testing.T) {
	f.run(t, "handler", func(s *site) { testHandlerWaitsForPrimary(s, f.Endpoint(s, ""), "known", readOnlyCause) })
	f.run(t, "new handler", func(s *site) { testHandlerWaitsForPrimary(s, f.Endpoint(s, ""), "new", readOnlyCause) })
	f.run(t, "handler writes to a replica", func(s *site) {
		testOwnReadOnlyErrorUsesAttempt(s, "replica", func(ctx context.Context, _ *sql.Tx, _ payment) error {
			_, err := f.Former.ExecContext(ctx, "DELETE FROM booked")
			return err
		})
	})
	f.run(t, "relay", func(s *site) { testRelayFollowsFailover(s, f.Endpoint(s, "")) })
	f.run(t, "loop", func(s *site) { testLoopFollowsFailover(s, f.Endpoint(s, "")) })
	f.run(t, "other writes", func(s *site) { testWritesSkipStaleConnections(s, f) })
}

func (s *site) awaitLog(text string) {
	s.Helper()
	s.await(text+" in the log", func() bool { return strings.Contains(s.log.String(), text) })
}

func (s *site) healthMentions(in *instance, text string) bool {
	report := health.Check(s.ctx, health.Config{Client: in.client, Timeout: time.Hour})
	return slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return strings.Contains(p.Message, text) })
}

func testHandlerWaitsForPrimary(s *site, pool *sqltest.Endpoint, group, cause string) {
	in := s.open()
	Handle(in.App, group, payments, pool.DB, book, oneAttempt)
	in.run()
	s.awaitLog(cause)
	s.await("the cause in health", func() bool { return s.healthMentions(in, cause) })
	pool.Move()
	s.awaitResults(in, 1)
	require.Empty(s, s.letters(group))
	require.Equal(s, []int{1}, s.booked())
}

// The first call leaves the handler with an open ledger, and with connections to the standby alone.
func testLookupOnStandby(s *site, pool *sqltest.Endpoint) {
	pool.Move()
	var called atomic.Bool
	in := s.open()
	Handle(in.App, "lookup", payments, pool.DB, func(ctx context.Context, tx *sql.Tx, p payment) error {
		if called.Swap(true) {
			return book(ctx, tx, p)
		}
		pool.MoveBack()
		pool.SetMaxIdleConns(0)
		return handle.Later(0, nil)
	}, oneAttempt)
	in.run()
	s.awaitLog(readOnlyCause)
	pool.Move()
	s.awaitResults(in, 1)
	require.Empty(s, s.letters("lookup"))
	require.Equal(s, []int{1}, s.booked())
}

func testOwnReadOnlyErrorUsesAttempt(s *site, group string, fn func(context.Context, *sql.Tx, payment) error) {
	s.awaitResults(s.start(group, fn, oneAttempt), 1)
	letters := s.letters(group)
	require.Len(s, letters, 1)
	require.Contains(s, letters[0].Error, "read-only")
}

func testDemotionDuringCall(s *site, f *failover) {
	demote := sync.OnceValue(func() error {
		_, err := f.Admin.ExecContext(s.ctx, "SET GLOBAL read_only = ON")
		return err
	})
	in := s.start("demoted", func(ctx context.Context, tx *sql.Tx, p payment) error {
		return errors.Join(demote(), book(ctx, tx, p))
	}, oneAttempt)
	s.awaitLog(readOnlyCause)
	_, err := f.Admin.ExecContext(s.ctx, "SET GLOBAL read_only = OFF")
	require.NoError(s, err)
	s.awaitResults(in, 1)
	require.Empty(s, s.letters("demoted"))
	require.Equal(s, []int{1}, s.booked())
}

func testRelayFollowsFailover(s *site, pool *sqltest.Endpoint) {
	pool.SetMaxOpenConns(2)
	stale, err := pool.Conn(s.ctx)
	require.NoError(s, err)
	in := s.open()
	events := NewOutbox(in.App, pool.DB, outbox.Config{Name: "shop", PollInterval: 5 * time.Millisecond, Lease: time.Second}, receipts)
	in.run()
	s.awaitLog(readOnlyCause)
	s.await("the cause in health", func() bool { return s.healthMentions(in, readOnlyCause) })

	published := func() bool { return s.rows("samsa_outbox WHERE outbox = 'shop'") == 0 }
	pool.Move()
	s.await("the first row", published)
	require.False(s, s.healthMentions(in, readOnlyCause))

	// The relay's next connection reaches the former primary, whose queue still has the first row.
	current, err := pool.Conn(s.ctx)
	require.NoError(s, err)
	defer func() { _ = current.Close() }()
	require.NoError(s, stale.Close())
	require.NoError(s, s.add(events, receipts, 2))
	s.await("the second row", published)
	s.await("the second receipt", func() bool { return len(s.read("receipts")) >= 2 })
	require.Len(s, s.read("receipts"), 2)
}

func testLoopFollowsFailover(s *site, pool *sqltest.Endpoint) {
	rec := s.read("payments")[0]
	offsets := sqloffsets.New(pool.DB, "billing")
	_, err := offsets.Next(s.ctx, "billing", []samsa.StoredPartition{rec.StoredPartition()})
	require.NoError(s, err)
	process := func(tx *sql.Tx) error { return book(s.ctx, tx, payment{ID: 1}) }
	require.ErrorContains(s, offsets.Do(s.ctx, rec, process), readOnlyCause)

	pool.Fill(s, staleConnections)
	pool.Move()
	require.NoError(s, offsets.Do(s.ctx, rec, process))
	require.Equal(s, []int{1}, s.booked())
}

func testWritesSkipStaleConnections(s *site, f *failover) {
	stalePool := func() *sql.DB {
		pool := f.Endpoint(s, "")
		pool.Fill(s, staleConnections)
		pool.Move()
		return pool.DB
	}
	first, err := sqloffsets.New(stalePool(), "late").Begin(s.ctx, "late", s.read("payments")[0].StoredPartition(), 7)
	require.NoError(s, err)
	require.EqualValues(s, 7, first)

	events, err := outbox.New(stalePool(), outbox.Config{Name: "late"})
	require.NoError(s, err)
	require.NoError(s, events.CreateTables(s.ctx))

	l, err := ledger.Open(s.ctx, stalePool(), "known", "")
	require.NoError(s, err)
	require.NoError(s, l.SetAudited(s.ctx, nil))
}
