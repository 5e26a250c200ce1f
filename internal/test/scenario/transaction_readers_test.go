package scenario

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/transactor/txtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A ledger is a topic with one partition, on one broker.
type ledger struct {
	*testing.T
	ctx     context.Context
	cluster *samsatest.Cluster
	client  *samsa.Client
	part    *samsa.Partition
}

func withLedger(t *testing.T, compact bool, run func(ledger)) {
	withCluster(t, 1, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "ledger", Compact: compact}))
		run(ledger{t, ctx, c, c.Client(), c.Client().Topic("ledger").Partition(0)})
	})
}

func (l ledger) begin(values ...string) txtest.Transaction {
	return txtest.Begin(l, l.client, samsa.TransactorConfig{}, txtest.Records("ledger", values...)...)
}

func (l ledger) send(value string) {
	l.cluster.Seed(l, "ledger", samsatest.Record{Key: value, Value: value})
}

func (l ledger) consumer(cfg samsa.ConsumerConfig) *samsa.Consumer {
	cfg.Topics, cfg.AllPartitions = []string{"ledger"}, cfg.Group == ""
	consumer, err := l.client.NewConsumer(cfg)
	require.NoError(l, err)
	return consumer
}

// poll returns the values that a consumer delivers within a second.
func (l ledger) poll(consumer *samsa.Consumer) (values []string) {
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	defer cancel()
	for {
		recs, err := consumer.Poll(ctx, 100)
		if errors.Is(err, context.DeadlineExceeded) {
			return values
		}
		require.NoError(l, err)
		for _, rec := range recs {
			values = append(values, string(rec.Value))
		}
	}
}

// read returns the values that an iterator yields within a second.
func (l ledger) read(records func(context.Context) iter.Seq2[samsa.Record, error]) (values []string, err error) {
	ctx, cancel := context.WithTimeout(l.ctx, time.Second)
	defer cancel()
	for rec, err := range records(ctx) {
		if err != nil {
			return values, err
		}
		values = append(values, string(rec.Value))
	}
	return values, nil
}

func (l ledger) lag() samsa.Offset {
	info, err := l.client.Group("audit").Info(l.ctx)
	require.NoError(l, err)
	return info.Partitions[0].Lag
}

func TestConsumersStartAtAnOpenTransaction(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		l.send("old")
		time.Sleep(time.Second)
		tx := l.begin("a", "b")
		time.Sleep(time.Second)
		beyond := samsa.Position{Topic: "ledger", Offset: 100}
		require.NoError(l, l.client.Group("out of range").Commit(l.ctx, beyond))
		require.NoError(l, l.client.Group("reset").Reset(l.ctx, samsa.StartLatest, "ledger"))
		consumers := map[string]*samsa.Consumer{
			"latest":       l.consumer(samsa.ConsumerConfig{Start: samsa.StartLatest}),
			"time":         l.consumer(samsa.ConsumerConfig{Start: samsa.StartAt(time.Now())}),
			"group":        l.consumer(samsa.ConsumerConfig{Group: "group", Start: samsa.StartLatest}),
			"out of range": l.consumer(samsa.ConsumerConfig{Group: "out of range", Start: samsa.StartLatest}),
			"reset":        l.consumer(samsa.ConsumerConfig{Group: "reset"}),
		}
		for name, consumer := range consumers {
			require.Empty(l, l.poll(consumer), name)
		}
		require.NoError(l, tx.Commit())
		for name, consumer := range consumers {
			require.Equal(l, []string{"a", "b"}, l.poll(consumer), name)
		}
	})
}

