package scenario

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// reservedDiskBytes is the number of bytes that a broker keeps free on its disk, and for handlers.
const reservedDiskBytes = 96 << 20

// One broker's disk fills up under load. Other brokers take over its partitions and commit without
// it. Producers see no error, and leadership does not flap. Once space is available, the broker
// rejoins every ISR and can lead again.
func TestBrokerWithFullDiskGivesUpLeadership(t *testing.T) {
	sample.SkipInPlainRun(t)
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		id, err := cluster.Leader(ctx, ordersTopic, 0)
		require.NoError(t, err)
		led := cluster.Broker(id).Stats().Leading
		require.Positive(t, led)
		disk := cluster.Disk(id)
		disk.Limit(disk.Used() + reservedDiskBytes + 2<<20)

		l := &producerLoad{t: t, client: cluster.Client(), ackedRecords: make(map[uint64]samsa.Record), sendInterval: 100 * time.Millisecond}
		l.startSenders(ctx, 4)
		flood := &producerLoad{t: t, client: cluster.Client(), ackedRecords: make(map[uint64]samsa.Record), senderCount: 100, valuePaddingBytes: 8 << 10}
		flood.startSenders(ctx, 4)
		begun := time.Now()
		waitDiskFull(t, cluster, id, true)
		acked := flood.stopSenders()
		for cluster.Broker(id).Stats().Leading > 0 || countISRMemberships(ctx, t, cluster, id) > 0 {
			time.Sleep(time.Millisecond) // virtual time
		}
		t.Logf("broker %d, leader of %d partitions, was full after %v; the longest gap between acks was %v", id, led, time.Since(begun), l.takeLongestAckGap())

		l.waitAcked(l.ackedCount.Load() + 20)
		before := leaderAndISRStates(ctx, t, cluster)
		time.Sleep(25 * time.Second) // over twice the lag that removes a replica from the ISR
		require.Equal(t, before, leaderAndISRStates(ctx, t, cluster), "leaders and ISRs stay as they are")
		require.Less(t, l.takeLongestAckGap(), time.Second)
		require.NoError(t, cluster.Broker(id).Err())

		disk.Limit(-1)
		require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
		waitDiskFull(t, cluster, id, false)
		require.NoError(t, cluster.Client().TransferLeader(ctx, ordersTopic, 0, id))
		l.waitAcked(l.ackedCount.Load() + 20)
		maps.Copy(acked, l.stopSenders())
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", acked)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

// When all disks are full, leadership stays put and senders block. Work resumes as the disks regain
// free space.
func TestProducersBlockWhileAllDisksAreFull(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Minute)
		defer cancel()
		cluster := samsatest.Start(t, 3)
		setUpOrdersTopic(ctx, t, cluster)
		for _, id := range cluster.Brokers() {
			cluster.Disk(id).Limit(cluster.Disk(id).Used() + reservedDiskBytes + 1<<20)
		}
		l := &producerLoad{t: t, client: cluster.Client(), ackedRecords: make(map[uint64]samsa.Record), valuePaddingBytes: 8 << 10}
		l.startSenders(ctx, 4)
		for acked := int64(-1); acked != l.ackedCount.Load(); { // wait until progress stops and the ISRs are stable
			acked = l.ackedCount.Load()
			time.Sleep(15 * time.Second)
		}
		full := func(b samsa.BrokerInfo) bool { return b.Full } // only set on a broker that had to reject a write
		require.True(t, slices.ContainsFunc(cluster.Client().Cluster().Brokers, full))
		acked, before, all := l.ackedCount.Load(), leaderAndISRStates(ctx, t, cluster), cluster.Client().Cluster()
		time.Sleep(15 * time.Second)
		require.Equal(t, acked, l.ackedCount.Load())
		require.Equal(t, before, leaderAndISRStates(ctx, t, cluster))
		require.Equal(t, all, cluster.Client().Cluster())
		l.stop.Store(true) // each sender still has one pending record
		for _, id := range cluster.Brokers() {
			require.NoError(t, cluster.Broker(id).Err())
			cluster.Disk(id).Limit(-1)
		}
		ackedRecords := l.stopSenders()
		require.Equal(t, acked+4, l.ackedCount.Load())
		require.NoError(t, cluster.WaitISR(ctx, ordersTopic, 3))
		requireAckedReadable(ctx, t, cluster.Client(), "fresh", ackedRecords)
		closeAndCompareReplicas(ctx, t, cluster)
	})
}

