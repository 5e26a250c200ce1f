package group

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/classic"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestPartitionOfNeverChanges(t *testing.T) {
	const hash uint64 = 0x44bc2cf5ad770999 // XXH64 of "abc"
	require.EqualValues(t, hash%50, PartitionOf("abc", 50))
	require.Zero(t, PartitionOf("abc", 0))
}

func TestServiceValidatesGroupNames(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		longest := strings.Repeat("g", maxDecodedNameBytes)
		for name, want := range map[string]partition.Code{"": partition.Malformed, longest: partition.OK, longest + "g": partition.Malformed} {
			require.Equal(t, want, commitOneOffset(t, f.Service, name))
			require.Equal(t, want, f.CommitRestored(t.Context(), offsets.RestoreRequest{Mark: "m", Group: name}).Code)
			require.Equal(t, want, f.commitInTransaction(name))
		}
		require.Equal(t, partition.Malformed, f.Classic(t.Context(), classic.Request{}).Code)
	})
}

func TestServiceFetchOfUnknownGroupCreatesNothing(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		r := offsets.FetchRequest{Group: "g", MemberEpoch: offsets.NoMember, CreationOf: []partition.ID{partitionID(1, 2), partitionID(9, 0)}}
		require.Equal(t, []log.Offset{12, -1}, f.Fetch(t.Context(), r).Created)
		require.Equal(t, partition.UnknownGroup, f.Describe(t.Context(), "g").Code)
		require.Empty(t, f.currentTerm.groups)
	})
}

func TestServiceAssignsTheSubscribedTopicsThatExist(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		joined := f.Heartbeat(t.Context(), HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"missing", "rides"}})
		require.Len(t, joined.Assignment.Partitions, 4)
	})
}

func TestServiceResumesLoadedGroupWithCurrentMetadata(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		joinGroup(t, f.Service, "g")
		f.metadata.memTopics["rides"] = Topic{ID: partition.UUID{1}, Partitions: 6}
		f.restart()
		advance(f.cfg.Session - time.Second)
		require.Len(t, f.Describe(t.Context(), "g").Info.Members[0].Target, 6)
		advance(2 * time.Second)
		require.Empty(t, f.List(t.Context()).Groups, "the member has had a full session timeout")
	})
}

func TestServiceExpiresOnlyCommitsOfDeletedTopics(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		commitOneOffset(t, f.Service, "g")
		commitOneOffset(t, f.Service, "other")
		f.MetadataChanged()
		advance(2 * offsets.DeletedTopicRetention)
		require.Len(t, f.committedOffsets(), 1)

		clear(f.metadata.memTopics)
		f.MetadataChanged()
		advance(offsets.DeletedTopicRetention)
		require.Empty(t, f.currentTerm.groups)
		require.Len(t, f.logged.containing("group offsets expired"), 2)
	})
}

func TestServiceLogsMemberThatBlocksRebalance(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		fencedAt := time.Now().Add(f.cfg.Session)
		joinGroup(t, f.Service, "g")
		f.Heartbeat(t.Context(), HeartbeatRequest{Group: "g", Member: "new", Sequence: 1, Topics: []string{"rides"}})
		advance(slowRevocationThreshold)
		require.Len(t, f.logged.containing(""), 1)
		require.Len(t, f.logged.containing("members=[m] until="+fencedAt.Format("2006-01-02T15:04:05")), 1)
	})
}

func TestServiceLogsMissingAssignor(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.cfg.Assignors = map[string]Assignor{"mine": Uniform{}}
		f.Heartbeat(t.Context(), HeartbeatRequest{Group: "g", Member: "m", Sequence: 1, Topics: []string{"rides"}, Assignor: "mine"})
		f.metadata.memTopics["rides"] = Topic{ID: partition.UUID{1}, Partitions: 6}
		f.restart()
		require.Len(t, f.logged.containing("group assignor failed"), 1)
	})
}

func TestServiceHostsClassicGroup(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		joined := f.Classic(t.Context(), classic.Request{Op: classic.Join, Group: "g", NewID: "m", ProtocolType: consumerProtocolType, Member: classic.Member{
			SessionMs: 10_000, RebalanceMs: 10_000, Protocols: []classic.Protocol{{Name: "p"}}, Subscription: classic.Subscription{Topics: []string{"rides"}},
		}})
		require.Equal(t, "m", joined.Leader)
		require.Len(t, f.currentTerm.groups["g"].topics, 1)

		refused := f.Heartbeat(t.Context(), HeartbeatRequest{Group: "g", Member: "consumer", Sequence: 1, Topics: []string{"rides"}})
		require.Equal(t, partition.Unsupported, refused.Code)
		require.Len(t, f.logged.containing("consumer refused"), 1)
	})
}

func TestServiceDoesNotLogExpiryWhoseAppendFails(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		commitOneOffset(t, f.Service, "g")
		clear(f.metadata.memTopics)
		f.MetadataChanged()
		f.store.setError(partition.NotLeader)
		advance(offsets.DeletedTopicRetention)
		require.Len(t, f.logged.containing("group coordinators dropped"), 1)
		require.Empty(t, f.logged.containing("group offsets expired"))
	})
}

func TestServiceLogsAllBlockingMembersWithLatestDeadline(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		latest := time.Date(2030, 1, 2, 0, 0, 0, 0, time.UTC)
		f.logMembersBlockingRebalance("g", []Waiting{{Member: "a", Until: latest}, {Member: "b", Until: latest.Add(-time.Hour)}})
		require.Len(t, f.logged.containing(`members="[a b]" until=2030-01-02`), 1)
	})
}
