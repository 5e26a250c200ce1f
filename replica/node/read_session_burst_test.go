package node

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// produceBursts appends one large record to each of the partitions.
func produceBursts(t *testing.T, n *Node, topic partition.ID, to ...int) {
	for _, p := range to {
		resp := n.Produce(t.Context(), acksAllRequest(nthPartition(topic, p)), newBatch(1, minBurstBytes))
		require.Equal(t, partition.OK, resp.Code)
		synctest.Wait()
	}
}

func TestReadSessionServesLivePartitionBeforeBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		r := openSession(t, n, topic, 6)
		produceBursts(t, n, topic, 1, 2, 3, 4)
		produceToPartitions(t, n, topic, 5)
		require.Equal(t, []int{1}, partitionsInResponse(<-r.send(t.Context(), 1000)))
		require.Equal(t, []int{5, 2}, partitionsInResponse(<-r.send(t.Context(), 1000)))

		res := <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 3, 1))
		require.Equal(t, []int{4}, partitionsInResponse(res), "a new request replaces the waiting one")
		require.Zero(t, res.took)
	})
}

func TestReadSessionAlternatesBurstsAndLaggingPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := openSessionWithBacklogs(t)
		produceBursts(t, r.n, topic, 0)
		var served []int
		for range 6 {
			served = append(served, partitionsInResponse(<-r.send(t.Context(), 1000, readPartitionAt(topic, 0, 1)))...)
		}
		require.Equal(t, []int{0, 2, 0, 3, 0, 4}, served)
	})
}
