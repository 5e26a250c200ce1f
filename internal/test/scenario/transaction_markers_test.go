package scenario

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/samsatest"
)

// A markerFixture is five brokers. The topic "near" has two partitions on broker 1, "far" has one on the
// brokers 4 and 5, and the coordinators are on the first three.
type markerFixture struct {
	*testing.T
	cluster    *samsatest.Cluster
	client     *samsa.Client
	transactor *samsa.Transactor
}

func withMarkerFixture(t *testing.T, minISROfFar int, test func(*markerFixture)) {
	synctest.Test(t, func(t *testing.T) {
		ctx, f := t.Context(), &markerFixture{T: t, cluster: samsatest.SetupConfig(t, samsatest.Config{Brokers: 5})}
		f.client = f.cluster.Broker(1).Client()
		var err error
		f.transactor, err = f.client.NewTransactor(samsa.TransactorConfig{Timeout: time.Hour, Producer: samsa.ProducerConfig{Partitioner: samsa.Manual}})
		require.NoError(t, err)
		require.NoError(t, f.transactor.Init(ctx))
		require.NoError(t, f.client.CreateTopic(ctx, samsa.TopicConfig{Name: "near", Partitions: 2, Replicas: 1}))
		require.NoError(t, f.client.CreateTopic(ctx, samsa.TopicConfig{Name: "far", Replicas: 2, MinISR: minISROfFar}))
		place := func(topic string, p samsa.PartitionID, brokers ...samsa.BrokerID) {
			require.NoError(t, f.client.Reassign(ctx, topic, p, brokers))
			time.Sleep(5 * time.Second)
			require.NoError(t, f.client.TransferLeader(ctx, topic, p, brokers[0]))
		}
		for p := range samsa.PartitionID(8) {
			place("__consumer_offsets", p, 1, 2, 3)
		}
		place("near", 0, 1)
		place("near", 1, 1)
		place("far", 0, 4, 5)
		test(f)
	})
}

// write commits a value to the topics, after calling beforeCommit. "near" gets it in both partitions.
func (f *markerFixture) write(ctx context.Context, value string, beforeCommit func(), topics ...string) error {
	if slices.Contains(topics, "near") {
		topics = append(topics, "near")
	}
	return f.transactor.Do(ctx, func(tx *samsa.Tx) error {
		for i, topic := range topics {
			rec := samsa.Record{Topic: topic, Value: []byte(value)}
			if topic == "near" && i == len(topics)-1 {
				rec.Partition = 1
			}
			require.NoError(f, tx.Send(rec))
		}
		time.Sleep(txn.JoinDelay / 10)
		beforeCommit()
		return nil
	})
}

func (f *markerFixture) info(topic string, p samsa.PartitionID) samsa.PartitionInfo {
	info, err := f.client.Topic(topic).Partition(p).Info(f.Context())
	require.NoError(f, err)
	return info
}

func (f *markerFixture) offsets(topic string, p samsa.PartitionID) []samsa.Offset {
	all, err := rangeOffsets(f.Context(), f.client.Topic(topic).Partition(p), 0, -1)
	require.NoError(f, err)
	return all
}

func TestCommitSurvivesTheLossOfMarkersThatReadersHavePassed(t *testing.T) {
	withMarkerFixture(t, 1, func(f *markerFixture) {
		began := time.Now()
		require.NoError(f, f.write(f.Context(), "1", func() { f.cluster.Cut(5, 4) }, "near", "far"))
		require.Less(f, time.Since(began), txn.JoinDelay)
		require.Equal(f, [][]samsa.Offset{{0}, {0}}, [][]samsa.Offset{f.offsets("near", 0), f.offsets("near", 1)})
		far := f.info("far", 0)
		require.Equal(f, []samsa.Offset{1, 1, 2}, []samsa.Offset{far.Stable, far.HighWatermark, far.End})

		require.NoError(f, f.cluster.Kill(4))
		require.NoError(f, f.write(f.Context(), "2", func() {}, "far"))
		require.Equal(f, []samsa.Offset{0, 2}, f.offsets("far", 0))
	})
}

