package groups

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestStoppedGroupHasLagInNewTopicsThatItNames(t *testing.T) {
	for name, instance := range map[string]string{"left": "", "away": "host-a"} {
		t.Run(name, func(t *testing.T) {
			withLagFixture(t, func(f *lagFixture) {
				f.create("orders", 1)
				f.create("rides", 1)
				f.consume(samsa.StartLatest, "rides")()
				cfg := samsa.ConsumerConfig{Group: "mail", Topics: []string{"orders", "rides", "news"}, InstanceID: instance}
				consume := func() map[string]int {
					consumer, err := f.client.NewConsumer(cfg)
					require.NoError(f, err)
					read := map[string]int{"rides": 0}
					f.background(func(ctx context.Context) {
						defer func() { _ = consumer.Close() }()
						for rec := range consumer.Records(ctx) {
							read[rec.Topic]++
						}
					})()
					return read
				}
				consume()

				require.NoError(f, f.client.DeleteTopic(f.Context(), "orders"))
				for _, topic := range []string{"orders", "news", "other"} {
					f.create(topic, 2)
					f.fill(topic)
				}
				want := map[string]int{"orders": 2, "news": 2, "rides": 0}
				f.requireLag(want)
				require.NoError(f, f.cluster.Kill(1))
				require.NoError(f, f.cluster.Restart(f.Context(), 1))
				time.Sleep(2 * time.Minute)
				f.requireLag(want)
				require.Equal(f, want, consume())
			})
		})
	}
}

func TestStoppedGroupHasNoLagInNamedTopicWhoseOffsetsWereDeleted(t *testing.T) {
	withLagFixture(t, func(f *lagFixture) {
		f.create("rides", 1)
		stopNew := f.consume(samsa.StartEarliest, "rides")
		f.create("orders", 1)
		f.consume(samsa.StartEarliest, "orders", "rides")()
		time.Sleep(time.Second)
		stopNew()
		f.fill("orders")
		f.requireLag(map[string]int{"orders": 1, "rides": 0})
		require.NoError(f, f.group.Commit(f.Context(), deletion("orders")))
		f.requireLag(map[string]int{"rides": 0})
	})
}
