package outbox

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/samsatest"
)

// A fixture has a database and a broker with the topics "orders" and "mail". outbox is named "shop".
type fixture struct {
	testing.TB
	ctx     context.Context
	db      *sql.DB
	cluster *samsatest.Cluster
	client  *samsa.Client
	outbox  *Outbox
	log     logBuffer
}

func newFixture(t testing.TB, db *sql.DB, cfg samsatest.Config) *fixture {
	cfg.Brokers, cfg.Topics = max(cfg.Brokers, 1), append(cfg.Topics, samsa.TopicConfig{Name: "orders"}, samsa.TopicConfig{Name: "mail"})
	f := &fixture{TB: t, db: db, cluster: samsatest.SetupConfig(t, cfg)}
	var cancel context.CancelFunc
	f.ctx, cancel = context.WithTimeout(t.Context(), 2*time.Hour)
	t.Cleanup(cancel)
	f.client = f.dial()
	f.outbox = f.newOutbox(db, f.client)
	return f
}

// inVirtualTime runs test with a SQLite database.
func inVirtualTime(t *testing.T, cfg samsatest.Config, test func(*fixture)) {
	synctest.Test(t, func(t *testing.T) { test(newFixture(t, virtualDB(t), cfg)) })
}

// virtualDB has one connection, because SQLite would wait for a lock in real time.
func virtualDB(t testing.TB) *sql.DB {
	db := sqltest.SQLite(t).DB
	db.SetMaxOpenConns(1)
	return db
}

func (f *fixture) dial() *samsa.Client {
	client, err := f.cluster.Dial(f.ctx)
	require.NoError(f, err)
	f.Cleanup(func() { _ = client.Close() })
	return client
}

func (f *fixture) newOutbox(db *sql.DB, client *samsa.Client) *Outbox {
	o, err := New(db, Config{Name: "shop", Client: client, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
	require.NoError(f, err)
	require.NoError(f, o.CreateTables(f.ctx))
	return o
}

func (f *fixture) relay(o *Outbox) (stop func()) {
	ctx, cancel := context.WithCancel(f.ctx)
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(f, o.Relay(ctx)) })
	stop = func() {
		cancel()
		running.Wait()
	}
	f.Cleanup(stop)
	return stop
}

func (f *fixture) exec(statement string) {
	f.Helper()
	_, err := f.db.ExecContext(f.ctx, statement)
	require.NoError(f, err)
}

// records parses records of the form "topic key value".
func records(specs ...string) (recs []samsa.Record) {
	for _, spec := range specs {
		fields := strings.Fields(spec)
		recs = append(recs, samsa.Record{Topic: fields[0], Key: []byte(fields[1]), Value: []byte(fields[2])})
	}
	return recs
}

// begin returns an open transaction that has added recs.
func (f *fixture) begin(o *Outbox, recs ...samsa.Record) *sql.Tx {
	f.Helper()
	tx, err := o.db.BeginTx(f.ctx, nil)
	require.NoError(f, err)
	require.NoError(f, o.Add(f.ctx, tx, recs...))
	return tx
}

func (f *fixture) add(specs ...string) {
	f.Helper()
	require.NoError(f, f.begin(f.outbox, records(specs...)...).Commit())
}

func (f *fixture) await(what string, done func() bool) {
	f.Helper()
	for deadline := time.Now().Add(2 * time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		require.True(f, time.Now().Before(deadline), "waiting for %s\n%s", what, &f.log)
	}
}

func (f *fixture) awaitBacklog(o *Outbox, want int64) {
	f.Helper()
	f.await("the backlog", func() bool {
		rows, _, err := o.Backlog(f.ctx)
		require.NoError(f, err)
		return rows == want
	})
}

func (f *fixture) read(topic string) (recs []samsa.Record) {
	for _, part := range unexported.KnownPartitions(f.client, topic) {
		for rec, err := range part.Range(f.ctx, 0, -1) {
			require.NoError(f, err)
			recs = append(recs, rec)
		}
	}
	return recs
}

// values returns the values in a topic, separated by spaces.
func (f *fixture) values(topic string) string {
	var values []string
	for _, rec := range f.read(topic) {
		values = append(values, string(rec.Value))
	}
	return strings.Join(values, " ")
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
