package groups

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/partition/topics"
)

func TestLagOfStoppedGroupIsWhatItWillRead(t *testing.T) {
	for name, tt := range map[string]struct {
		start func() samsa.Start
		want  map[string]int
	}{
		"earliest": {func() samsa.Start { return samsa.StartEarliest }, map[string]int{"orders": 6, "tenant-1": 0, "tenant-2": 4}},
		"latest":   {func() samsa.Start { return samsa.StartLatest }, map[string]int{"orders": 6, "tenant-1": 0, "tenant-2": 4}},
		"time":     {func() samsa.Start { return samsa.StartAt(time.Now().Add(time.Minute)) }, map[string]int{"orders": 4, "tenant-1": 0, "tenant-2": 2}},
	} {
		t.Run(name, func(t *testing.T) {
			withLagFixture(t, func(f *lagFixture) {
				f.create("orders", 1)
				f.create("tenant-1", 1)
				start := tt.start()
				f.consume(start, "orders", "tenant-**")()

				require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
				for _, topic := range []string{"tenant-2", "other", topics.WaitTopic("tenant-mail", "orders")} {
					f.create(topic, 2)
					f.fill(topic)
				}
				f.fill("orders")
				time.Sleep(time.Minute)
				f.fill("orders")
				f.fill("tenant-2")
				require.NoError(f, f.cluster.Kill(1))
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
				time.Sleep(10 * time.Second)
				f.requireLag(tt.want)

				consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders", "tenant-**"}, Start: start})
				require.NoError(f, err)
				read := map[string]int{"tenant-1": 0}
				f.background(func(ctx context.Context) {
					defer func() { _ = consumer.Close() }()
					for rec := range consumer.Records(ctx) {
						read[rec.Topic]++
					}
				})()
				require.Equal(f, tt.want, read)
			})
		})
	}
}

func TestSelfAssignedConsumerHasNoLagInOtherPartitions(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("orders", 2)
		require.NoError(f, f.group.Commit(f.Context(), samsa.Position{Topic: "orders"}))
		require.NoError(f, f.client.AddPartitions(f.Context(), "orders", 3))
		f.fill("orders")
		f.requireLag(map[string]int{"orders": 1})

		f.consume(samsa.StartEarliest, "orders")()
		f.create("rides", 2)
		require.NoError(f, f.group.Commit(f.Context(), samsa.Position{Topic: "rides"}))
		f.fill("rides")
		f.requireLag(map[string]int{"orders": 0, "rides": 1})
	})
}

func TestRetiredGroupHasNoLagInNewPartitions(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("tenant-1", 1)
		f.consume(samsa.StartEarliest, "tenant-*")()
		retired := samsa.Position{Topic: "tenant-1", Metadata: deploy.Retire("")}
		require.NoError(f, f.group.Commit(f.Context(), retired))
		require.NoError(f, f.client.AddPartitions(f.Context(), "tenant-1", 2))
		f.create("tenant-2", 1)
		info, err := f.group.Info(f.Context())
		require.NoError(f, err)
		require.Len(f, info.Partitions, 1)
	})
}
