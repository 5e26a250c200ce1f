package remote

import (
	"testing"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestAssignmentVersionAdvancesWhenHeartbeatChangesAssignment(t *testing.T) {
	a, b := partition.ID{Topic: partition.UUID{1}}, partition.ID{Topic: partition.UUID{1}, Partition: 1}
	type ids = []partition.ID
	kafka := func(epoch int32, of ...int32) *kmsg.ConsumerGroupHeartbeatResponse {
		resp := &kmsg.ConsumerGroupHeartbeatResponse{MemberEpoch: epoch, HeartbeatIntervalMillis: 5000}
		if of != nil {
			resp.Assignment = &kmsg.ConsumerGroupHeartbeatResponseAssignment{Topics: []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{{TopicID: [16]byte{1}, Partitions: of}}}
		}
		return resp
	}
	m := &memberState{rebalanceTimeoutMs: 60_000}
	for _, tt := range []struct {
		name string
		in   group.HeartbeatRequest
		got  *kmsg.ConsumerGroupHeartbeatResponse
		want *group.Assignment
		wait int32
	}{
		{"join with an empty assignment", group.HeartbeatRequest{Epoch: group.Join}, kafka(1), &group.Assignment{Version: 1}, 0},
		{"no change", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1), nil, 0},
		{"partitions assigned", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1, 1, 0), &group.Assignment{Version: 2, Partitions: ids{a, b}}, 0},
		{"previous response lost", group.HeartbeatRequest{Epoch: 1, Version: 1}, kafka(1), &group.Assignment{Version: 2, Partitions: ids{a, b}}, 0},
		{"one partition revoked", group.HeartbeatRequest{Epoch: 1, Version: 2, Owned: ids{a, b}}, kafka(1, 0), &group.Assignment{Version: 3, Partitions: ids{a}}, 60_000},
		{"revocation still pending", group.HeartbeatRequest{Epoch: 1, Version: 3, Owned: ids{a, b}}, kafka(1), nil, 60_000},
		{"revocation complete, new epoch", group.HeartbeatRequest{Epoch: 1, Version: 3, Owned: ids{a}}, kafka(2), &group.Assignment{Version: 4, Partitions: ids{a}}, 0},
		{"rejoin", group.HeartbeatRequest{Epoch: group.Join}, kafka(2), &group.Assignment{Version: 5}, 0},
	} {
		got := m.handleHeartbeatResponse(tt.in, tt.got)
		require.Equal(t, tt.want, got.Assignment, tt.name)
		require.Equal(t, tt.wait, got.RebalanceMs, tt.name)
		require.EqualValues(t, tt.got.MemberEpoch, got.Epoch, tt.name)
	}
}
