package remote

import (
	"fmt"
	"testing"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
)

// TestCopyPreservesRecordsAndGroupPositions copies a topic from Samsa to Kafka. The first records
// of one source partition have been deleted, so its offsets change. The group must still resume at
// the same record.
func TestCopyPreservesRecordsAndGroupPositions(t *testing.T) {
	ctx := testContext(t)
	source := samsatest.Start(t, 1).Client()
	_, addrs := startFakeKafka(t, kfake.NumBrokers(1))
	target := dial(ctx, t, addrs)

	require.NoError(t, source.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 2, KeyHash: samsa.Murmur2}))
	producer, err := source.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
	require.NoError(t, err)
	first := time.Now().Add(-time.Hour).Truncate(time.Millisecond)
	for i := range 100 {
		_, err := producer.Send(ctx, samsa.Record{
			Topic: "rides", Partition: samsa.PartitionID(i % 2), Key: fmt.Append(nil, i), Value: fmt.Append(nil, "ride ", i),
			Headers: []samsa.Header{{Key: "n", Value: []byte{byte(i)}}}, Time: first.Add(time.Duration(i) * time.Second),
		})
		require.NoError(t, err)
	}
	_, err = source.Topic("rides").Partition(0).DeleteBefore(ctx, 10)
	require.NoError(t, err)
	at := func(n samsa.PartitionID, offset samsa.Offset) samsa.Position {
		return samsa.Position{Topic: "rides", Partition: n, Offset: offset, Epoch: -1}
	}
	require.NoError(t, source.Group("pay").Commit(ctx, at(0, 30), at(1, 50)))

	require.ErrorIs(t, Copy(ctx, source, target, "rides"), samsa.ErrUnknownTopic)
	require.NoError(t, target.CreateTopic(ctx, samsa.TopicConfig{Name: "rides", Partitions: 2}))
	require.ErrorIs(t, Copy(ctx, source, target, "rides", "other"), samsa.ErrUnknownGroup)
	require.NoError(t, Copy(ctx, source, target, "rides", "pay"))
	require.ErrorContains(t, Copy(ctx, source, target, "rides"), "has records in the other cluster")

	for n, start := range map[samsa.PartitionID]int{0: 20, 1: 1} {
		i := start
		for rec, err := range target.Topic("rides").Partition(n).Range(ctx, 0, -1) {
			require.NoError(t, err)
			require.Equal(t, fmt.Sprint("ride ", i), string(rec.Value))
			require.Equal(t, fmt.Sprint(i), string(rec.Key))
			require.Equal(t, []samsa.Header{{Key: "n", Value: []byte{byte(i)}}}, rec.Headers)
			require.True(t, first.Add(time.Duration(i)*time.Second).Equal(rec.Time))
			i += 2
		}
		require.Equal(t, 100+int(n), i)
	}
	info, err := target.Group("pay").Info(ctx)
	require.NoError(t, err)
	require.Len(t, info.Partitions, 2)
	for _, p := range info.Partitions {
		require.Equal(t, map[samsa.PartitionID]samsa.Offset{0: 20, 1: 50}[p.Partition], p.Committed)
	}
}
