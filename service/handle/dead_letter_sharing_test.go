package handle_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestDeadLettersOfDifferentPartitionsShareACommit(t *testing.T) {
	withBrokers(t, 1, func(f *fixture) {
		const partitions, fsync = 12, 10 * time.Millisecond
		f.createTopics(samsa.TopicConfig{Name: "orders", Partitions: partitions})
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		defer producer.Close()
		for p := range samsa.PartitionID(partitions) {
			_, err := producer.Send(f.Context(), samsa.Record{Topic: "orders", Partition: p, Value: []byte("a")})
			require.NoError(t, err)
		}
		release := make(chan struct{})
		f.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			<-release
			return rejectingHandler(ctx, rec)
		})
		time.Sleep(2500 * time.Millisecond)

		f.cluster.Disk(1).Delay(fsync)
		close(release)
		time.Sleep(partitions*fsync - 1) // separate commits alone would take longer
		f.requireLogged(partitions, "record became a dead letter")
	})
}
