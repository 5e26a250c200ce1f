package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A broker serves all of its partitions even if it has more of them than its OpenFiles limit.
func TestBrokerRespectsOpenFilesLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		const partitions, limit = 60, 20
		disk := logtest.NewDisk(log.NewMemFS())
		broker, err := samsa.Open(ctx, samsa.Config{FS: disk, OpenFiles: limit})
		require.NoError(t, err)
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: partitions}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		for range 3 {
			for p := range samsa.PartitionID(partitions) {
				_, err := producer.Send(ctx, samsa.Record{Topic: "rides", Partition: p})
				require.NoError(t, err)
			}
			require.LessOrEqual(t, len(disk.Handles()), limit+5, "including the metadata log's files")
		}
		for _, p := range client.Topic("rides").Partitions() {
			n := 0
			for _, err := range p.Records(ctx, 0) {
				require.NoError(t, err)
				if n++; n == 3 {
					break
				}
			}
		}
		require.NoError(t, broker.Close())
		require.Empty(t, disk.Handles())
	})
}
