package protocol

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestLeaderInfoIsCompatibleWithPartitionInfo(t *testing.T) {
	released := partition.InfoRequest{ID: partition.ID{Partition: 1}, Size: true, Transactions: true, Producers: 2, FindNext: true, From: 3}
	require.Equal(t, PartitionInfo.RequestFrame(released), LeaderInfo.RequestFrame(InfoRequest{InfoRequest: released}))
	for _, confirm := range []bool{false, true} {
		req := InfoRequest{InfoRequest: released, Confirm: confirm}
		head := LeaderInfo.RequestFrame(req).Head
		decoded, err := LeaderInfo.DecodeRequest(head)
		require.NoError(t, err)
		require.Equal(t, req, decoded)
		asReleased, err := PartitionInfo.DecodeRequest(head)
		require.NoError(t, err)
		require.Equal(t, released, asReleased)
	}
}