func TestMarkersForAnUnavailablePartitionBlockNoOtherReaders(t *testing.T) {
	for _, down := range [][]samsa.BrokerID{{5}, {5, 4}} { // below MinISR, and offline
		withMarkerFixture(t, 2, func(f *markerFixture) {
			require.NoError(f, f.write(f.Context(), "1", func() {
				for _, id := range down {
					require.NoError(f, f.cluster.Kill(id))
				}
				time.Sleep(10 * time.Second)
			}, "far", "near"))
			ctx, cancel := context.WithTimeout(f.Context(), 20*time.Second)
			defer cancel()
			require.NoError(f, f.write(ctx, "2", func() {}, "near"))
			for p := range samsa.PartitionID(2) {
				near := f.info("near", p)
				require.Equal(f, []samsa.Offset{4, 4}, []samsa.Offset{near.Stable, near.End}, "the second transaction has committed under a new ID")
			}

			for _, id := range slices.Backward(down) {
				require.NoError(f, f.cluster.Restart(f.Context(), id))
			}
			require.Equal(f, []samsa.Offset{0}, f.offsets("far", 0))
		})
	}
}

func TestMarkersOfALostRequestReachAllItsPartitions(t *testing.T) {
	withMarkerFixture(t, 1, func(f *markerFixture) {
		for p := range samsa.PartitionID(2) {
			require.NoError(f, f.client.Reassign(f.Context(), "near", p, []samsa.BrokerID{4}))
		}
		time.Sleep(10 * time.Second)
		require.NoError(f, f.write(f.Context(), "1", func() { f.cluster.Isolate(4) }, "near"))
		time.Sleep(10 * time.Second)
		f.cluster.Heal()
		time.Sleep(time.Minute)
		require.Equal(f, [][]samsa.Offset{{0}, {0}}, [][]samsa.Offset{f.offsets("near", 0), f.offsets("near", 1)})
	})
}

// Of three named IDs, at least one has another coordinator than the group.
func TestMarkersReachAGroupWithAnotherCoordinator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, c := t.Context(), samsatest.Setup(t, "orders")
		for _, id := range []string{"a", "b", "c"} {
			consumer, err := c.Client().NewConsumer(samsa.ConsumerConfig{Group: "billing", Topics: []string{"orders"}, Manual: true})
			require.NoError(t, err)
			transactor, err := c.Client().NewTransactor(samsa.TransactorConfig{ID: id, Consumer: consumer})
			require.NoError(t, err)
			for range 2 { // the second transaction waits for the markers of the first
				c.Seed(t, "orders", samsatest.Record{Value: id})
				recs, err := consumer.Poll(ctx, 10)
				require.NoError(t, err)
				require.Len(t, recs, 1)
				require.Equal(t, id, string(recs[0].Value))
				require.NoError(t, transactor.Do(ctx, func(*samsa.Tx) error { return nil }))
			}
			require.NoError(t, transactor.Close())
			require.NoError(t, consumer.Close())
		}
	})
}

func TestQueriesReflectACommitWhoseMarkersAreInFlight(t *testing.T) {
	withMarkerFixture(t, 1, func(f *markerFixture) {
		f.cluster.Disk(5).Delay(10 * time.Millisecond)
		require.NoError(f, f.write(f.Context(), "1", func() {}, "far"))
		open, err := f.client.Transactions(f.Context())
		require.NoError(f, err)
		require.Empty(f, open)
		_, end, err := f.client.Topic("far").Partition(0).Bounds(f.Context())
		require.NoError(f, err)
		require.EqualValues(f, 2, end.Offset, "or a conditional append would conflict")

		require.NoError(f, f.write(f.Context(), "2", func() {}, "far"))
		next, err := f.client.Topic("far").Partition(0).OffsetAt(f.Context(), time.Now().Add(time.Hour))
		require.NoError(f, err)
		require.EqualValues(f, 4, next)
	})
}
