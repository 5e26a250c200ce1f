package sqloffsets

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/sqltest"
)

// startBrokerWithRecords starts a broker whose single-partition topic "rides" holds the given
// number of records, and returns its client.
func startBrokerWithRecords(t *testing.T, records int) *samsa.Client {
	t.Helper()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, broker.Close()) })
	client := broker.Client()
	require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "rides"}))
	produceRecords(t, client, records)
	return client
}

func produceRecords(t *testing.T, client *samsa.Client, records int) {
	t.Helper()
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	recs := make([]samsa.Record, records)
	for i := range recs {
		recs[i] = samsa.Record{Topic: "rides", Value: fmt.Append(nil, i)}
	}
	_, err = producer.SendAll(t.Context(), recs)
	require.NoError(t, err)
	require.NoError(t, producer.Close())
}

func newConsumer(t *testing.T, client *samsa.Client, offsets *Offsets) *samsa.Consumer {
	t.Helper()
	c, err := client.NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"rides"}, ExternalOffsets: offsets})
	require.NoError(t, err)
	return c
}

// consumeRecords returns the first n records that a new consumer receives.
func consumeRecords(t *testing.T, client *samsa.Client, offsets *Offsets, n int) []samsa.Record {
	t.Helper()
	c := newConsumer(t, client, offsets)
	defer func() { require.NoError(t, c.Close()) }()
	var recs []samsa.Record
	for rec, err := range c.Records(t.Context()) {
		require.NoError(t, err)
		if recs = append(recs, rec); len(recs) == n {
			break
		}
	}
	return recs
}

func TestCompetingConsumersProcessExactlyOnceOnSQLite(t *testing.T) {
	testCompetingConsumers(t, sqltest.SQLite(t).DB, "integer PRIMARY KEY AUTOINCREMENT")
}

// testCompetingConsumers runs three consumers that each believe they own the same partition and are
// killed at random. Every record must take effect exactly once, in order.
func testCompetingConsumers(t *testing.T, db *sql.DB, serial string) {
	const records = 1000
	ctx := t.Context()
	_, err := db.ExecContext(ctx, "CREATE TABLE bills (id "+serial+", ride bigint NOT NULL)")
	require.NoError(t, err)
	first := New(db, "billing")
	require.NoError(t, first.CreateTable(ctx))
	require.NoError(t, first.CreateTable(ctx), "CreateTable is idempotent")
	recs := consumeRecords(t, startBrokerWithRecords(t, records), first, records)

	var tried, kills atomic.Int64
	var running sync.WaitGroup
	for n := range uint64(3) {
		running.Go(func() {
			rng := rand.New(rand.NewPCG(n, 0))
			for maxLifetimeMillis := 30; ; {
				before := tried.Load()
				ownerCtx, kill := context.WithCancel(ctx)
				killTimer := time.AfterFunc(time.Duration(rng.IntN(maxLifetimeMillis))*time.Millisecond, kill)
				done := processFromStoredOffset(ownerCtx, New(db, "billing"), recs, rng, &tried)
				killTimer.Stop()
				kill()
				if done {
					return
				}
				kills.Add(1)
				if maxLifetimeMillis *= 2; tried.Load() > before { // on a busy machine, even connecting may take longer
					maxLifetimeMillis = 30
				}
				if ctx.Err() != nil {
					return
				}
			}
		})
	}
	running.Wait()

	rows, err := db.QueryContext(ctx, "SELECT ride FROM bills ORDER BY id")
	require.NoError(t, err)
	defer func() { require.NoError(t, rows.Close()) }()
	next := int64(0)
	for ; rows.Next(); next++ {
		var ride int64
		require.NoError(t, rows.Scan(&ride))
		require.Equal(t, next, ride)
	}
	require.NoError(t, rows.Err())
	require.EqualValues(t, records, next)
	t.Logf("%d transactions for %d records, %d kills", tried.Load(), records, kills.Load())
}

