package remote

import (
	"context"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func testTableFollowsTopic(ctx context.Context, t *testing.T, _ []string, client *samsa.Client) {
	prices := samsa.JSON[int]("table")
	cfg := samsa.TopicConfig{Name: prices.Name, Compact: true, CompactAndDelete: true} // Kafka needs the latter for DeleteBefore
	var producer *samsa.Producer
	create := func() {
		require.NoError(t, client.CreateTopic(ctx, cfg))
		var err error
		producer, err = client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
	}
	put := func(key string, price int) samsa.Record {
		rec, err := prices.Send(ctx, producer, []byte(key), price)
		require.NoError(t, err)
		return rec
	}
	create()
	put("tea", 1)
	milk := put("milk", 2)
	table, err := prices.OpenTable(ctx, client)
	require.NoError(t, err)
	defer table.Close()
	requireContent := func(want map[string]int) {
		t.Helper()
		got := make(map[string]int)
		for e, err := range table.All() {
			require.NoError(t, err)
			got[e.Key] = e.Value
		}
		require.Equal(t, want, got)
	}
	requireContent(map[string]int{"tea": 1, "milk": 2})

	put("jam", 3)
	tombstone, err := producer.Send(ctx, samsa.Record{Topic: prices.Name, Key: milk.Key})
	require.NoError(t, err)
	require.NoError(t, table.Wait(ctx, tombstone))
	requireContent(map[string]int{"tea": 1, "jam": 3})

	_, err = client.Topic(prices.Name).Partition(0).DeleteBefore(ctx, milk.Offset)
	require.NoError(t, err)
	require.NoError(t, table.Sync(ctx))
	requireContent(map[string]int{"jam": 3})

	require.NoError(t, client.DeleteTopic(ctx, prices.Name))
	create()
	require.NoError(t, table.Wait(ctx, put("salt", 4)))
	requireContent(map[string]int{"salt": 4})
}
