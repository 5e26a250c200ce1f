//go:build unix

package outbox

import (
	"bufio"
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport/tcp"
)

// For a long run, use: go test -run OnDatabase -kills 1000 -timeout 30m
var kills = flag.Int("kills", 5, "how many active relays to kill on each database")

func TestOutboxOnDatabase(t *testing.T) {
	// The leak check of a test cluster would report the goroutines of a broker that runs in parallel.
	var brokers sync.RWMutex
	withCluster := func(t *testing.T, name string, db sqltest.Database, test func(*fixture)) {
		brokers.Lock()
		defer brokers.Unlock()
		t.Run(name, func(t *testing.T) { test(newFixture(t, db.DB, samsatest.Config{})) })
	}
	for _, d := range sqltest.Drivers() {
		t.Run(d.String(), func(t *testing.T) {
			t.Parallel()
			db := d.Start(t)
			t.Run("schema", func(t *testing.T) { testSchema(t, db.DB) })
			withCluster(t, "fields", db, testFields)
			if d.Database == "PostgreSQL" { // the other servers have no users
				withCluster(t, "privileges", db, func(f *fixture) { testPrivileges(f, db) })
			}
			if d.Database != "SQLite" { // it has one writer at a time
				withCluster(t, "late commit", db, testLateCommit)
			}
			brokers.RLock()
			defer brokers.RUnlock()
			t.Run("restore", func(t *testing.T) { testRestore(newSite(t, db.DB)) })
			t.Run("consumer", func(t *testing.T) { testConsumer(newSite(t, db.DB)) })
			if d.Name != "pq" && d.Name != "mattn" { // it is slow, and a killed process gets no error from its driver
				t.Run("kills", func(t *testing.T) { testKills(t, db) })
			}
		})
	}
}

func testSchema(t *testing.T, db *sql.DB) {
	o, err := New(db, Config{Name: "shop"})
	require.NoError(t, err)
	var creating sync.WaitGroup
	for range 4 {
		creating.Go(func() { assert.NoError(t, o.CreateTables(t.Context())) })
	}
	creating.Wait()
	schema, err := o.Schema(t.Context())
	require.NoError(t, err)
	for _, statement := range append([]string{"DROP TABLE samsa_outbox"}, strings.Split(strings.TrimSuffix(schema, ";\n"), ";\n")...) {
		_, err := db.ExecContext(t.Context(), statement)
		require.NoError(t, err)
	}
	_, _, err = o.Backlog(t.Context())
	require.NoError(t, err)
}

func testFields(f *fixture) {
	at := time.UnixMilli(1_700_000_000_123)
	want := []samsa.Record{
		{Topic: "orders", Time: at},
		{Topic: "orders", Time: at, Key: []byte{}, Value: []byte{}},
		{Topic: "orders", Time: at, Key: []byte{0, 255}, Headers: []samsa.Header{{Key: "h"}, {Key: "h", Value: []byte{}}, {Value: []byte("'\\")}}},
		{Topic: "orders", Time: at, Value: slices.Repeat([]byte{0xfe}, 1000<<10)},
	}
	for i := range 2 * maxInsertRows {
		want = append(want, samsa.Record{Topic: "orders", Time: at, Value: fmt.Append(nil, i)})
	}
	// These are rows of another outbox, and of a held topic and key.
	other, err := New(f.db, Config{Name: "Shop"})
	require.NoError(f, err)
	require.NoError(f, f.begin(other, want[0]).Commit())
	unchecked, err := New(f.db, Config{Name: "shop"}) // detects the dialect in the transaction
	require.NoError(f, err)
	require.NoError(f, f.begin(unchecked, samsa.Record{Topic: "Orders"}, samsa.Record{Topic: "mail", Value: make([]byte, 1<<20)}).Commit())
	defer f.exec("DELETE FROM samsa_outbox")

	require.NoError(f, f.begin(f.outbox, want[0]).Rollback())
	require.NoError(f, f.begin(f.outbox, want...).Commit())
	f.relay(f.outbox)
	f.add("mail k now")
	f.awaitBacklog(f.outbox, 2)
	got := f.read("orders")
	require.Len(f, got, len(want))
	for i, rec := range got {
		_, identified := origin.Of(&rec)
		require.True(f, identified)
		origin.Remove(&rec)
		want[i].Offset, want[i].Epoch = rec.Offset, rec.Epoch
		require.True(f, want[i].Equal(rec), "record %d", i)
	}
	require.True(f, f.read("mail")[0].Time.After(at), "a zero time is replaced")
}

