package scenario

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

// A member commits metadata with its offset. The next member to be assigned the partition can read
// it.
func TestCommitMetadataIsVisibleToNextMember(t *testing.T) {
	ctx := t.Context()
	broker, err := samsa.Open(ctx, samsa.Config{})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	client := broker.Client()
	require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "orders"}))
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for range 5 {
		_, err := producer.Send(ctx, samsa.Record{Topic: "orders"})
		require.NoError(t, err)
	}

	orders := samsa.TopicPartition{Topic: "orders"}
	read := func(want samsa.Position) samsa.Record {
		var consumer *samsa.Consumer
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "mail", Topics: []string{"orders"}, Manual: true,
			OnAssigned: func(ps []samsa.TopicPartition) {
				got, err := consumer.Committed(ctx, ps...)
				require.NoError(t, err)
				require.Equal(t, []samsa.Position{want}, got)
			},
		})
		require.NoError(t, err)
		defer func() { require.NoError(t, consumer.Close()) }()
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.NoError(t, consumer.CommitAt(ctx, samsa.Position{TopicPartition: orders, Offset: 3, Epoch: recs[0].Epoch, Metadata: "note"}))
		require.ErrorIs(t, consumer.CommitAt(ctx, samsa.Position{TopicPartition: samsa.TopicPartition{Topic: "cars"}}), samsa.ErrNotAssigned)
		return recs[0]
	}
	first := read(samsa.Position{TopicPartition: orders, Offset: -1, Epoch: -1})
	require.EqualValues(t, 0, first.Offset)
	require.EqualValues(t, 3, read(samsa.Position{TopicPartition: orders, Offset: 3, Epoch: first.Epoch, Metadata: "note"}).Offset)

	info, err := client.Group("mail").Info(ctx)
	require.NoError(t, err)
	require.EqualValues(t, 2, info.Partitions[0].Lag)
}
