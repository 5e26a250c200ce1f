package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

// Two consumers without a group each read all partitions of a topic, including one that is added
// later.
func TestConsumersWithoutAGroupReadAllPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		client := samsatest.Start(t, 3).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "old", Partitions: 2}))
		sendToEachPartition(t, ctx, client, "old", 2)
		var readers []*samsa.Consumer
		for range 2 {
			reader, err := client.NewConsumer(samsa.ConsumerConfig{Topics: []string{"old"}, AllPartitions: true})
			require.NoError(t, err)
			readers = append(readers, reader)
		}
		read := func(reader *samsa.Consumer, n int) (from []samsa.PartitionID) {
			for len(from) < n {
				recs, err := reader.Poll(ctx, 1)
				require.NoError(t, err)
				from = append(from, recs[0].Partition)
			}
			return from
		}
		for _, reader := range readers {
			require.ElementsMatch(t, []samsa.PartitionID{0, 1}, read(reader, 2))
		}
		require.NoError(t, client.AddPartitions(ctx, "old", 3))
		sendToEachPartition(t, ctx, client, "old", 3)
		for _, reader := range readers {
			require.ElementsMatch(t, []samsa.PartitionID{0, 1, 2}, read(reader, 3))
			require.ErrorIs(t, reader.Commit(ctx), samsa.ErrUnsupported)
			require.NoError(t, reader.Close())
		}
	})
}
