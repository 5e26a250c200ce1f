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
	s.call(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Zero(t, s.wake)
	s.reload()
	s.advance(1000 * day)
	require.Equal(t, 2, s.c.commits.Len())

	s.commit("", offsets.NoMember, "a0")
	s.step(Changed{Topics: s.topics[1:], Deleted: []partition.UUID{{1}}})
	s.advance(offsets.DeletedTopicRetention - time.Second)
	require.Equal(t, 2, s.c.commits.Len(), "the metadata may be behind")
	s.advance(time.Second)
	require.Equal(t, []partition.UUID{{2}}, s.c.Committed())
	require.Zero(t, s.wake)

	s.step(Changed{Deleted: []partition.UUID{{2}}})
	s.advance(0)
	require.True(t, s.c.Gone(), "nothing is left of the group")
}

func TestCommitsAndGroupExpireAfterRetention(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.call(HeartbeatRequest{Member: "x", Topics: []string{"a"}, RetentionMs: day.Milliseconds()})
	s.commit("x", 1, "a0")
	s.call(HeartbeatRequest{Member: "x", Epoch: Leave})
	require.Equal(t, s.now.Add(day).Unix(), s.wake.Unix())
	s.reload()
	s.advance(day - time.Second)
	require.Equal(t, 1, s.c.commits.Len())
	s.now = s.now.Add(time.Second)
	require.Equal(t, 1, s.c.Step(s.now, Tick{}).Expired)
	require.True(t, s.c.Gone())
	s.reload()
	require.True(t, s.c.Gone(), "the group stays deleted after a reload")
}

func TestGroupKeepsItsCreationOffset(t *testing.T) {
	s := newCoordinatorDriver(t)
	join := func(member string, seen log.Offset) {
		s.call(HeartbeatRequest{Member: member, Topics: []string{"a"}, Seen: seen})
	}
	join("x", 7)
	join("y", 9)
	s.call(HeartbeatRequest{Member: "x", Epoch: Leave})
	s.call(HeartbeatRequest{Member: "y", Epoch: Leave})
	s.reload()
	join("x", 11)
	require.Equal(t, &GroupRecord{Began: 7}, s.c.groupRecord)
}

// In the fake metadata, partition n was created at metadata offset 10+n.
func TestFetchMarksPartitionsCreatedAfterGroup(t *testing.T) {
	s := NewService(ServiceConfig{}, nil, ridesMetadata)
	c := NewCoordinator("g", Config{})
	fetch := func(ids ...partition.ID) offsets.FetchResponse {
		return s.markYoungerPartitions(c, c.Fetch(offsets.FetchRequest{MemberEpoch: offsets.NoMember, Partitions: ids}))
	}
	require.False(t, fetch(partitionID(1, 3)).Partitions[0].Younger, "the group is not known")
	c.Load(GroupRecord{Began: 11})
	got := fetch(partitionID(1, 0), partitionID(1, 1), partitionID(1, 2))
	require.Equal(t, []bool{false, false, true}, []bool{got.Partitions[0].Younger, got.Partitions[1].Younger, got.Partitions[2].Younger})
	require.Equal(t, partition.CoordinatorLoading, fetch(partitionID(7, 0)).Code, "the metadata is behind")
	c.Load(CommitRecord{Partition: partitionID(1, 2), Commit: &offsets.Commit{Offset: 1}})
	require.False(t, fetch(partitionID(1, 2)).Partitions[0].Younger, "it has a commit")
}
