package node

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// idempotentBatch returns a batch of two records with a producer ID, epoch and first sequence
// number.
func idempotentBatch(producer int64, epoch int16, first int32) log.Batch {
	var b log.Builder
	b.Append(1_000, nil, []byte("a"), nil)
	b.Append(1_000, nil, []byte("b"), nil)
	b.Identify(producer, epoch, first)
	return b.Build()
}

func TestProduceDeduplicatesRetriedBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 3, MinISR: 2, Retention: -1})
		c.waitISR(id, 3)
		send := func(b log.Batch) partition.ProduceResponse {
			c.waitFor("leader", func() bool { return c.leader(id) != nil })
			return c.leader(id).Produce(t.Context(), acksAllRequest(id), b)
		}
		for n := range int32(7) {
			require.Equal(t, partition.OK, send(idempotentBatch(5, 0, 2*n)).Code)
		}
		require.EqualValues(t, 8, send(idempotentBatch(5, 0, 8)).First)
		first := c.leader(id)
		c.quorum.setLeader(1 + first.self%3) // keeps the controller on another broker
		require.NoError(t, c.stop(first.self))
		c.waitFor("another leader", func() bool { return c.leader(id) != nil && c.leader(id) != first })
		for _, n := range []int32{8, 12, 4} {
			got := send(idempotentBatch(5, 0, n))
			require.Equal(t, partition.OK, got.Code)
			require.EqualValues(t, n, got.First)
			require.Equal(t, c.leader(id).self, got.Leader)
		}
		require.Equal(t, partition.OutOfSequence, send(idempotentBatch(5, 0, 2)).Code, "too old to be known")
		require.Equal(t, partition.OutOfSequence, send(idempotentBatch(5, 0, 16)).Code, "the one before it is missing")
		require.Equal(t, partition.OK, send(idempotentBatch(5, 1, 0)).Code)
		require.Equal(t, partition.StaleProducer, send(idempotentBatch(5, 0, 14)).Code)
		require.EqualValues(t, 16, c.leader(id).replica(id).Log.End())
	})
}

// Batches may be reordered in transit. The leader restores their order.
func TestOutOfOrderBatchWaitsForPredecessor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 2, Retention: -1})
		c.waitISR(id, 2)
		leader := c.leader(id)
		began := time.Now()
		var sending sync.WaitGroup
		for _, n := range []int32{3, 1, 4, 2, 0} {
			sending.Go(func() {
				got := leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2*n))
				if got.Code != partition.OK || got.First != log.Offset(2*n) {
					t.Errorf("batch %d: %+v", n, got)
				}
			})
			synctest.Wait()
		}
		sending.Wait()
		require.Less(t, time.Since(began), replica.EarlyWait)
	})
}

func TestOutOfOrderBatchWaitIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1)
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1})
		leader := c.leader(id)
		var mu sync.Mutex
		waits := make(map[time.Duration]int)
		began := time.Now()
		var sending sync.WaitGroup
		for n := range int32(5) {
			sending.Go(func() {
				got := leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2*n+2))
				mu.Lock()
				defer mu.Unlock()
				waits[time.Since(began)]++
				if got.Code != partition.OutOfSequence {
					t.Errorf("batch %d: %+v", n, got)
				}
			})
			synctest.Wait()
		}
		sending.Wait()
		require.Equal(t, map[time.Duration]int{0: 1, replica.EarlyWait: 4}, waits, "the reorder buffer holds four batches per producer")

		var code partition.Code
		sending.Go(func() { code = leader.Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, 2)).Code })
		synctest.Wait()
		require.NoError(t, c.stop(1))
		sending.Wait()
		require.False(t, code == partition.OK || code.OutcomeUnknown(), "%v", code)
	})
}

func TestIdleProducerStateExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// The test spans two days, so infrequent heartbeats make it faster.
		c := newCluster(t, 1, func(cfg *Config) { cfg.HeartbeatInterval, cfg.SessionTimeout = time.Minute, 10*time.Minute })
		id := c.createTopic(partition.TopicConfig{Name: "rides", Retention: -1})
		send := func(first int32) partition.Code {
			return c.leader(id).Produce(t.Context(), acksAllRequest(id), idempotentBatch(5, 0, first)).Code
		}
		require.Equal(t, partition.OK, send(0))
		time.Sleep(producerExpiry - time.Hour)
		require.Equal(t, partition.OK, send(2))
		time.Sleep(producerExpiry + time.Hour)
		require.Equal(t, partition.UnknownProducer, send(4))
		require.Equal(t, partition.OK, send(0), "sequence 0 is accepted")
	})
}

func TestReorderBufferReleasesBatchesInSequence(t *testing.T) {
	var e replica.Early[int]
	for n := range 4 {
		require.True(t, e.Wait(idempotentBatch(5, 0, int32(2*n+2)), n))
	}
	require.False(t, e.Wait(idempotentBatch(5, 0, 10), 4))
	require.True(t, e.Wait(idempotentBatch(6, 0, 10), 5), "another producer")
	_, ok := e.Next(idempotentBatch(7, 0, 0))
	require.False(t, ok)
	got, ok := e.Next(idempotentBatch(5, 0, 0))
	require.True(t, ok)
	require.Zero(t, got)
	require.True(t, e.Leave(2))
	require.False(t, e.Leave(2))
	rest := e.All()
	slices.Sort(rest)
	require.Equal(t, []int{1, 3, 5}, rest)
	require.Empty(t, e.All())
}
