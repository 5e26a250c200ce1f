package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// deleteCommits requests the deletion of the commits for the listed partitions.
func (s *coordinatorDriver) deleteCommits(member string, epoch MemberEpoch, list string) string {
	r := offsets.CommitRequest{Group: "g", Member: member, MemberEpoch: epoch}
	for _, id := range parsePartitionIDs(list) {
		r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: -1})
	}
	s.lastToken++
	s.step(Commit{Token: s.lastToken, Request: r})
	return s.response(s.lastToken)
}

func TestNonMemberCanDeleteCommittedOffsets(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a", "b")
	s.commit("x", 1, "a0 b0")
	require.Equal(t, formatCode(partition.GroupNotEmpty), s.deleteCommits("", offsets.NoMember, "a0 b0"))
	require.Equal(t, formatCode(partition.Malformed), s.deleteCommits("x", 1, "a0"), "a member may not delete commits")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})

	require.Equal(t, "ok", s.deleteCommits("", offsets.NoMember, "a0"))
	require.Equal(t, []partition.UUID{{2}}, s.coordinator.Committed())
	s.reloadCoordinator()
	require.Equal(t, "ok, ok", s.deleteCommits("", offsets.NoMember, "a0 b0"), "deleting again is harmless")
	require.True(t, s.coordinator.Gone(), "nothing is left of the group")
	s.reloadCoordinator()
	require.True(t, s.coordinator.Gone(), "the group stays deleted after a reload")
	require.Equal(t, "ok e1 v1 a0 a1 a2 a3", s.join("x", "a"))
}

func TestCommitWithoutPartitionsDeletesUnusedGroup(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	s.deleteCommits("", offsets.NoMember, "")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.False(t, s.coordinator.Gone())
	s.deleteCommits("", offsets.NoMember, "")
	require.True(t, s.coordinator.Gone())
}

// An empty group accepts commits from non-members, but not from a former member: its stale commit
// would undo an offset reset or its successor's progress.
func TestFencedMemberCannotCommitToEmptyGroup(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Equal(t, formatCode(partition.UnknownMember), s.commit("x", 1, "a0"))
	require.Empty(t, s.coordinator.Committed())
	require.Equal(t, "ok", s.commit("", offsets.NoMember, "a0"))
}