// processFromStoredOffset processes records from the stored offset on, as a consumer loop would. It
// returns false if it was killed before finishing.
func processFromStoredOffset(ctx context.Context, offsets *Offsets, recs []samsa.Record, rng *rand.Rand, tried *atomic.Int64) bool {
	next, err := offsets.Next(ctx, "billing", []samsa.StoredPartition{recs[0].StoredPartition()})
	if err != nil {
		return false
	}
	for at := int(next[0]); at < len(recs); {
		batch := recs[at:min(len(recs), at+1+rng.IntN(3))]
		err := offsets.DoAll(ctx, batch, func(tx *sql.Tx, unprocessed []samsa.Record) error {
			tried.Add(int64(len(unprocessed)))
			for _, rec := range unprocessed {
				if _, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO bills (ride) VALUES (%d)", rec.Offset)); err != nil {
					return err
				}
			}
			return nil
		})
		switch {
		case ctx.Err() != nil:
			return false
		case err == nil:
			at += len(batch)
		}
	}
	return true
}

func TestConsumerResumesAtStoredOffset(t *testing.T) {
	db, client := sqltest.SQLite(t).DB, startBrokerWithRecords(t, 10)
	require.NoError(t, New(db, "billing").CreateTable(t.Context()))
	var got []samsa.Offset
	failed := errors.New("no such driver")
	for _, until := range []samsa.Offset{4, 7, 9} {
		offsets := New(db, "billing") // a fresh Offsets, as after a crash
		c := newConsumer(t, client, offsets)
		for rec, err := range c.Records(t.Context()) {
			require.NoError(t, err)
			err = offsets.Do(t.Context(), rec, func(*sql.Tx) error {
				if rec.Offset == until && until != 9 {
					return failed
				}
				got = append(got, rec.Offset)
				return nil
			})
			if rec.Offset == until {
				if until != 9 {
					require.ErrorIs(t, err, failed)
				}
				break
			}
			require.NoError(t, err)
		}
		require.NoError(t, c.Close())
	}
	require.Equal(t, []samsa.Offset{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}, got)
}

func TestOffsetsRejectMisuseAndRewoundOffset(t *testing.T) {
	ctx, db, client := t.Context(), sqltest.SQLite(t).DB, startBrokerWithRecords(t, 5)
	offsets := New(db, "billing")
	process := func(*sql.Tx) error { return errors.New("must not be called") }

	_, err := offsets.Next(ctx, "billing", nil)
	require.ErrorContains(t, err, "samsa_offsets, which CreateTable creates", "the table is missing")
	require.NoError(t, offsets.CreateTable(ctx))
	_, err = offsets.Next(ctx, "shipping", nil)
	require.ErrorContains(t, err, `"billing"`)
	require.ErrorContains(t, offsets.Do(ctx, samsa.Record{Topic: "rides"}, process), "ExternalOffsets")

	recs := consumeRecords(t, client, offsets, 5)
	require.NoError(t, offsets.Do(ctx, recs[2], func(*sql.Tx) error { return nil }), "records may be left out")
	require.NoError(t, offsets.Do(ctx, recs[1], process), "an omitted record counts as processed")
	_, err = db.ExecContext(ctx, "UPDATE samsa_offsets SET next = 1")
	require.NoError(t, err)
	for range 2 {
		err = offsets.Do(ctx, recs[3], process)
		require.ErrorIs(t, err, ErrMovedBack)
		require.ErrorContains(t, err, "rides/0 was 3, and is 1")
	}
	require.Equal(t, samsa.Offset(1), consumeRecords(t, client, offsets, 1)[0].Offset)
	require.NoError(t, offsets.Do(ctx, recs[1], func(*sql.Tx) error { return nil }))
}

func TestRecreatedTopicGetsNewOffsets(t *testing.T) {
	ctx, db, client := t.Context(), sqltest.SQLite(t).DB, startBrokerWithRecords(t, 5)
	offsets := New(db, "billing")
	require.NoError(t, offsets.CreateTable(ctx))
	old := consumeRecords(t, client, offsets, 5)
	require.NoError(t, offsets.DoAll(ctx, old, func(*sql.Tx, []samsa.Record) error { return nil }))
	require.NoError(t, client.DeleteTopic(ctx, "rides"))
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides"}))
	produceRecords(t, client, 2)
	again := consumeRecords(t, client, offsets, 2)
	require.Zero(t, again[0].Offset)
	n := 0
	require.NoError(t, offsets.DoAll(ctx, append(old, again...), func(_ *sql.Tx, unprocessed []samsa.Record) error { n = len(unprocessed); return nil }))
	require.Equal(t, 2, n)
}
