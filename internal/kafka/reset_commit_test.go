package kafka

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/internal/unexported"
)

func TestResetByKafkaToolStoresAnEpochAndReadsBackUnchanged(t *testing.T) {
	withWireFixture(t, 1, func(t *testing.T, f *wireFixture) {
		f.commitOffset("a", 1, -1)
		info, err := unexported.Router(f.Client()).Groups().Describe(t.Context(), "g")
		require.NoError(t, err)
		require.True(t, info.Commits[0].Commit.IsReset())
		require.GreaterOrEqual(t, int(info.Commits[0].Commit.Epoch), 0)

		f.send(&kmsg.OffsetFetchRequest{Version: 5, Group: "g", Topics: []kmsg.OffsetFetchRequestTopic{{Topic: "a", Partitions: []int32{0}}}})
		got := f.receive().(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
		require.Equal(t, []any{int64(1), int32(-1), ""}, []any{got.Offset, got.LeaderEpoch, *got.Metadata})
	})
}
