package kafka

import (
	"math"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa"
)

// The work is measured as the smallest allocation of several requests, which leaves out background work.
func TestOffsetFetchOfOnePartitionIgnoresGroupsOtherOffsets(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		cost := func() uint64 {
			least := uint64(math.MaxUint64)
			for range 20 {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				require.EqualValues(t, 1, f.committedOffset("a"))
				runtime.ReadMemStats(&after)
				least = min(least, after.TotalAlloc-before.TotalAlloc)
			}
			return least
		}
		f.commitOffset("a", 1, -1)
		alone := cost()

		positions := make([]samsa.Position, 300)
		for p := range positions {
			positions[p] = samsa.Position{Topic: "wide", Partition: samsa.PartitionID(p), Epoch: -1}
		}
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "wide", Partitions: len(positions)}))
		require.NoError(t, f.Client().Group("g").Commit(t.Context(), positions...))
		require.Less(t, cost(), 3*alone)
	})
}

func TestOffsetFetchReturnsNoOffsetForUnknownPartitions(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		require.EqualValues(t, -1, f.committedOffset("a"))
		f.commitOffset("a", 1, -1)
		require.EqualValues(t, -1, f.committedOffset("missing"))
		for _, unknown := range []int32{-1, 1000} {
			f.send(&kmsg.OffsetFetchRequest{Version: 5, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{unknown, 0}}}})
			resp := f.receive().(*kmsg.OffsetFetchResponse)
			require.Zero(t, resp.ErrorCode)
			require.EqualValues(t, -1, resp.Topics[0].Partitions[0].Offset)
			require.EqualValues(t, 1, resp.Topics[0].Partitions[1].Offset)
		}
	})
}
