package remote

import (
	"context"
	"testing"

	"github.com/samsalog/samsa"
	"github.com/stretchr/testify/require"
)

func TestStartLatestBeginsAtNewConsumer(t *testing.T) {
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"alone":   {AllPartitions: true, Topics: []string{"replies"}},
		"group":   {Group: "caller", Topics: []string{"replies"}},
		"pattern": {Group: "caller", Topics: []string{"repl*"}},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 1, func(ctx context.Context, t *testing.T, kafka *virtualKafka) {
				client := kafka.dial()
				require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "replies"}))
				sendValues(ctx, t, client, "replies", "old")
				cfg.Start = samsa.StartLatest
				consumer, err := client.NewConsumer(cfg)
				require.NoError(t, err)
				sendValues(ctx, t, client, "replies", "new")
				require.Equal(t, []string{"new"}, drainValues(ctx, t, consumer))
			})
		})
	}
}