func waitDiskFull(t *testing.T, cluster *samsatest.Cluster, id samsa.BrokerID, full bool) {
	for range 600_000 {
		brokers := cluster.Client().Cluster().Brokers
		if slices.ContainsFunc(brokers, func(b samsa.BrokerInfo) bool { return b.ID == id && b.Full == full }) {
			return
		}
		time.Sleep(time.Millisecond) // virtual time
	}
	require.FailNow(t, "timed out", "broker %d full: %v", id, full)
}

// countISRMemberships returns the number of partitions of the orders topic whose ISR includes the
// broker.
func countISRMemberships(ctx context.Context, t *testing.T, cluster *samsatest.Cluster, id samsa.BrokerID) (n int) {
	info, err := cluster.Client().Topic(ordersTopic).Info(ctx)
	require.NoError(t, err)
	for _, p := range info.Partitions {
		if slices.Contains(p.ISR, id) {
			n++
		}
	}
	return n
}

// leaderAndISRStates returns the leader, leader epoch and ISR of each partition of the orders
// topic.
func leaderAndISRStates(ctx context.Context, t *testing.T, cluster *samsatest.Cluster) (all []samsa.PartitionInfo) {
	for n := range samsa.PartitionID(6) {
		p, err := cluster.Client().Topic(ordersTopic).Partition(n).Info(ctx)
		require.NoError(t, err)
		all = append(all, samsa.PartitionInfo{ID: p.ID, Leader: p.Leader, Epoch: p.Epoch, ISR: p.ISR})
	}
	return all
}

// Other programs use up the free space on all disks while topics are created and written to. The
// brokers keep running, and resume work when space is available again.
func TestBrokersSurviveDisksFilledByOtherPrograms(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	freeBytes := []int64{0, 500, 100, 2_000, 10_000}
	for _, left := range freeBytes[:max(sample.Of(len(freeBytes)), 2)] {
		t.Run(fmt.Sprint(left, " bytes left"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
				defer cancel()
				cluster := samsatest.Start(t, 3)
				client := cluster.Client()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Replicas: 3}))
				producer, err := client.NewProducer(samsa.ProducerConfig{DeliveryTimeout: 10 * time.Second})
				require.NoError(t, err)
				_, err = producer.Send(ctx, samsa.Record{Topic: "rides"})
				require.NoError(t, err)
				for _, id := range cluster.Brokers() {
					cluster.Disk(id).Limit(cluster.Disk(id).Used() + left)
					cluster.Disk(id).LimitNames(true)
				}
				for i := range 5 { // each may fail
					short, stop := context.WithTimeout(ctx, 10*time.Second)
					_ = client.CreateTopic(short, samsa.TopicConfig{Name: fmt.Sprint("t", i), Replicas: 3})
					_, _ = producer.Send(short, samsa.Record{Topic: "rides", Value: make([]byte, 200)})
					stop()
				}
				for _, id := range cluster.Brokers() {
					cluster.Disk(id).Limit(-1)
				}
				time.Sleep(time.Minute)
				for _, id := range cluster.Brokers() {
					require.NoError(t, cluster.Broker(id).Err(), "broker %d", id)
				}
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "later"}))
				_, err = producer.Send(ctx, samsa.Record{Topic: "rides"})
				require.NoError(t, err)
			})
		})
	}
}
