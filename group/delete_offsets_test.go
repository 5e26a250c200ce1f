package group

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/group/share"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestDeleteIfUnusedDeletesAllOrNothing(t *testing.T) {
	joinClassic := func(protocolType, topic string) func(*coordinatorDriver) {
		return func(s *coordinatorDriver) {
			member := classic.Member{
				Instance:  "i",
				SessionMs: 30_000, RebalanceMs: 30_000, Protocols: []classic.Protocol{{Name: "range"}},
				Subscription: classic.Subscription{Topics: []string{topic}},
			}
			join := classic.Request{Op: classic.Join, NewID: "k", ProtocolType: protocolType, Member: member}
			s.coordinator.Step(s.now, classicInput{request: join, topics: s.topics})
			require.Len(s.t, s.coordinator.members, 1)
		}
	}
	for _, tt := range []struct {
		name    string
		setUp   func(*coordinatorDriver)
		list    string
		offset  log.Offset
		deleted bool
	}{
		{"unsubscribed", func(s *coordinatorDriver) { s.join("x", "a") }, "b0 b1", -1, true},
		{"no members", func(*coordinatorDriver) {}, "b0 b1", -1, true},
		{"not a deletion", func(s *coordinatorDriver) { s.join("x", "a") }, "b0", 3, false},
		{"one is subscribed", func(s *coordinatorDriver) { s.join("x", "a") }, "b0 a0", -1, false},
		{"subscribed, but not assigned", func(s *coordinatorDriver) {
			s.topics = s.topics[:1]
			s.join("x", "b")
		}, "a0 b0", -1, false},
		{"another pattern", func(s *coordinatorDriver) { s.joinWithPattern("x", "a*") }, "b0 b1", -1, true},
		{"an unresolved pattern", func(s *coordinatorDriver) { s.joinWithPattern("x", "b*") }, "b0", -1, false},
		{"a regular expression", func(s *coordinatorDriver) { s.joinWithPattern("x", "^(?:[ab])$") }, "b0", -1, false},
		{"a pattern after a failover", func(s *coordinatorDriver) {
			s.joinWithPattern("x", "b*")
			s.reloadCoordinator()
		}, "b0", -1, false},
		{"the pattern of a former member", func(s *coordinatorDriver) {
			s.joinWithPattern("x", "b*")
			s.join("y", "a")
			s.leaveGroup("x")
		}, "b0 b1", -1, true},
		{"not yet revoked", func(s *coordinatorDriver) {
			s.join("x", "a", "b")
			s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: 1, Version: 1, Topics: []string{"a"}})
		}, "b0", -1, false},
		{"pending in a transaction", func(s *coordinatorDriver) {
			pending := []offsets.PartitionCommit{{ID: parsePartitionIDs("b1")[0], Offset: 9}}
			s.coordinator.Step(s.now, transactionalCommit{serial: 1, request: txn.CommitRequest{MemberEpoch: offsets.NoMember, Partitions: pending}})
			s.join("x", "a")
		}, "b0 b1", -1, false},
		{"a classic consumer of another topic", joinClassic("consumer", "a"), "b0 b1", -1, true},
		{"a classic consumer", joinClassic("consumer", "a"), "b0 a0", -1, false},
		{"a classic client that is no consumer", joinClassic("connect", "a"), "b0", -1, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newCoordinatorDriver(t)
			s.commit("", offsets.NoMember, "a0 b0 b1")
			tt.setUp(s)
			want := s.coordinator.Info().Commits
			if tt.deleted {
				want = want[:1]
			}
			r := offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Mode: offsets.DeleteIfUnused}
			for _, id := range parsePartitionIDs(tt.list) {
				r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: tt.offset})
			}
			s.step(namedCommit{Commit{Token: 1000, Request: r}, map[partition.UUID]string{{1}: "a", {2}: "b"}})
			require.Equal(t, want, s.coordinator.Info().Commits)
			require.Equal(t, !tt.deleted, s.response(1000) == formatCode(partition.GroupNotEmpty))
		})
	}
}

func TestDeleteUnsubscribedKeepsOnlySubscribedTopics(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.commit("", offsets.NoMember, "a0 b0")
	s.join("x", "a")
	r := offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember}
	for _, id := range parsePartitionIDs("b0 a0") {
		r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: -1})
	}
	s.step(Commit{Token: 1000, Request: r})
	require.Len(t, s.coordinator.Committed(), 2, "the default mode deletes nothing")
	r.Mode = offsets.DeleteUnsubscribed
	s.step(Commit{Token: 1001, Request: r})
	require.Equal(t, []partition.UUID{{1}}, s.coordinator.Committed())
}

func TestDeleteIfUnusedKeepsThePositionsOfAShareGroupsTopics(t *testing.T) {
	for list, deleted := range map[string]bool{"b0": true, "a0": false, "b0 a0": false} {
		s := newCoordinatorDriver(t)
		s.coordinator.shareGroup().LoadHeader(share.Header{Epoch: 1})
		s.commit("", offsets.NoMember, "a0 b0")
		s.coordinator.share.LoadMember("x", &share.Member{Epoch: 1, Topics: []string{"a"}})
		r := offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Mode: offsets.DeleteIfUnused}
		for _, id := range parsePartitionIDs(list) {
			r.Partitions = append(r.Partitions, offsets.PartitionCommit{ID: id, Offset: -1})
		}
		s.coordinator.Step(s.now, namedCommit{Commit{Token: 1000, Request: r}, map[partition.UUID]string{{1}: "a", {2}: "b"}})
		require.Equal(t, deleted, len(s.coordinator.Info().Commits) == 1, list)
	}
}
