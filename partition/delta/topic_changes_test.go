package delta

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestTopicChangesAreIncompleteAfterDeletionOrReset(t *testing.T) {
	table := partition.NewTable()
	l := &ChangeLog{entries: []entry{
		{offset: 2},
		{offset: 3, topics: []topicChange{{id: partition.UUID{1}, deletedName: "rides"}}},
		{offset: 5, topics: []topicChange{{id: partition.UUID{2}, created: true}}},
		{offset: 6, partitions: []partition.ID{{Topic: partition.UUID{3}}}},
	}}
	for after, complete := range map[log.Offset]bool{1: false, 2: false, 3: true, 4: false, 5: true, 6: true} {
		require.Equal(t, complete, l.TopicChanges(table, after).Complete, after)
	}
	require.Len(t, l.TopicChanges(table, 3).Names, 1)
	require.Empty(t, l.TopicChanges(table, 5).Names, "an election changes no topic")
}
