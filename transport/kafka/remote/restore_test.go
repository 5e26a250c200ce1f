package remote

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestRestoreIntoKafkaIsUnsupported(t *testing.T) {
	inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
		client := kafka.dial()
		router := unexported.Router(client)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "a"}))
		id, err := router.ResolvePartition(ctx, "a", 0)
		require.NoError(t, err)
		for _, err := range []error{
			errorOf(router.Backups().RestoreTopic(ctx, partition.RestoreTopicRequest{Config: samsa.TopicConfig{Name: "b"}, Mark: "m"})),
			errorOf(router.Backups().Load(ctx, partition.LoadRequest{ID: id, End: 9}, nil)),
			router.Backups().RestoreGroup(ctx, "g", "m", 0, []offsets.PartitionCommit{{ID: id}}),
			router.Backups().FinishRestore(ctx, "m"),
		} {
			require.ErrorIs(t, err, samsa.ErrUnsupported)
		}
		ids, err := router.Backups().ClusterIDs(ctx)
		require.NoError(t, err)
		require.Equal(t, []partition.UUID{router.View.Cluster()}, ids)
		require.NotZero(t, ids[0])
	})
}
