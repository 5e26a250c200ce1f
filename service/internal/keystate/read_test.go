package keystate

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestFetchFindsARecordInsideABatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.SetupConfig(t, samsatest.Config{Brokers: 1, Topics: []samsa.TopicConfig{{Name: "orders"}}}).Client()
		b, err := Bind(ctx, client, Names{Group: "mail", Input: "orders", State: "totals"})
		require.NoError(t, err)
		producer, err := client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.SendAll(ctx, []samsa.Record{
			{Topic: "totals", Key: []byte("a"), Value: []byte("1")},
			{Topic: "totals", Key: []byte("b"), Value: []byte("2")},
		})
		require.NoError(t, err)

		rec, err := b.fetch(ctx, 0, "b", 1)
		require.NoError(t, err)
		require.Equal(t, "2", string(rec.Value))
		_, err = b.fetch(ctx, 0, "a", 1)
		require.ErrorIs(t, err, ErrStale)
	})
}
