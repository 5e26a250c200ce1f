package health

import (
	"testing"
	"testing/synctest"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestChangeDuringACheckIsNoCommitBeyondEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, client := t.Context(), samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		c := collector{snapshot: &snapshot{}, client: client, router: unexported.Router(client), timeout: defaultTimeout}
		c.collectBrokers(ctx)
		c.collectTopics(ctx)
		require.NoError(t, client.Group("g").Commit(ctx, samsa.Position{Topic: "t", Offset: 1}))
		p := samsa.GroupPartition{Topic: "t", Committed: 1}
		require.True(t, c.confirmBeyondEnd(ctx, "g", p))

		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.Send(ctx, samsa.Record{Topic: "t"})
		require.NoError(t, err)
		require.False(t, c.confirmBeyondEnd(ctx, "g", p), "the partition has grown")

		require.NoError(t, client.DeleteTopic(ctx, "t"))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
		_, err = client.Topic("t").Partition(0).Info(ctx) // waits for the leader
		require.NoError(t, err)
		require.False(t, c.confirmBeyondEnd(ctx, "g", p), "the commit was for the deleted topic")
	})
}
