package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// forget asks to delete the commits of some partitions.
func (s *script) forget(member string, epoch MemberEpoch, list string) string {
	r := offsets.CommitRequest{Group: "g", Member: member, MemberEpoch: epoch}
	for _, id := range parts(list) {
		r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: -1})
	}
	s.tokens++
	s.step(Commit{Token: s.tokens, Request: r})
	return s.answer(s.tokens)
}

func TestCommitsAreDeletedFromOutside(t *testing.T) {
	s := newScript(t)
	s.join("x", "a", "b")
	s.commit("x", 1, "a0 b0")
	require.Equal(t, code(partition.GroupNotEmpty), s.forget("", offsets.NoMember, "a0 b0"))
	require.Equal(t, code(partition.Malformed), s.forget("x", 1, "a0"), "a member commits offsets")
	s.say(HeartbeatRequest{Member: "x", Epoch: Leave})

	require.Equal(t, "ok", s.forget("", offsets.NoMember, "a0"))
	require.Equal(t, []partition.UUID{{2}}, s.c.Committed())
	s.reload()
	require.Equal(t, "ok, ok", s.forget("", offsets.NoMember, "a0 b0"), "once more does no harm")
	require.True(t, s.c.Gone(), "nothing is left of the group")
	s.reload()
	require.True(t, s.c.Gone(), "nor does it come back")
	require.Equal(t, "ok e1 v1 a0 a1 a2 a3", s.join("x", "a"))
}

func TestGroupWithoutCommitsIsDeletedByACommitOfNothing(t *testing.T) {
	s := newScript(t)
	s.join("x", "a")
	s.forget("", offsets.NoMember, "")
	s.say(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.False(t, s.c.Gone())
	s.forget("", offsets.NoMember, "")
	require.True(t, s.c.Gone())
}

// An empty group accepts commits from outside, but a former member is not an outsider: its stale
// commit would undo a reset, or the progress of its successor.
func TestFencedMemberCannotCommitToEmptyGroup(t *testing.T) {
	s := newScript(t)
	s.join("x", "a")
	s.say(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Equal(t, code(partition.UnknownMember), s.commit("x", 1, "a0"))
	require.Empty(t, s.c.Committed())
	require.Equal(t, "ok", s.commit("", offsets.NoMember, "a0"))
}