// testPrivileges runs a relay that may not create tables, first with the privileges that release 0.3.0 needed.
func testPrivileges(f *fixture, db sqltest.Database) {
	f.exec("CREATE USER app; GRANT SELECT, INSERT, DELETE ON samsa_outbox TO app; GRANT SELECT, INSERT, UPDATE ON samsa_outbox_relay TO app")
	restricted, err := sql.Open(db.DriverName, db.Source+" user=app")
	require.NoError(f, err)
	defer restricted.Close()
	f.outbox, err = New(restricted, f.outbox.cfg)
	require.NoError(f, err)
	require.NoError(f, f.outbox.CreateTables(f.Context()))
	f.exec("ALTER TABLE samsa_outbox_relay RENAME TO absent")
	require.ErrorContains(f, f.outbox.CreateTables(f.Context()), "permission denied")
	f.exec("ALTER TABLE absent RENAME TO samsa_outbox_relay")
	for kept := range 2 {
		stop := f.relay(f.outbox)
		f.publish("orders k a")
		stop()
		require.Equal(f, kept, f.rowsInTable())
		f.exec("GRANT UPDATE ON samsa_outbox TO app")
	}
	require.Contains(f, f.log.String(), "grant INSERT and UPDATE on samsa_outbox")
	require.Equal(f, "a a", f.values("orders"))
}

func testLateCommit(f *fixture) {
	f.relay(f.outbox)
	slow := f.begin(f.outbox, records("orders k c", "orders k d")...)
	defer slow.Rollback()
	for range 2 { // neither a query nor a deletion waits for the open transaction
		f.add("orders j a", "orders j b", "mail j 1", "mail j 2", "mail j 3", "mail j 4")
		f.awaitBacklog(f.outbox, 0)
	}
	require.NoError(f, slow.Commit())
	f.add("orders k e")
	f.awaitBacklog(f.outbox, 0)
	require.Equal(f, "a b a b c d e", f.values("orders"))
}

const (
	workerVariable = "SAMSA_OUTBOX_WORKER" // the driver, the broker's address and the data source
	accounts       = 8
	workerLease    = 150 * time.Millisecond
)

func TestMain(m *testing.M) {
	if args := strings.SplitN(os.Getenv(workerVariable), " ", 3); len(args) == 3 {
		fmt.Println("worker failed:", runWorker(context.Background(), args[0], args[1], args[2]))
		os.Exit(1)
	}
	m.Run()
}

// runWorker relays, and increments the accounts' counters. Each new value is also a record.
func runWorker(ctx context.Context, driver, addr, source string) error {
	go func() { // ends with the test's process
		_, _ = os.Stdin.Read(make([]byte, 1))
		os.Exit(1)
	}()
	sqltest.RegisterConnect2()
	db, err := sql.Open(driver, source)
	if err != nil {
		return err
	}
	db.SetMaxIdleConns(4)
	network, err := tcp.New(tcp.Config{})
	if err != nil {
		return err
	}
	client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{addr}, Transport: network})
	if err != nil {
		return err
	}
	o, err := New(db, Config{Name: "shop", Client: client, Lease: workerLease, Logger: slog.New(slog.NewTextHandler(os.Stdout, nil))})
	if err != nil {
		return err
	}
	increment := func(account int) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		var n int
		if _, err = tx.ExecContext(ctx, fmt.Sprint("UPDATE counters SET n = n + 1 WHERE account = ", account)); err == nil {
			err = tx.QueryRowContext(ctx, fmt.Sprint("SELECT n FROM counters WHERE account = ", account)).Scan(&n)
		}
		if err == nil {
			err = o.Add(ctx, tx, records(fmt.Sprint("counts ", account, " ", n), fmt.Sprint("mail ", account, " ", n))...)
		}
		if driver != "sqlite" {
			time.Sleep(rand.N(10 * time.Millisecond)) // so that higher IDs commit first
		}
		if err != nil || rand.N(10) == 0 {
			return err
		}
		return tx.Commit()
	}
	go func() {
		for ; ; time.Sleep(rand.N(8 * time.Millisecond)) {
			_ = increment(rand.N(accounts)) // a paused worker may hold the locks; the counters tell what has committed
		}
	}()
	return o.Relay(ctx)
}

func newFixtureOnLoopback(t *testing.T, db *sql.DB) *fixture {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	network, err := tcp.New(tcp.Config{Listener: listener})
	require.NoError(t, err)
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: listener.Addr().String(), Transport: network})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	f := &fixture{TB: t, ctx: t.Context(), db: db, client: broker.Client()}
	f.outbox = f.newOutbox(db, f.client)
	require.NoError(t, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "counts", Partitions: 3}))
	require.NoError(t, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "mail"}))
	return f
}

