package group

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

const day = 24 * time.Hour

func TestCommitsAreKeptWhileTopicExists(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.join("x", "a", "b")
	s.commit("x", 1, "a0 b0")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Zero(t, s.nextTickAt)
	s.reloadCoordinator()
	s.advanceClock(1000 * day)
	require.Equal(t, 2, s.coordinator.commits.Len())

	s.commit("", offsets.NoMember, "a0")
	s.step(Changed{Topics: s.topics[1:], Deleted: []partition.UUID{{1}}})
	s.advanceClock(offsets.DeletedTopicRetention - time.Second)
	require.Equal(t, 2, s.coordinator.commits.Len(), "the metadata may be behind")
	s.advanceClock(time.Second)
	require.Equal(t, []partition.UUID{{2}}, s.coordinator.Committed())
	require.Zero(t, s.nextTickAt)

	s.step(Changed{Deleted: []partition.UUID{{2}}})
	require.Equal(t, s.now, s.nextTickAt, "the commit is overdue already")
	s.advanceClock(0)
	require.True(t, s.coordinator.Gone(), "nothing is left of the group")
}

// Members of earlier releases send zero, even if their group must keep its age.
func TestGroupIsDisposableOnlyWithConsent(t *testing.T) {
	for retentionMs, want := range map[int64]bool{-1: true, 0: false, 1000: false} {
		s := newCoordinatorDriver(t)
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: retentionMs})
		s.commit("x", 1, "a0")
		require.False(t, s.coordinator.Info().Disposable)
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
		s.reloadCoordinator()
		require.Equal(t, want, s.coordinator.Info().Disposable, retentionMs)
	}
}

func TestCommitsAndGroupExpireAfterRetention(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: day.Milliseconds()})
	s.commit("x", 1, "a0")
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Equal(t, s.now.Add(day).Unix(), s.nextTickAt.Unix())
	s.reloadCoordinator()
	s.advanceClock(day - time.Second)
	require.Equal(t, 1, s.coordinator.commits.Len())
	s.now = s.now.Add(time.Second)
	require.Equal(t, 1, s.coordinator.Step(s.now, Tick{}).Expired)
	require.True(t, s.coordinator.Gone())
	s.reloadCoordinator()
	require.True(t, s.coordinator.Gone(), "the group stays deleted after a reload")
}

func TestGroupCreationOffsetSurvivesRejoinAndReload(t *testing.T) {
	s := newCoordinatorDriver(t)
	join := func(member string, seen log.Offset) {
		s.heartbeatRoundTrip(HeartbeatRequest{Member: member, Topics: []string{"a"}, Seen: seen})
	}
	join("x", 7)
	join("y", 9)
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "y", Epoch: Leave})
	s.reloadCoordinator()
	join("x", 11)
	require.Equal(t, &GroupRecord{Began: 7}, s.coordinator.groupRecord)
}

// In the fake metadata, partition n was created at metadata offset 10+n.
func TestOffsetFetchFlagsPartitionsCreatedAfterGroup(t *testing.T) {
	s := NewService(ServiceConfig{}, nil, singleTopicMetadata)
	c := newCoordinator("g", Config{})
	fetch := func(ids ...partition.ID) offsets.FetchResponse {
		return s.markPartitionsCreatedAfterGroup(c, c.Fetch(offsets.FetchRequest{MemberEpoch: offsets.NoMember, Partitions: ids}))
	}
	require.False(t, fetch(partitionID(1, 3)).Partitions[0].Younger, "the group is not known")
	c.Load(GroupRecord{Began: 11})
	got := fetch(partitionID(1, 0), partitionID(1, 1), partitionID(1, 2))
	require.Equal(t, []bool{false, false, true}, []bool{got.Partitions[0].Younger, got.Partitions[1].Younger, got.Partitions[2].Younger})
	require.Equal(t, partition.CoordinatorLoading, fetch(partitionID(7, 0)).Code, "the metadata is behind")
	c.Load(CommitRecord{Partition: partitionID(1, 2), Commit: &offsets.Commit{Offset: 1}})
	require.False(t, fetch(partitionID(1, 2)).Partitions[0].Younger, "it has a commit")
	require.True(t, fetch(partitionID(1, 2), partitionID(1, 3)).Partitions[1].Younger)
}

func TestCommitToAnEmptyGroupGetsTheWholeRetention(t *testing.T) {
	for _, reload := range []bool{false, true} {
		s := newCoordinatorDriver(t)
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: day.Milliseconds()})
		s.commit("x", 1, "a0")
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
		s.advanceClock(time.Hour)
		s.commit("", offsets.NoMember, "b0")
		if reload {
			s.reloadCoordinator()
		}
		s.advanceClock(day - 1)
		require.Equal(t, []partition.UUID{{2}}, s.coordinator.Committed(), "reload: %t", reload)
		s.advanceClock(1)
		require.True(t, s.coordinator.Gone(), "reload: %t", reload)
	}
}

func TestLatestJoinSetsTheRetention(t *testing.T) {
	s := newCoordinatorDriver(t)
	for _, retention := range []time.Duration{day, 7 * day} {
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: retention.Milliseconds()})
		s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Epoch: Leave})
		require.Equal(t, retention, s.nextTickAt.Sub(s.now))
	}
	s.advanceClock(7 * day)
	require.True(t, s.coordinator.Gone(), "a group without commits expires too")
}

func TestGroupThatWasNeverJoinedDeletesOnlyItsGroupRecord(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.records = []Record{GroupRecord{Began: 7, RetentionMs: day.Milliseconds()}}
	s.reloadCoordinator()
	require.Zero(t, s.nextTickAt, "a group that is gone needs no timer")
	for range 2 {
		s.deleteCommits("", offsets.NoMember, "")
		require.Equal(t, []Record{GroupRecord{Gone: true}}, s.records[1:])
	}
}
