package node

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// openSessionWithBacklogs returns a session in which partition 0 is at its end, at offset 1, and in
// which partitions 1 to 4 have backlogs. One response has been read, and has returned partition 1.
func openSessionWithBacklogs(t *testing.T) (*sessionClient, partition.ID) {
	_, topic, n := newReadSessionCluster(t)
	r := openSession(t, n, topic, 1)
	parts := []partition.ReadPartition{readPartitionAt(topic, 0, 1)}
	for i := 1; i <= 4; i++ {
		resp := n.Produce(t.Context(), acksAllRequest(nthPartition(topic, i)), newBatch(300, 10))
		require.Equal(t, partition.OK, resp.Code)
		parts = append(parts, readPartitionAt(topic, i, 0))
	}
	synctest.Wait()
	require.Equal(t, []int{1}, partitionsInResponse(<-r.send(t.Context(), 1000, parts...)))
	return r, topic
}

func TestReadSessionServesLivePartitionBeforeBacklogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := openSessionWithBacklogs(t)
		produceToPartitions(t, r.n, topic, 0)
		require.Equal(t, []int{0, 2}, partitionsInResponse(<-r.send(t.Context(), 1000)))

		res := <-r.send(t.Context(), 1<<20, readPartitionAt(topic, 3, 0))
		require.Equal(t, []int{4, 3}, partitionsInResponse(res), "a new request replaces the waiting one")
		require.Zero(t, res.took)
	})
}

func TestReadSessionServesBacklogsWhileLivePartitionsFillResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := openSessionWithBacklogs(t)
		var served []int
		for range 6 {
			served = append(served, partitionsInResponse(<-r.send(t.Context(), 1, readPartitionAt(topic, 0, 0)))...)
		}
		require.Equal(t, []int{0, 2, 0, 3, 0, 4}, served)
	})
}
