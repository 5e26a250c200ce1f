package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func (f *fixture) consumeLatest(group, entry string) (values []string) {
	consumer, err := f.client.NewConsumer(samsa.ConsumerConfig{Group: group, Topics: []string{entry}, Start: samsa.StartLatest})
	require.NoError(f, err)
	ctx, cancel := context.WithTimeout(f.ctx, 5*time.Second)
	defer cancel()
	for rec, err := range consumer.Records(ctx) {
		require.NoError(f, err)
		values = append(values, string(rec.Value))
	}
	require.NoError(f, consumer.Close())
	return values
}

func TestStartLatestGroupsReadTheSameRecordsAfterRestores(t *testing.T) {
	for restores := range 3 {
		run(t, func(f *fixture) {
			add := func(topic string) {
				f.create(samsa.TopicConfig{Name: topic})
				f.send(topic, 0, topic)
			}
			add("z")
			add("y")
			f.consumeLatest("first", "z")
			add("x")
			f.once()
			f.consumeLatest("second", "z")
			add("w")
			f.once()
			for range restores {
				f = f.newCluster(1)
				restored := f.recover().Point
				require.NoError(f, f.cluster.Kill(1))
				require.NoError(f, f.cluster.Restart(f.ctx, 1))
				require.Equal(f, restored.Number+1, f.once().Number, "the adoption has the new order")
			}
			add("v")
			require.Len(f, f.positions("first"), 1)
			require.ElementsMatch(f, []string{"x", "w", "v"}, f.consumeLatest("first", "*"))
			require.ElementsMatch(f, []string{"w", "v"}, f.consumeLatest("second", "*"))
		})
	}
}
