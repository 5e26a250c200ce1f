package bench

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// BenchmarkHandlerPositions measures the poll with which a broker learns the records that handlers still need, before
// the default retention deletes any. Every group has a commit in every partition of one topic.
//
//	go test ./internal/test/bench -run - -bench HandlerPositions
//
// On two cores, a poll of 10 groups on 10 partitions takes 0.5 ms, and one of 100 groups on 1,000 partitions 140 ms.
func BenchmarkHandlerPositions(b *testing.B) {
	for _, size := range []struct{ partitions, groups int }{{10, 10}, {1000, 10}, {1000, 100}} {
		b.Run(fmt.Sprintf("partitions=%d/groups=%d", size.partitions, size.groups), func(b *testing.B) {
			broker, err := samsa.Open(b.Context(), samsa.Config{InMemory: true, Logger: slog.New(slog.DiscardHandler)})
			require.NoError(b, err)
			defer broker.Close()
			client := broker.Client()
			require.NoError(b, client.CreateTopic(b.Context(), samsa.TopicConfig{Name: "orders", Partitions: size.partitions}))
			for i := range size.groups {
				createStoppedHandlers(b, client, fmt.Sprint("group", i))
			}
			groups := unexported.Router(client).Groups()
			for b.Loop() {
				slowest, err := groups.SlowestPositions(b.Context(), func(partition.ID) (log.Offset, bool) { return 0, true })
				require.NoError(b, err)
				require.Len(b, slowest.Unhandled, size.partitions)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N*size.partitions*size.groups), "ns/commit")
		})
	}
}

func createStoppedHandlers(b *testing.B, client *samsa.Client, group string) {
	ctx := b.Context()
	require.NoError(b, client.CreateTopic(ctx, topics.DeadLetters.Settings(topics.DeadLetterTopic(group))))
	require.NoError(b, client.CreateTopic(ctx, topics.Requeue.Settings(topics.RequeueTopic(group))))
	require.NoError(b, client.Group(group).Reset(ctx, samsa.StartEarliest, "orders"))
}