func TestUncommittedReadersGetAllRecordsButNoMarkers(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		l.begin("aborted").Abort()
		require.NoError(l, l.begin("committed").Commit())
		time.Sleep(time.Second)
		since := time.Now()
		l.begin("open")
		want := []string{"aborted", "committed", "open"}
		require.Equal(l, want, l.poll(l.consumer(samsa.ConsumerConfig{ReadUncommitted: true})))
		raw := l.part.ReadUncommitted()
		got, err := l.read(func(ctx context.Context) iter.Seq2[samsa.Record, error] { return raw.Records(ctx, 0) })
		require.NoError(l, err)
		require.Equal(l, want, got)
		offsets, err := rangeOffsets(l.ctx, raw, 0, -1)
		require.NoError(l, err)
		require.Equal(l, []samsa.Offset{0, 2, 4}, offsets)

		latest := l.consumer(samsa.ConsumerConfig{ReadUncommitted: true, Start: samsa.StartLatest})
		require.Empty(l, l.poll(latest))
		later := time.Now()
		l.send("behind")
		require.Equal(l, []string{"behind"}, l.poll(latest))
		require.Equal(l, []string{"behind"}, l.poll(l.consumer(samsa.ConsumerConfig{ReadUncommitted: true, Start: samsa.StartAt(later)})))
		for at, want := range map[time.Time]samsa.Offset{since: 4, later: 5} {
			got, err := raw.OffsetAt(l.ctx, at)
			require.NoError(l, err)
			require.Equal(l, want, got)
		}
	})
}

func TestRangeWaitsForOpenTransaction(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		l.send("before")
		tx := l.begin("aborted")
		l.send("behind")
		info, err := l.part.Info(l.ctx)
		require.NoError(l, err)
		require.Equal(l, []samsa.Offset{1, 3}, []samsa.Offset{info.Stable, info.HighWatermark})
		all := func(ctx context.Context) iter.Seq2[samsa.Record, error] { return l.part.Range(ctx, 0, -1) }
		got, err := l.read(all)
		require.Equal(l, []string{"before"}, got)
		require.ErrorIs(l, err, context.DeadlineExceeded)
		require.ErrorContains(l, err, "a transaction was open at offset 1")

		time.AfterFunc(700*time.Millisecond, tx.Abort)
		got, err = l.read(all)
		require.NoError(l, err)
		require.Equal(l, []string{"before", "behind"}, got)
	})
}

func TestLagCountsUndecidedRecordsButNoTrailingMarkers(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		require.NoError(l, l.begin("a").Commit())
		require.NoError(l, l.client.Group("audit").Commit(l.ctx, samsa.Position{Topic: "ledger", Offset: 1}))
		require.Zero(l, l.lag())
		tx := l.begin(slices.Repeat([]string{"b"}, 20)...)
		begun := time.Now()
		require.EqualValues(l, 20, l.lag())
		require.Less(l, time.Since(begun), 100*time.Millisecond, "Info does not wait for the transaction")
		tx.Abort()
		require.Zero(l, l.lag())
		l.send("c")
		require.EqualValues(l, 1, l.lag())
	})
}

// The leader gives up its search for the next record after a few megabytes.
func TestLagSkipsLongRunOfAbortedRecords(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		require.NoError(l, l.client.Group("audit").Reset(l.ctx, samsa.StartEarliest, "ledger"))
		l.begin(slices.Repeat([]string{strings.Repeat("x", 100<<10)}, 60)...).Abort()
		require.Zero(l, l.lag())
	})
}

func TestSendIfLoopWorksAcrossTransactions(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		producer, err := l.client.NewProducer(samsa.ProducerConfig{})
		require.NoError(l, err)
		l.begin("aborted").Abort()
		tx := l.begin("committed")
		from, end, err := l.part.Bounds(l.ctx)
		require.NoError(l, err)
		time.AfterFunc(time.Second, func() { _ = tx.Commit() })
		var seen []samsa.Offset
		for {
			offsets, err := rangeOffsets(l.ctx, l.part, from, end.Offset)
			require.NoError(l, err)
			seen = append(seen, offsets...)
			_, err = producer.SendIf(l.ctx, end, eventsOf("decision"))
			conflict, ok := errors.AsType[*samsa.ConflictError](err)
			if !ok {
				require.NoError(l, err)
				break
			}
			from, end = end.Offset, conflict.End
		}
		require.Equal(l, []samsa.Offset{2}, seen)
		require.EqualValues(l, 4, end.Offset)
	})
}

func (l ledger) openTable() *samsa.Table[string] {
	topic := samsa.TypedTopic[string]{Name: "ledger", Decode: func(b []byte) (string, error) { return string(b), nil }}
	table, err := topic.OpenTable(l.ctx, l.client)
	require.NoError(l, err)
	return table
}

func (l ledger) keysOf(table *samsa.Table[string]) (keys []string) {
	for entry, err := range table.All() {
		require.NoError(l, err)
		keys = append(keys, entry.Key)
	}
	return keys
}

