package sqlservice

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/backup"
	"github.com/samsalog/samsa/service/backup/storetest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

type payment struct {
	ID      int
	Account string
}

var (
	payments = service.JSON("payments", func(p payment) string { return p.Account }).With(samsa.TopicConfig{Partitions: 1})
	receipts = service.JSON("receipts", func(p payment) string { return p.Account }).With(samsa.TopicConfig{Partitions: 1})
)

// book has no unique key, so that a second application shows.
func book(ctx context.Context, tx *sql.Tx, p payment) error {
	_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO booked (id) VALUES (%d)", p.ID))
	return err
}

// A site has a database with the table booked, and a broker that can be lost and replaced.
type site struct {
	*testing.T
	ctx     context.Context
	db      *sql.DB
	faults  *sqltest.Faults // only in virtual time
	network *transport.Network
	broker  *samsa.Broker
	client  *samsa.Client
	gap     samsa.Offset // grows, because no archive knows the offsets that the others have led to
	log     logBuffer
}

func newSite(t *testing.T, db *sql.DB) *site {
	s := &site{T: t, ctx: t.Context(), db: db, network: transport.NewNetwork()}
	for _, table := range []string{"booked", "samsa_applied", "samsa_applied_outbox", "samsa_applied_groups", "samsa_outbox", "samsa_outbox_relay", "samsa_offsets"} {
		s.exec("DROP TABLE IF EXISTS " + table)
	}
	s.exec("CREATE TABLE booked (id integer NOT NULL)")
	s.startBroker()
	t.Cleanup(func() { _ = s.broker.Close() })
	return s
}

func inVirtualTime(t *testing.T, test func(*site)) {
	synctest.Test(t, func(t *testing.T) {
		db, faults := sqltest.Faulty(t, sqltest.SQLite(t))
		s := newSite(t, db)
		s.faults = faults
		test(s)
	})
}

func (s *site) startBroker() {
	var err error
	s.broker, err = samsa.Open(s.ctx, samsa.Config{InMemory: true, Addr: "broker", Transport: s.network})
	require.NoError(s, err)
	s.client = s.broker.Client()
}

func (s *site) backUp() backup.Store {
	store := storetest.Memory()
	_, err := backup.Once(s.ctx, s.client, store, backup.Config{})
	require.NoError(s, err)
	return store
}

// restore replaces the broker. A zero cfg.Gap means one that no earlier restore has reached.
func (s *site) restore(store backup.Store, cfg backup.RestoreConfig) {
	_ = s.broker.Close()
	s.startBroker()
	if s.gap = 2*s.gap + backup.DefaultGap; cfg.Gap == 0 {
		cfg.Gap = s.gap
	}
	_, err := backup.Restore(s.ctx, s.client, store, cfg)
	require.NoError(s, err)
}

// An instance is an App with its own client.
type instance struct {
	*service.App
	client *samsa.Client
	stop   func() error
}

func (s *site) open() *instance {
	client, err := samsa.Dial(s.ctx, samsa.DialConfig{Addrs: []string{"broker"}, Transport: s.network})
	require.NoError(s, err)
	return s.openOn(client)
}

func (s *site) openOn(client *samsa.Client) *instance {
	app, err := service.Open(s.ctx, service.Config{Client: client, Logger: slog.New(slog.NewTextHandler(&s.log, nil))})
	require.NoError(s, err)
	in := &instance{App: app, client: client, stop: app.Close}
	s.Cleanup(func() {
		_ = in.stop()
		_ = client.Close()
	})
	return in
}

func (in *instance) run() *instance {
	ctx, cancel := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() { result <- in.Run(ctx) }()
	in.stop = sync.OnceValue(func() error {
		cancel()
		return <-result
	})
	return in
}

// start runs an instance with a handler of payments.
func (s *site) start(group string, fn func(context.Context, *sql.Tx, payment) error, options ...service.HandlerOption) *instance {
	in := s.open()
	Handle(in.App, group, payments, s.db, fn, options...)
	return in.run()
}

func (s *site) pay(in *instance, ids ...int) {
	s.Helper()
	for _, id := range ids {
		require.NoError(s, payments.Send(s.ctx, in.App, payment{id, fmt.Sprint("account ", id)}))
	}
}

func (s *site) exec(statement string) {
	s.Helper()
	_, err := s.db.ExecContext(s.ctx, statement)
	require.NoError(s, err)
}

func (s *site) numbers(query string) (all []int) {
	s.Helper()
	rows, err := s.db.QueryContext(s.ctx, query)
	require.NoError(s, err)
	defer func() { _ = rows.Close() }()
	for rows.Next() {
		var n int
		require.NoError(s, rows.Scan(&n))
		all = append(all, n)
	}
	require.NoError(s, rows.Err())
	return all
}

func (s *site) booked() []int { return s.numbers("SELECT id FROM booked ORDER BY id") }

func (s *site) rows(table string) int { return s.numbers("SELECT count(*) FROM " + table)[0] }

// requireBookedSoon is for virtual time.
func (s *site) requireBookedSoon(want ...int) {
	s.Helper()
	time.Sleep(time.Minute)
	require.Equal(s, want, s.booked(), "%s", &s.log)
}

func (s *site) await(what string, done func() bool) {
	s.Helper()
	for deadline := time.Now().Add(4 * time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		require.True(s, time.Now().Before(deadline), "waiting for %s\n%s", what, &s.log)
	}
}

func (s *site) letters(group string) (all []handle.Letter) {
	for l, err := range handle.Letters(s.ctx, s.client, group) {
		require.NoError(s, err)
		all = append(all, l)
	}
	return all
}

func (s *site) read(topic string) (recs []samsa.Record) {
	for _, part := range unexported.KnownPartitions(s.client, topic) {
		for rec, err := range part.Range(s.ctx, 0, -1) {
			require.NoError(s, err)
			recs = append(recs, rec)
		}
	}
	return recs
}

// expire deletes all records of a topic, as its retention would.
func (s *site) expire(topic string) {
	for _, part := range unexported.KnownPartitions(s.client, topic) {
		_, end, err := part.Bounds(s.ctx)
		require.NoError(s, err)
		_, err = part.DeleteBefore(s.ctx, end.Offset)
		require.NoError(s, err)
	}
}

// rejecting returns a handler that turns the given payments into dead letters.
func rejecting(ids ...int) func(context.Context, *sql.Tx, payment) error {
	return func(ctx context.Context, tx *sql.Tx, p payment) error {
		if err := book(ctx, tx, p); err != nil || !slices.Contains(ids, p.ID) {
			return err
		}
		return handle.Permanent(fmt.Errorf("payment %d is rejected", p.ID))
	}
}

func oneAttempt(c *handle.Config) { c.Attempts, c.Timeout = 1, 0 }

func upTo(n int) (ids []int) {
	for id := range n {
		ids = append(ids, id+1)
	}
	return ids
}

type logBuffer struct {
	mu  sync.Mutex
	buf bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.buf.String()
}