// testKills runs three workers, and keeps killing the one whose relay is active. Some are first paused
// until another has taken over.
func testKills(t *testing.T, db sqltest.Database) {
	f := newFixtureOnLoopback(t, db.DB)
	f.exec("CREATE TABLE counters (account integer PRIMARY KEY, n integer NOT NULL)")
	for account := range accounts {
		f.exec(fmt.Sprint("INSERT INTO counters VALUES (", account, ", 0)"))
	}
	var (
		workers   = make(map[*exec.Cmd]chan struct{}) // closed at the end of the output
		active    atomic.Pointer[exec.Cmd]
		recovered atomic.Int64
	)
	start := func() {
		cmd, ended := exec.Command(os.Args[0]), make(chan struct{})
		cmd.Env, cmd.Stderr = append(os.Environ(), fmt.Sprint(workerVariable, "=", db.DriverName, " ", f.client.Cluster().Brokers[0].Addr, " ", db.Source)), os.Stderr
		_, err := cmd.StdinPipe()
		require.NoError(t, err)
		out, err := cmd.StdoutPipe()
		require.NoError(t, err)
		require.NoError(t, cmd.Start())
		workers[cmd] = ended
		go func() {
			defer close(ended)
			for lines := bufio.NewScanner(out); lines.Scan(); {
				if _, rows, ok := strings.Cut(lines.Text(), "recovered_rows="); !ok {
					fmt.Fprintln(&f.log, lines.Text())
				} else if active.Store(cmd); rows != "0" {
					recovered.Add(1)
				}
			}
		}()
	}
	kill := func(cmd *exec.Cmd) {
		_ = cmd.Process.Kill()
		<-workers[cmd]
		_ = cmd.Wait()
		delete(workers, cmd)
		active.CompareAndSwap(cmd, nil)
	}
	killAll := func() {
		for cmd := range workers {
			kill(cmd)
		}
	}
	defer killAll()
	for i := range *kills {
		for len(workers) < 3 {
			start()
		}
		f.await("an active relay", func() bool {
			require.NotContains(t, f.log.String(), "worker failed")
			return active.Load() != nil
		})
		time.Sleep(rand.N(50 * time.Millisecond))
		if i%4 == 1 {
			paused := active.Load()
			require.NoError(t, paused.Process.Signal(syscall.SIGSTOP))
			time.Sleep(2 * workerLease)
			require.NoError(t, paused.Process.Signal(syscall.SIGCONT))
			time.Sleep(rand.N(100 * time.Millisecond))
		}
		kill(active.Load())
	}
	killAll()
	f.exec("UPDATE counters SET n = n") // waits for the transactions of the dead
	f.outbox.cfg.Lease = workerLease
	f.relay(f.outbox)
	f.awaitBacklog(f.outbox, 0)

	total := 0
	for _, topic := range []string{"counts", "mail"} {
		var last [accounts]int
		for _, rec := range f.read(topic) {
			account, err := strconv.Atoi(string(rec.Key))
			require.NoError(t, err)
			last[account]++
			require.Equal(t, strconv.Itoa(last[account]), string(rec.Value), "account %d in %s", account, topic)
			total++
		}
		for account, published := range last {
			var n int
			require.NoError(t, db.QueryRowContext(f.ctx, fmt.Sprint("SELECT n FROM counters WHERE account = ", account)).Scan(&n))
			require.Equal(t, n, published, "account %d in %s", account, topic)
		}
	}
	require.NotZero(t, total)
	t.Logf("%d kills, %d records; %d takeovers found rows that were published but still queued", *kills, total, recovered.Load())
}

// benchmarkDrain measures the relay's throughput, in turns with an outbox that keeps no rows.
func benchmarkDrain(b *testing.B, f *fixture) {
	require.NoError(b, f.client.EnsureTopic(f.ctx, samsa.TopicConfig{Name: "wide", Partitions: 4}))
	backlog := make([]samsa.Record, 20_000)
	for i := range backlog {
		backlog[i] = samsa.Record{Topic: "wide", Key: fmt.Append(nil, i), Value: make([]byte, 100)}
	}
	deleting, err := New(f.db, Config{Name: "deleting", Client: f.client, Logger: f.outbox.cfg.Logger, KeepPublished: -1})
	require.NoError(b, err)
	var seconds [2]float64
	for b.Loop() {
		for i, o := range []*Outbox{f.outbox, deleting} {
			require.NoError(b, f.begin(o, backlog...).Commit())
			began, stop := time.Now(), f.relay(o)
			f.await("the last row", func() bool {
				rows, err := o.queryRows(f.ctx, rowQuery{first: o.cfg.Name, last: o.cfg.Name, limit: 1, newestFirst: true})
				return err == nil && len(rows) == 0
			})
			seconds[i] += time.Since(began).Seconds()
			stop()
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(b.N*len(backlog))/seconds[0], "records/s")
	b.ReportMetric(seconds[1]/seconds[0], "keeping/deleting")
}

// BenchmarkOutbox uses records of 100 bytes and a broker on disk. The databases do not sync.
func BenchmarkOutbox(b *testing.B) {
	for _, d := range sqltest.Drivers() {
		b.Run(d.String(), func(b *testing.B) {
			f := newFixture(b, d.Start(b).DB, samsatest.Config{Dir: b.TempDir()})
			rec := samsa.Record{Topic: "orders", Key: []byte("key"), Value: make([]byte, 100)}
			b.Run("drain", func(b *testing.B) { benchmarkDrain(b, f) })
			f.relay(f.outbox)
			consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"mail"}, AllPartitions: true})
			require.NoError(b, err)
			rec.Topic = "mail"
			b.Run("latency", func(b *testing.B) { // from the start of a SQL transaction to the consumer
				for b.Loop() {
					require.NoError(b, f.begin(f.outbox, rec).Commit())
					_, err := consumer.Poll(f.ctx, 1)
					require.NoError(b, err)
				}
			})
		})
	}
}
