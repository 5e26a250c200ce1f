package outbox

import (
	"context"
	"database/sql"
	"log/slog"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestNewRejectsInvalidConfigs(t *testing.T) {
	db := virtualDB(t)
	for problem, cfg := range map[string]Config{
		`Name is ""`:    {},
		`Name is "a b"`: {Name: "a b"},
		"PollInterval":  {Name: "shop", PollInterval: -1},
		"Lease":         {Name: "shop", Lease: 1},
		"AcksAll":       {Name: "shop", Producer: samsa.ProducerConfig{Acks: samsa.AcksLeader}},
	} {
		_, err := New(db, cfg)
		require.ErrorContains(t, err, problem)
	}
	o, err := New(db, Config{Name: "shop"})
	require.NoError(t, err)
	require.ErrorContains(t, o.Relay(t.Context()), "needs Config.Client")
	require.ErrorContains(t, o.Add(t.Context(), nil), "needs a transaction")
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	require.ErrorContains(t, o.Add(t.Context(), tx, samsa.Record{Topic: "orders"}), "which CreateTables creates")
}

func TestAddRefusesRecordsThatCannotBePublished(t *testing.T) {
	inVirtualTime(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "stock", Compact: true}}}, func(f *fixture) {
		tx := f.begin(f.outbox)
		for _, c := range []struct {
			rec  samsa.Record
			want error
		}{
			{samsa.Record{}, samsa.ErrInvalidTopic},
			{samsa.Record{Topic: "__consumer_offsets"}, samsa.ErrInvalidTopic},
			{samsa.Record{Topic: "shop.outbox-receipts"}, samsa.ErrInvalidTopic},
			{samsa.Record{Topic: "typo"}, samsa.ErrUnknownTopic},
			{samsa.Record{Topic: "stock"}, samsa.ErrMissingKey},
			{samsa.Record{Topic: "orders", Value: make([]byte, 1<<20)}, samsa.ErrTooLarge},
			{samsa.Record{Topic: "orders", Time: time.Now().Add(2 * time.Hour)}, samsa.ErrInvalidTimestamp},
			{samsa.Record{Topic: "orders", Time: time.Unix(-1<<50, 0)}, samsa.ErrInvalidTimestamp},
		} {
			require.ErrorIs(f, f.outbox.Add(f.ctx, tx, samsa.Record{Topic: "orders"}, c.rec), c.want)
		}
		require.NoError(f, tx.Commit())
		f.awaitBacklog(f.outbox, 0)
	})
}

func TestAddWorksWhileClusterIsDown(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		f.relay(f.outbox)
		require.NoError(f, f.cluster.Kill(1))
		began := time.Now()
		f.add("orders k a")
		require.Zero(f, time.Since(began), "the metadata is cached")
		f.add("later k b")
		time.Sleep(2 * time.Minute)
		rows, age, err := f.outbox.Backlog(f.ctx)
		require.NoError(f, err)
		require.EqualValues(f, 2, rows)
		require.InDelta(f, 121, age.Seconds(), 1)

		require.NoError(f, f.cluster.Restart(f.ctx, 1))
		require.NoError(f, f.client.CreateTopic(f.ctx, samsa.TopicConfig{Name: "later"}))
		f.awaitBacklog(f.outbox, 0)
		require.Equal(f, "a b", f.values("orders")+" "+f.values("later"))
	})
}

func TestRelayEndsWithItsClient(t *testing.T) {
	inVirtualTime(t, samsatest.Config{}, func(f *fixture) {
		time.AfterFunc(time.Second, func() { _ = f.client.Close() })
		require.ErrorIs(f, f.outbox.Relay(context.Background()), samsa.ErrClosed)
	})
}

func TestRelayWarnsAboutSQLiteSettingsWithItsClientsLogger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{TB: t, ctx: t.Context()}
		broker, err := samsa.Open(f.ctx, samsa.Config{InMemory: true, Logger: slog.New(slog.NewTextHandler(&f.log, nil))})
		require.NoError(t, err)
		defer broker.Close()
		db, err := sql.Open("sqlite", filepath.Join(t.TempDir(), "db"))
		require.NoError(t, err)
		defer db.Close()
		o, err := New(db, Config{Name: "shop", Client: broker.Client()})
		require.NoError(t, err)
		defer f.relay(o)()
		synctest.Wait()
		require.Regexp(t, "level=WARN.*outbox=shop.*_txlock=immediate", f.log.String())
	})
}

func TestClientWithoutLoggerLeavesTheDefaultLogger(t *testing.T) {
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	defer broker.Close()
	require.Same(t, slog.Default(), defaultLogger(broker.Client()))
}

func TestReceiptRoundTripsAndRejectsDamage(t *testing.T) {
	rows := []rowID{{7, 1 << 62}, {1 << 40, 0}, {1<<40 + 1, 5}}
	b := encodeReceipt(rows)
	got, err := decodeReceipt(b)
	require.NoError(t, err)
	require.Equal(t, rows, got)
	for _, bad := range [][]byte{nil, {2}, b[:len(b)-1], {receiptVersion, 0x80}} {
		_, err := decodeReceipt(bad)
		require.ErrorIs(t, err, errBadReceipt)
	}
}
