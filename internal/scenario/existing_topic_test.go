package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// A new version of a program creates its existing topic with a different configuration. The error
// lists every difference and names the calls that resolve them.
func TestCreateTopicListsConfigDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders", Partitions: 6}))

		wanted := samsa.TopicConfig{Name: "orders", Partitions: 12, Retention: time.Hour, SegmentBytes: 1 << 20}
		err := client.CreateTopic(ctx, wanted)
		require.ErrorIs(t, err, samsa.ErrTopicExists)
		for _, part := range []string{
			`"orders"`, "Partitions is 6, not 12", "Client.AddPartitions", "Retention is 168h0m0s, not 1h0m0s",
			"Client.AlterTopic", "SegmentBytes is 67108864, not 1048576 (it cannot be changed)",
		} {
			require.ErrorContains(t, err, part)
		}

		require.NoError(t, client.AddPartitions(ctx, "orders", 12))
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "orders", Retention: time.Hour}))
		wanted.SegmentBytes = 0
		require.NoError(t, client.CreateTopic(ctx, wanted))
	})
}
