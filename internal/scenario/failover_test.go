package scenario

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

const orders = "orders"

// producerLoad runs concurrent senders on the orders topic and tracks their acknowledged records.
type producerLoad struct {
	t      *testing.T
	client *samsa.Client
	stop   atomic.Bool
	wg     sync.WaitGroup
	acked  atomic.Int64

	senderCount int // number of senders started so far
	// padding and pause apply to senders that start later. padding is the number of bytes after the
	// record ID in each value, and pause is the sleep after each record.
	padding int
	pause   time.Duration

	mu           sync.Mutex
	ackedRecords map[uint64]samsa.Record // by record ID
	lastAck      time.Time               // time of the latest acknowledgement
	longestGap   time.Duration           // longest interval without an acknowledgement
}

// startLoad starts senders that each send records sequentially, at most 1,000 per second. Without
// the pause between records, virtual time would not advance while they send.
func startLoad(ctx context.Context, t *testing.T, client *samsa.Client, senders int) *producerLoad {
	l := &producerLoad{t: t, client: client, ackedRecords: make(map[uint64]samsa.Record), pause: time.Millisecond}
	l.start(ctx, senders)
	return l
}

// start starts more senders. It can also restart a load after finish.
func (l *producerLoad) start(ctx context.Context, senders int) {
	l.stop.Store(false)
	base, padding, pause := l.senderCount, l.padding, l.pause
	l.senderCount += senders
	producer, err := l.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 2 * time.Minute})
	require.NoError(l.t, err)
	for s := base; s < l.senderCount; s++ {
		l.wg.Go(func() {
			for i := 0; !l.stop.Load(); i++ {
				number := uint64(s)<<32 | uint64(i)
				value := append(binary.BigEndian.AppendUint64(nil, number), make([]byte, padding)...)
				rec, err := producer.Send(ctx, samsa.Record{Topic: orders, Key: fmt.Appendf(nil, "%d-%d", s, i%7), Value: value})
				if err != nil {
					// The delivery timeout outlasts any failover, so every error fails the test.
					l.t.Errorf("sender %d, record %d: %v", s, i, err)
					return
				}
				l.mu.Lock()
				l.ackedRecords[number] = rec
				l.recordAck(time.Now())
				l.mu.Unlock()
				l.acked.Add(1)
				if pause > 0 {
					time.Sleep(pause)
				}
			}
		})
	}
}

// recordAck updates the gap statistics for an acknowledgement. l.mu must be held.
func (l *producerLoad) recordAck(now time.Time) {
	if !l.lastAck.IsZero() {
		l.longestGap = max(l.longestGap, now.Sub(l.lastAck))
	}
	l.lastAck = now
}

// takeLongestGap returns the longest interval without an acknowledgement since the previous call,
// and resets the measurement.
func (l *producerLoad) takeLongestGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := max(l.longestGap, time.Since(l.lastAck))
	l.longestGap, l.lastAck = 0, time.Now()
	return gap
}

// waitAcked waits until n records in total have been acknowledged.
func (l *producerLoad) waitAcked(n int64) {
	for l.acked.Load() < n && !l.t.Failed() {
		time.Sleep(time.Millisecond) // virtual time
	}
}

// finish stops the senders and returns the acknowledged records by record ID.
func (l *producerLoad) finish() map[uint64]samsa.Record {
	l.stop.Store(true)
	l.wg.Wait()
	return l.ackedRecords
}

// requireAckedReadable reads the orders topic with a new group and checks that every acknowledged
// record is at its acknowledged offset.
func requireAckedReadable(ctx context.Context, t *testing.T, client *samsa.Client, group string, acked map[uint64]samsa.Record) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{orders}})
	require.NoError(t, err)
	defer consumer.Close()
	found := make(map[uint64]bool)
	next := make(map[samsa.PartitionID]samsa.Offset)
	for rec, err := range consumer.Records(ctx) {
		require.NoError(t, err)
		require.Equal(t, next[rec.Partition], rec.Offset, "partition %d", rec.Partition)
		next[rec.Partition]++
		number := binary.BigEndian.Uint64(rec.Value)
		if want, ok := acked[number]; ok && want.Partition == rec.Partition && want.Offset == rec.Offset {
			require.Equal(t, want.Key, rec.Key)
			found[number] = true
		}
		if len(found) == len(acked) {
			break
		}
	}
	for number, rec := range acked {
		require.True(t, found[number], "%d of %d acknowledged records are missing from their offsets, one of them at %d/%d",
			len(acked)-len(found), len(acked), rec.Partition, rec.Offset)
	}
}

// requireReplicasEqual checks that the replicas of each partition are byte-identical up to the high
// watermark. The brokers must be down.
func requireReplicasEqual(t *testing.T, cluster *samsatest.Cluster, infos []samsa.PartitionInfo) {
	for _, p := range infos {
		var first []byte
		for _, id := range p.Replicas {
			disk := cluster.Disk(id)
			disk.Revive()
			l, _, err := log.Open(disk, filepath.Join("samsa", fmt.Sprintf("%s-%d", orders, p.ID)), log.Config{})
			require.NoError(t, err)
			var all []byte
			for at := l.Start(); at < p.HighWatermark; {
				data, err := l.Read(at, p.HighWatermark, 1<<20)
				require.NoError(t, err)
				all = append(all, data...)
				for len(data) > 0 {
					var b log.Batch
					b, data, err = log.SplitBatch(data)
					require.NoError(t, err)
					at = b.Next()
				}
			}
			require.NoError(t, l.Close())
			if first == nil {
				first = all
			}
			require.Equal(t, len(first), len(all), "partition %d of broker %d", p.ID, id)
			require.Equal(t, first, all, "partition %d of broker %d", p.ID, id)
		}
	}
}

