package scenario

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A commit is stored as one batch, even if that exceeds the offsets topic's MaxBatchBytes.
func TestLargeCommitSurvivesCoordinatorFailover(t *testing.T) {
	withCluster(t, 3, func(ctx context.Context, t *testing.T, c *samsatest.Cluster) {
		require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 1}))
		router := unexported.Router(c.Client())
		topic, _ := router.View.Topic("t")
		offsetsTopic, err := router.OffsetsTopic(ctx)
		require.NoError(t, err)
		commit := offsets.PartitionCommit{ID: partition.ID{Topic: topic.ID}, Offset: 7, Metadata: strings.Repeat("x", offsets.MaxMetadata)}
		commits := slices.Repeat([]offsets.PartitionCommit{commit}, offsetsTopic.Config.MaxBatchBytes/offsets.MaxMetadata+1)
		coordinator, err := c.Leader(ctx, offsetsTopic.Config.Name, group.PartitionOf("g", len(offsetsTopic.Partitions)))
		require.NoError(t, err)
		waitUntil(ctx, t, "the commit", func() bool {
			resp, err := router.Commit(ctx, offsets.CommitRequest{Group: "g", MemberEpoch: offsets.NoMember, Partitions: commits})
			return err == nil && resp.Code == partition.OK
		})

		require.NoError(t, c.Kill(coordinator))
		info, err := router.Groups().Describe(ctx, "g")
		require.NoError(t, err)
		require.Len(t, info.Commits, 1)
		require.Equal(t, commit.Offset, info.Commits[0].Commit.Offset)
	})
}
