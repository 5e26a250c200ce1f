package group

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// markedTopics is metadata whose topics are those in marks.
type markedTopics struct {
	memTopics
	marks map[partition.UUID]string
}

func (m markedTopics) RestoreMark(topic partition.UUID) (string, bool) {
	mark, ok := m.marks[topic]
	return mark, ok
}

func TestServiceAcceptsOnlyRestoredCommitsWhileTopicIsMarked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		id, meta := singleTopicMetadata["rides"].Partition(0), markedTopics{singleTopicMetadata, map[partition.UUID]string{}}
		s := NewService(ServiceConfig{}, &memStore{}, meta)
		go func() { _ = s.Run(ctx) }()
		synctest.Wait()
		commit := func(offset log.Offset) offsets.CommitRequest {
			return offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{{ID: id, Offset: offset}}}
		}
		restore := func(mark string, offset log.Offset) partition.Code {
			return s.CommitRestored(ctx, offsets.RestoreRequest{Mark: mark, CommitRequest: commit(offset)}).Code
		}
		fetch := offsets.FetchRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: []partition.ID{id}}
		require.Equal(t, partition.UnknownTopic, restore("m", 1), "the metadata is behind")

		meta.marks[id.Topic] = "m"
		require.Equal(t, partition.OK, restore("m", 2))
		require.Equal(t, partition.NotRestoring, restore("other", 3))
		require.Equal(t, partition.CoordinatorLoading, s.Commit(ctx, commit(4)).Code)
		require.Equal(t, partition.CoordinatorLoading, s.Fetch(ctx, fetch).Code)
		require.Empty(t, s.lookupTopics([]string{"rides"}, nil))

		meta.marks[id.Topic] = ""
		require.Equal(t, partition.NotRestoring, restore("m", 5))
		require.Equal(t, partition.Malformed, restore("", 6))
		require.EqualValues(t, 2, s.Fetch(ctx, fetch).Partitions[0].Commit.Offset)
		require.Len(t, s.lookupTopics([]string{"rides"}, nil), 1)
	})
}
