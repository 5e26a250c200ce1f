package scenario

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

const (
	trafficTopic           = "orders"
	trafficPartitions      = 3
	trafficDeliveryTimeout = 5 * time.Minute // with 5 s syncs, a failover takes more than a minute
)

// backgroundTraffic simulates a typical application: one sequential sender per partition, and a
// group of two members that reads the records. It fails the test if a send fails or if the group
// skips a record.
type backgroundTraffic struct {
	t                     *testing.T
	cluster               *samsatest.Cluster
	sendInterval          time.Duration // between two records of a partition
	valueSize             int           // value size in bytes
	stop                  context.CancelFunc
	senders               sync.WaitGroup
	readers               sync.WaitGroup
	members               []*samsa.Consumer
	mu                    sync.Mutex // guards the fields below
	ackedPerPartition     [trafficPartitions]uint64
	deliveredPerPartition [trafficPartitions]uint64 // all records with lower numbers have been delivered
	lastDelivery          time.Time                 // time of the latest first-time delivery
	longestDeliveryGap    time.Duration             // longest interval between two such deliveries
}

// startTraffic creates the topic and starts sending values of size bytes to each partition, with a
// pause after each record. It returns once the group has read some records.
func startTraffic(t *testing.T, cluster *samsatest.Cluster, size int, pause time.Duration) *backgroundTraffic {
	t.Helper()
	tr := &backgroundTraffic{t: t, cluster: cluster, sendInterval: pause, valueSize: max(size, 8)}
	require.NoError(t, cluster.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: trafficTopic, Partitions: trafficPartitions}))
	producer, err := cluster.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual, DeliveryTimeout: trafficDeliveryTimeout})
	require.NoError(t, err)
	var ctx context.Context
	ctx, tr.stop = context.WithCancel(context.Background())
	t.Cleanup(func() { // only has work to do if the test failed before finish
		tr.stop()
		tr.senders.Wait()
		for _, member := range tr.members {
			_ = member.Close()
		}
		tr.readers.Wait()
	})
	for p := range samsa.PartitionID(trafficPartitions) {
		tr.senders.Go(func() { tr.sendLoop(ctx, producer, p) })
	}
	for range 2 {
		tr.addGroupMember("kitchen")
	}
	tr.waitForMoreDeliveries(5, time.Minute)
	return tr
}

func (tr *backgroundTraffic) sendLoop(ctx context.Context, producer *samsa.Producer, p samsa.PartitionID) {
	for n := uint64(0); ctx.Err() == nil && !tr.t.Failed(); n++ {
		value := make([]byte, tr.valueSize)
		binary.BigEndian.PutUint64(value, n)
		begin := time.Now()
		_, err := producer.Send(context.Background(), samsa.Record{Topic: trafficTopic, Partition: p, Value: value})
		if err != nil {
			tr.t.Errorf("record %d of partition %d failed after %v: %v", n, p, time.Since(begin), err)
			return
		}
		tr.mu.Lock()
		tr.ackedPerPartition[p] = n + 1
		tr.mu.Unlock()
		time.Sleep(tr.sendInterval)
	}
}

// addGroupMember starts a new member of the group.
func (tr *backgroundTraffic) addGroupMember(group string) {
	consumer, err := tr.cluster.Client().NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{trafficTopic}})
	require.NoError(tr.t, err)
	tr.members = append(tr.members, consumer)
	tr.readers.Go(func() {
		for rec, err := range consumer.Records(context.Background()) {
			if errors.Is(err, samsa.ErrClosed) {
				return
			}
			if err != nil {
				tr.t.Errorf("the group's member ended: %v", err)
				return
			}
			tr.recordDelivery(rec)
		}
	})
}

// recordDelivery checks the order of a delivered record. Redeliveries are allowed, but gaps are
// not.
func (tr *backgroundTraffic) recordDelivery(rec samsa.Record) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	n, next := binary.BigEndian.Uint64(rec.Value), &tr.deliveredPerPartition[rec.Partition]
	switch {
	case n > *next:
		tr.t.Errorf("partition %d: record %d at offset %d came before record %d", rec.Partition, n, rec.Offset, *next)
	case n == *next:
		*next++
		now := time.Now()
		if !tr.lastDelivery.IsZero() {
			tr.longestDeliveryGap = max(tr.longestDeliveryGap, now.Sub(tr.lastDelivery))
		}
		tr.lastDelivery = now
	}
}

// waitForMoreDeliveries waits until the group has read the given number of additional records from
// each partition.
func (tr *backgroundTraffic) waitForMoreDeliveries(more uint64, timeout time.Duration) {
	tr.t.Helper()
	tr.mu.Lock()
	target := tr.deliveredPerPartition
	tr.mu.Unlock()
	for p := range target {
		target[p] += more
	}
	tr.waitDelivered(target, timeout)
}

func (tr *backgroundTraffic) waitDelivered(target [trafficPartitions]uint64, timeout time.Duration) {
	tr.t.Helper()
	for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		synctest.Wait() // a send may be due at the same instant
		tr.mu.Lock()
		read, acked, missing := tr.deliveredPerPartition, tr.ackedPerPartition, false
		tr.mu.Unlock()
		for p := range target {
			missing = missing || read[p] < target[p]
		}
		if !missing || tr.t.Failed() {
			return
		}
		require.Less(tr.t, time.Since(begin), timeout, "read %v of %v, acknowledged %v\n%s", read, target, acked, tr.describeCluster())
	}
}

// describeCluster returns the state of the cluster, topic and group, for failure messages.
func (tr *backgroundTraffic) describeCluster() string {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	info, err := tr.cluster.Client().Topic(trafficTopic).Info(ctx)
	group, gerr := tr.cluster.Client().Group("kitchen").Info(ctx)
	return fmt.Sprintf("cluster %+v\ntopic %+v, %v\ngroup %+v, %v", tr.cluster.Client().Cluster(), info, err, group, gerr)
}

// waitInSync waits until all replicas of each partition of a topic are in sync.
func (tr *backgroundTraffic) waitInSync(topic string, timeout time.Duration) {
	tr.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := tr.cluster.WaitISR(ctx, topic, 3); err != nil {
		require.NoError(tr.t, err, tr.describeCluster())
	}
}

// stopAndDrain stops the senders, waits until the group has read all acknowledged records, and
// closes the consumers.
func (tr *backgroundTraffic) stopAndDrain(timeout time.Duration) {
	tr.t.Helper()
	tr.stop()
	tr.senders.Wait()
	tr.mu.Lock()
	acked := tr.ackedPerPartition
	tr.mu.Unlock()
	tr.waitDelivered(acked, timeout)
	for _, member := range tr.members {
		require.NoError(tr.t, member.Close())
	}
	tr.readers.Wait()
}

// moveLeadersFrom transfers the leadership of the topic's partitions away from a broker.
func (tr *backgroundTraffic) moveLeadersFrom(from samsa.BrokerID) {
	for p := range samsa.PartitionID(trafficPartitions) {
		leader, err := tr.cluster.Leader(tr.t.Context(), trafficTopic, p)
		require.NoError(tr.t, err)
		if leader == from {
			require.NoError(tr.t, tr.cluster.Client().TransferLeader(tr.t.Context(), trafficTopic, p, from%3+1))
		}
	}
}
