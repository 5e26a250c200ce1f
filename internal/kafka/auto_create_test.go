package kafka

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestRecentTopicsForgetsDeletedNames(t *testing.T) {
	var recent recentTopics
	created := time.Unix(1, 0)
	recent.update([]partition.Topic{{Config: partition.TopicConfig{Name: "orders"}}}, created)
	deleted := created.Add(time.Hour)
	require.True(t, recent.contains("orders", deleted), "before the update")
	require.False(t, recent.contains("mail", deleted))

	recent.update(nil, deleted)
	recent.update(nil, deleted.Add(recentDeletion/2))
	require.True(t, recent.contains("orders", deleted.Add(recentDeletion-1)))
	require.False(t, recent.contains("orders", deleted.Add(recentDeletion)))
	recent.update(nil, deleted.Add(recentDeletion))
	require.Empty(t, recent.deletedAt)
}
