package cluster

import (
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// A topic may be deleted before its creator has seen it in the metadata. The creator must not wait
// forever.
func TestAwaitLeadersFailsForDeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
		r := New(v, nil, v.logger)
		defer r.Close()
		id := partition.UUID{1}
		waited := make(chan error, 1)
		go func() { waited <- r.TopicAdmin().awaitLeaders(t.Context(), id, 5) }()
		_, err := v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 4}, nil) // older than the topic's creation
		require.NoError(t, err)
		synctest.Wait()
		require.Empty(t, waited)
		_, err = v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 6}, nil)
		require.NoError(t, err)
		require.ErrorIs(t, <-waited, partition.TopicDeleted)
	})
}

func TestRequestToLeaderFailsForDeletedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newRemoteMetadataView([]string{"a"}, nil, slog.New(slog.DiscardHandler))
		r := New(v, nil, v.logger)
		defer r.Close()
		topic := partition.Topic{
			ID: partition.UUID{1}, Config: partition.TopicConfig{Name: "rides", Partitions: 1},
			Partitions: []*partition.State{{Replicas: []partition.BrokerID{1}}},
		}
		_, err := v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 4, Topics: []partition.Topic{topic}}, nil)
		require.NoError(t, err)
		waited := make(chan error, 1)
		go func() {
			waited <- r.AskLeader(t.Context(), "rides", 0, func(partition.ID, partition.BrokerID) (partition.Code, error) { return partition.OK, nil })
		}()
		synctest.Wait()
		require.Empty(t, waited, "the partition has no leader yet")
		_, err = v.applyMetadata(partition.Image{Cluster: partition.UUID{9}, Offset: 6}, nil)
		require.NoError(t, err)
		require.ErrorIs(t, <-waited, partition.UnknownTopic)
	})
}