func TestTableHoldsOnlyCommittedValues(t *testing.T) {
	withLedger(t, true, func(l ledger) {
		require.NoError(l, l.begin("a").Commit())
		l.begin("aborted").Abort()
		table := l.openTable()
		require.Equal(l, []string{"a"}, l.keysOf(table))

		tx := txtest.Begin(l, l.client, samsa.TransactorConfig{}, samsa.Record{Topic: "ledger", Key: []byte("a")})
		require.NoError(l, l.begin("b").Commit())
		synctest.Wait()
		require.Equal(l, []string{"a"}, l.keysOf(table))
		time.AfterFunc(time.Second, tx.Abort)
		require.NoError(l, table.Sync(l.ctx))
		require.Equal(l, []string{"a", "b"}, l.keysOf(table), "Sync waits for a commit that lies behind an open transaction")

		l.cluster.RunCleanup(l, "ledger", 48*time.Hour)
		require.Equal(l, []string{"a", "b"}, l.keysOf(l.openTable()), "an aborted tombstone deletes nothing")
	})
}

func TestTableFinishesRebuildWhileTransactionIsOpen(t *testing.T) {
	withLedger(t, true, func(l ledger) {
		l.send("deleted")
		l.send("kept")
		table := l.openTable()
		l.begin("open")
		_, err := l.part.DeleteBefore(l.ctx, 1)
		require.NoError(l, err)
		time.Sleep(2 * time.Second)
		require.Equal(l, []string{"kept"}, l.keysOf(table))
	})
}

func TestTableDoesNotRereadItsTopicForAMarker(t *testing.T) {
	withLedger(t, true, func(l ledger) {
		const size = 50 << 10
		l.send(strings.Repeat("x", size))
		l.send("small")
		table := l.openTable()
		require.NoError(l, l.cluster.Kill(1))
		require.NoError(l, l.cluster.Restart(l.ctx, 1))
		require.NoError(l, l.cluster.Broker(1).Ready(l.ctx))
		l.cluster.Cut(0, 1) // the table's first response after the restart must include the marker
		require.NoError(l, txtest.Begin(l, l.cluster.Broker(1).Client(), samsa.TransactorConfig{}, txtest.Records("ledger", "a")...).Commit())
		l.cluster.Heal()
		require.NoError(l, table.Sync(l.ctx))
		for _, topic := range l.cluster.Broker(1).Stats().Work.Topics {
			require.Less(l, topic.Read, int64(size), topic.Topic)
		}
	})
}

func TestOperatorListsAndAbortsTransactions(t *testing.T) {
	withLedger(t, false, func(l ledger) {
		require.ErrorIs(l, l.client.AbortTransaction(l.ctx, "billing"), samsa.ErrNoOpenTransaction)
		require.ErrorIs(l, l.client.AbortTransaction(l.ctx, ""), samsa.ErrNoOpenTransaction)
		cfg := samsa.TransactorConfig{ID: "billing", Client: "host-a", Timeout: time.Minute}
		tx := txtest.Begin(l, l.cluster.Broker(1).Client(), cfg, txtest.Records("ledger", "a")...)
		time.Sleep(3 * time.Second)
		younger := l.begin("b")
		all, err := l.client.Transactions(l.ctx)
		require.NoError(l, err)
		require.Len(l, all, 2)
		require.InDelta(l, 3, all[0].Age.Seconds(), 0.1)
		require.Equal(l, samsa.TransactionInfo{
			ID: "billing", Client: "host-a", Broker: 1, Status: "open", Age: all[0].Age, Timeout: time.Minute,
			Partitions: []samsa.TopicPartition{{Topic: "ledger"}}, ProducerID: all[0].ProducerID,
		}, all[0])

		require.NoError(l, younger.Commit())
		require.ErrorIs(l, l.client.AbortTransaction(l.ctx, all[1].ID), samsa.ErrNoOpenTransaction)
		for range 2 {
			require.NoError(l, l.client.AbortTransaction(l.ctx, "billing"))
		}
		require.Equal(l, []samsatest.Record{{Key: "b", Value: "b"}}, l.cluster.Collect(l, "ledger", 0))
		require.ErrorIs(l, tx.Commit(), samsa.ErrAborted)
		all, err = l.client.Transactions(l.ctx)
		require.NoError(l, err)
		require.Empty(l, all)
	})
}
