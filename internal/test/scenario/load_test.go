package scenario

import (
	"context"
	"encoding/binary"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// producerLoad runs concurrent senders on the orders topic and tracks their acknowledged records.
type producerLoad struct {
	t          *testing.T
	client     *samsa.Client
	stop       atomic.Bool
	wg         sync.WaitGroup
	ackedCount atomic.Int64

	senderCount int // number of senders started so far
	// valuePaddingBytes and sendInterval apply to senders that start later. valuePaddingBytes is
	// the number of bytes after the record ID in each value, and sendInterval is the sleep after
	// each record.
	valuePaddingBytes int
	sendInterval      time.Duration

	mu            sync.Mutex
	ackedRecords  map[uint64]samsa.Record // by record ID
	lastAck       time.Time               // time of the latest acknowledgement
	longestAckGap time.Duration           // longest interval without an acknowledgement
}

// startSenders starts more senders. It can also restart a load after finish.
func (l *producerLoad) startSenders(ctx context.Context, senders int) {
	l.stop.Store(false)
	base, padding, pause := l.senderCount, l.valuePaddingBytes, l.sendInterval
	l.senderCount += senders
	producer, err := l.client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 2 * time.Minute})
	require.NoError(l.t, err)
	for s := base; s < l.senderCount; s++ {
		l.wg.Go(func() {
			for i := 0; !l.stop.Load(); i++ {
				number := uint64(s)<<32 | uint64(i)
				value := append(binary.BigEndian.AppendUint64(nil, number), make([]byte, padding)...)
				rec, err := producer.Send(ctx, samsa.Record{Topic: ordersTopic, Key: fmt.Appendf(nil, "%d-%d", s, i%7), Value: value})
				if err != nil {
					// The delivery timeout outlasts any failover, so every error fails the test.
					l.t.Errorf("sender %d, record %d: %v", s, i, err)
					return
				}
				l.mu.Lock()
				l.ackedRecords[number] = rec
				l.recordAck(time.Now())
				l.mu.Unlock()
				l.ackedCount.Add(1)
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
		l.longestAckGap = max(l.longestAckGap, now.Sub(l.lastAck))
	}
	l.lastAck = now
}

// takeLongestAckGap returns the longest interval without an acknowledgement since the previous
// call, and resets the measurement.
func (l *producerLoad) takeLongestAckGap() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	gap := max(l.longestAckGap, time.Since(l.lastAck))
	l.longestAckGap, l.lastAck = 0, time.Now()
	return gap
}

// waitAcked waits until n records in total have been acknowledged.
func (l *producerLoad) waitAcked(n int64) {
	for l.ackedCount.Load() < n && !l.t.Failed() {
		time.Sleep(time.Millisecond) // virtual time
	}
}

// stopSenders stops the senders and returns the acknowledged records by record ID.
func (l *producerLoad) stopSenders() map[uint64]samsa.Record {
	l.stop.Store(true)
	l.wg.Wait()
	return l.ackedRecords
}

// startProducerLoad starts senders that each send records sequentially, at most 1,000 per second.
// Without the pause between records, virtual time would not advance while they send.
func startProducerLoad(ctx context.Context, t *testing.T, client *samsa.Client, senders int) *producerLoad {
	l := &producerLoad{t: t, client: client, ackedRecords: make(map[uint64]samsa.Record), sendInterval: time.Millisecond}
	l.startSenders(ctx, senders)
	return l
}

// startAdminLoad alters a topic repeatedly. Each successful change shows that a controller is
// available.
func startAdminLoad(ctx context.Context, t *testing.T, client *samsa.Client) *producerLoad {
	o := &producerLoad{t: t, client: client}
	o.wg.Go(func() {
		for i := 1; !o.stop.Load(); i++ {
			if err := client.AlterTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Retention: time.Duration(i) * time.Hour}); err != nil {
				t.Errorf("operator, change %d: %v", i, err)
				return
			}
			o.mu.Lock()
			o.recordAck(time.Now())
			o.mu.Unlock()
			time.Sleep(10 * time.Millisecond)
		}
	})
	return o
}

// setUpOrdersTopic creates the orders topic with six partitions, and gives every disk a sync
// latency so that virtual time advances under load.
func setUpOrdersTopic(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) {
	require.NoError(t, cluster.Client().CreateTopic(ctx, samsa.TopicConfig{Name: ordersTopic, Partitions: 6}))
	require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
	for _, id := range cluster.Brokers() {
		cluster.Disk(id).Delay(200 * time.Microsecond)
	}
}

// requireAckedReadable reads the orders topic with a new group and checks that every acknowledged
// record is at its acknowledged offset.
func requireAckedReadable(ctx context.Context, t *testing.T, client *samsa.Client, group string, acked map[uint64]samsa.Record) {
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{ordersTopic}})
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
			l, _, err := log.Open(disk, filepath.Join("samsa", fmt.Sprintf("%s-%d", ordersTopic, p.ID)), log.Config{})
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

// closeAndCompareReplicas closes the cluster and checks that the replicas of the orders topic are
// identical.
func closeAndCompareReplicas(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) {
	info, err := cluster.Client().Topic(ordersTopic).Info(ctx)
	require.NoError(t, err)
	require.NoError(t, cluster.Close())
	requireReplicasEqual(t, cluster, info.Partitions)
}
