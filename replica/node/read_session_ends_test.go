package node

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/stretchr/testify/require"
)

func endsByPartition(ends []partition.SessionAnswer) map[int]log.Offset {
	all := make(map[int]log.Offset)
	for _, end := range ends {
		all[int(end.ID.Partition)] = end.HighWatermark
	}
	return all
}

func TestReadSessionReportsEndsOfPostponedPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, topic := openSessionWithBacklogs(t)
		res := <-r.send(t.Context(), 1, readPartitionAt(topic, 5, 0), readPartitionAt(topic, 6, 0), readPartitionAt(topic, 7, 0), readPartitionAt(topic, 8, 0))
		require.Equal(t, []int{2}, partitionsInResponse(res))
		require.Empty(t, res.resp.Ends, "they were not requested")

		produceToPartitions(t, r.n, topic, 7, 6, 5, 8, 4)
		fetch := func(forgotten ...partition.ID) sessionResult {
			req := partition.SessionRequest{Session: r.session, Epoch: r.epoch, MaxWaitMs: 60_000, MaxBytes: 1, Forgotten: forgotten, ReportEnds: true}
			r.epoch++
			begun := time.Now()
			resp, _ := r.n.HandleReadSession(t.Context(), req)
			require.Zero(t, time.Since(begun))
			return sessionResult{resp: resp}
		}
		res = fetch()
		require.Equal(t, []int{7}, partitionsInResponse(res))
		require.Equal(t, map[int]log.Offset{3: 300, 4: 301, 5: 1, 6: 1, 8: 1}, endsByPartition(res.resp.Ends))

		require.Equal(t, partition.OK, r.n.Produce(t.Context(), acksAllRequest(nthPartition(topic, 5)), newBatch(2, 10)).Code)
		res = fetch(nthPartition(topic, 3), nthPartition(topic, 4))
		require.Equal(t, []int{6}, partitionsInResponse(res), "postponed partitions keep their order")
		require.Equal(t, map[int]log.Offset{5: 3}, endsByPartition(res.resp.Ends), "the end of 8 has not moved again")
		require.Equal(t, []int{8}, partitionsInResponse(fetch(nthPartition(topic, 5))))
	})
}

func TestReadSessionReportsEndThatMovesAfterItsRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, topic, n := newReadSessionCluster(t)
		k := n.consumerSessions.sessionFor(&partition.SessionRequest{Epoch: partition.NoSession})
		served := make([]local.Part, 2)
		for i := range served {
			n.validateRead(t.Context(), new(readPartitionAt(topic, i, 0)), false, &served[i])
		}
		produceToPartitions(t, n, topic, 1)
		require.Equal(t, map[int]log.Offset{1: 1}, endsByPartition(k.movedEnds(served)))
	})
}
