package group

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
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

func TestCommitModeSelectsPermittedPartitions(t *testing.T) {
	const outsider = offsets.NoMember
	stale, notEmpty := formatCode(partition.StaleMember), formatCode(partition.GroupNotEmpty)
	for _, c := range []struct {
		name   string
		mode   offsets.CommitMode
		member string
		epoch  MemberEpoch
		offset log.Offset
		want   string // for a0, which x holds, and b0, to which nobody subscribes
		stored []log.Offset
	}{
		{"held only", offsets.CommitHeld, "x", 1, 7, "ok, " + stale, []log.Offset{7, 5}},
		{"unknown mode", 200, "x", 1, 7, "ok, " + stale, []log.Offset{7, 5}},
		{"any", offsets.CommitAny, "x", 1, 7, "ok, ok", []log.Offset{7, 7}},
		{"any deletes", offsets.CommitAny, "x", 1, -1, "ok, ok", nil},
		{"any from a future epoch", offsets.CommitAny, "x", 2, 7, stale + ", " + stale, []log.Offset{5, 5}},
		{"any from a former member", offsets.CommitAny, "y", 1, 7, formatCode(partition.UnknownMember), []log.Offset{5, 5}},
		{"any from a non-member", offsets.CommitAny, "", outsider, 7, notEmpty, []log.Offset{5, 5}},
		{"delete", offsets.DeleteUnsubscribed, "", outsider, -1, notEmpty + ", ok", []log.Offset{5}},
		{"delete does not commit", offsets.DeleteUnsubscribed, "", outsider, 7, notEmpty, []log.Offset{5, 5}},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newCoordinatorDriver(t)
			commit := func(r offsets.CommitRequest, offset log.Offset) string {
				for _, id := range parsePartitionIDs("a0 b0") {
					r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: offset})
				}
				s.lastToken++
				s.step(Commit{Token: s.lastToken, Request: r})
				return s.response(s.lastToken)
			}
			commit(offsets.CommitRequest{Group: "g", MemberEpoch: outsider}, 5)
			s.join("x", "a")

			require.Equal(t, c.want, commit(offsets.CommitRequest{Group: "g", Member: c.member, MemberEpoch: c.epoch, Mode: c.mode}, c.offset))
			s.reloadCoordinator()
			var stored []log.Offset
			for _, p := range s.coordinator.Info().Commits {
				stored = append(stored, p.Commit.Offset)
			}
			require.Equal(t, c.stored, stored)
		})
	}
}

func TestCommitMetadataMayHaveTheMaximumLength(t *testing.T) {
	s := newCoordinatorDriver(t)
	longest := strings.Repeat("x", offsets.MaxMetadata)
	s.step(Commit{Token: 1, Request: offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{
		{ID: partitionID(1, 0), Metadata: longest}, {ID: partitionID(1, 1), Metadata: longest + "x"},
	}}})
	require.Equal(t, "ok, "+formatCode(partition.Malformed), s.response(1))
}
