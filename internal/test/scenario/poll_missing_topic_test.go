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

func TestPollNamesTheMissingTopicAtItsDeadline(t *testing.T) {
	const missing = `; topic "ordres" does not exist; create it with Client.CreateTopic`
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Start(t, 1).Client()
		require.NoError(t, client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "orders"}))
		for _, tt := range []struct {
			cfg   samsa.ConsumerConfig
			cause string
		}{
			{samsa.ConsumerConfig{Group: "a", Topics: []string{"orders", "ordres"}}, missing},
			{samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: "ordres"}}}, missing},
			{samsa.ConsumerConfig{Group: "b", Topics: []string{"ordres*"}}, `; pattern "ordres*" matches no topic; correct it, or create one`},
			{samsa.ConsumerConfig{Group: "c", Topics: []string{"orders", "ord*"}}, ""},
		} {
			consumer, err := client.NewConsumer(tt.cfg)
			require.NoError(t, err)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			_, err = consumer.Poll(ctx, 1)
			cancel()
			require.EqualError(t, err, "samsa: context deadline exceeded"+tt.cause)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			require.NotErrorIs(t, err, samsa.ErrUnknownTopic, "a loop that stops at that error must keep waiting")
			require.NoError(t, consumer.Close())
		}
	})
}