// setUpOrders creates the orders topic with six partitions, and gives every disk a sync latency so
// that virtual time advances under load.
func setUpOrders(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) {
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: orders, Partitions: 6}))
	require.NoError(t, cluster.WaitISR(ctx, orders, 3))
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(200 * time.Microsecond)
	}
}

// closeAndCompareReplicas closes the cluster and checks that the replicas of the orders topic are
// identical.
func closeAndCompareReplicas(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) {
	info, err := cluster.Client().Topic(orders).Info(ctx)
	require.NoError(t, err)
	require.NoError(t, cluster.Close())
	requireReplicasEqual(t, cluster, info.Partitions)
}

// Each broker in turn is killed and restarted while it leads partitions that have delayed requests.
func TestNoRecordsLostWhenEachBrokerIsKilledInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrders(ctx, t, cluster)
		reader, err := cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: "live", Topics: []string{orders}})
		require.NoError(t, err)
		var reading sync.WaitGroup
		readCtx, stopReading := context.WithCancel(ctx)
		reading.Go(func() {
			for _, err := range reader.Records(readCtx) {
				if err != nil {
					t.Errorf("live reader: %v", err)
				}
			}
		})
		l := startLoad(ctx, t, cluster.Client(), 8)
		step := int64(sample.Of(1800) + 200)
		l.waitAcked(step)
		for i, id := range cluster.Brokers() {
			stats := cluster.Broker(id).Stats()
			for try := 0; stats.Parked == 0 && try < 1000; try++ {
				time.Sleep(10 * time.Microsecond) // delayed requests are short-lived under load
				stats = cluster.Broker(id).Stats()
			}
			require.Positive(t, stats.Leading, "broker %d leads no partition", id)
			require.Positive(t, stats.Parked, "broker %d has no delayed requests", id)
			before := time.Now()
			require.NoError(t, cluster.Kill(id))
			l.waitAcked(l.acked.Load() + step)
			t.Logf("broker %d killed, led %d; %d records more after %v", id, stats.Leading, step, time.Since(before))
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, orders, 3))
			l.waitAcked(int64(2*i+3) * step)
			ensureLeadsPartition(ctx, t, cluster, id%3+1)
		}
		acked := l.finish()
		require.GreaterOrEqual(t, len(acked), int(5*step))
		stopReading()
		reading.Wait()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// ensureLeadsPartition makes broker next the leader of at least one partition. Leadership does not
// return to a restarted broker on its own, so the other brokers are restarted one at a time until
// it moves there.
func ensureLeadsPartition(ctx context.Context, t *testing.T, cluster *samsatest.Cluster, next samsa.BrokerID) {
	for _, id := range cluster.Brokers() {
		if cluster.Broker(next).Stats().Leading > 0 {
			return
		}
		if id != next {
			require.NoError(t, cluster.Kill(id))
			require.NoError(t, waitLeading(ctx, cluster, next))
			require.NoError(t, cluster.Restart(ctx, id))
			require.NoError(t, cluster.WaitISR(ctx, orders, 3))
		}
	}
}

func waitLeading(ctx context.Context, cluster *samsatest.Cluster, id samsa.BrokerID) error {
	for range 5000 {
		if cluster.Broker(id).Stats().Leading > 0 {
			return nil
		}
		time.Sleep(time.Millisecond)
	}
	return errors.Join(errors.New("the broker leads no partition"), ctx.Err())
}

// All brokers stop at the same time, first by a process crash and then by power failures that lose
// unsynced data. The cluster recovers without an operator.
func TestNoRecordsLostWhenAllBrokersCrashTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrders(ctx, t, cluster)
		l := startLoad(ctx, t, cluster.Client(), 8)
		step := int64(sample.Of(2500) + 200)
		l.waitAcked(step)
		for round, kill := range []func() error{cluster.KillAll, cluster.PowerFailAll, cluster.PowerFailAll} {
			before := time.Now()
			require.NoError(t, kill())
			for _, id := range cluster.Brokers() {
				require.NoError(t, cluster.Restart(ctx, id))
			}
			require.NoError(t, cluster.WaitISR(ctx, orders, 3))
			l.waitAcked(l.acked.Load() + step)
			t.Logf("round %d: %d records more after %v", round, step, time.Since(before))
		}
		acked := l.finish()
		require.GreaterOrEqual(t, len(acked), int(4*step))
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// A failed fsync is fatal to the broker, but not to the process. The broker stops and reports the
// cause, and other brokers take over its partitions.
func TestFailedSyncTakesTheBrokerOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrders(ctx, t, cluster)
		l := startLoad(ctx, t, cluster.Client(), 4)
		l.waitAcked(500)
		id, err := cluster.Leader(ctx, orders, 0)
		require.NoError(t, err)
		broker := cluster.Broker(id)
		require.NoError(t, broker.Err())
		broken := errors.New("medium error")
		cluster.Disk(id).FailNth(logtest.Sync, 1, broken)
		<-broker.Done()
		require.ErrorIs(t, broker.Err(), broken)
		require.ErrorIs(t, broker.Ready(ctx), samsa.ErrClosed)
		l.waitAcked(l.acked.Load() + 500)

		// Only data that the broker had not reported as synced may be lost.
		require.NoError(t, cluster.PowerFail(id))
		require.NoError(t, cluster.Restart(ctx, id))
		require.NoError(t, cluster.WaitISR(ctx, orders, 3))
		acked := l.finish()
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}
