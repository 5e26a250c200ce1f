package blackbox

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service"
	"github.com/samsalog/samsa/service/handle"
)

func TestSupportingTopicsKeepTheirStoredSettings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const partitions, handlerBatch, largestBatch = 3, 32 << 20, 64 << 20
		c := samsatest.SetupConfig(t, samsatest.Config{Brokers: 3, Topics: []samsa.TopicConfig{
			{Name: "orders", Partitions: partitions, MinISR: 1, KeyHash: samsa.Murmur2}, {Name: "refunds", MinISR: 1},
		}})
		f := &fixture{T: t, cluster: c, client: c.Client(), config: handle.Config{
			Group: "mail", Topics: []string{"orders"}, Backoff: func(int) time.Duration { return time.Hour }, Logger: slog.New(slog.DiscardHandler),
		}}
		f.useSupportingTopics()

		for _, tt := range []struct {
			signed   bool
			settings samsa.TopicConfig
		}{
			{true, samsa.TopicConfig{Name: "mail.dead", Compact: true, MaxBatchBytes: handlerBatch}},
			{true, samsa.TopicConfig{Name: "mail.again", MaxBatchBytes: handlerBatch, Retention: -1, RetentionBytes: -1}},
			{true, samsa.TopicConfig{Name: topics.ForwardTopic("mail", "orders"), MaxBatchBytes: handlerBatch, Retention: -1, RetentionBytes: -1}},
			{true, samsa.TopicConfig{Name: topics.WaitTopic("mail", "orders"), Partitions: partitions, Compact: true, MaxBatchBytes: handlerBatch, TombstoneRetention: time.Hour}},
			{true, samsa.TopicConfig{Name: topics.ControlTopic("mail"), Retention: time.Hour}},
			{true, samsa.TopicConfig{Name: topics.JobCommandTopic("orders"), MaxBatchBytes: largestBatch, Retention: -1, RetentionBytes: -1}},
			{true, samsa.TopicConfig{Name: topics.JobTableTopic("orders"), Compact: true, MaxBatchBytes: largestBatch, MinCompactionLag: 90 * time.Second}},
			{true, samsa.TopicConfig{Name: topics.ForwardTopic("count", "orders"), Partitions: partitions, MaxBatchBytes: handlerBatch, Retention: -1, RetentionBytes: -1}},
			{false, samsa.TopicConfig{Name: topics.StateOwnerTopic("totals"), Retention: -1, RetentionBytes: -1}},
			{false, samsa.TopicConfig{Name: "totals", Partitions: partitions, Compact: true}},
		} {
			// A second topic shows how the cluster stores the expected settings.
			name, want := tt.settings.Name, tt.settings
			if tt.signed {
				want = topics.Sign(want)
			}
			want.Name, want.MinISR = "like-"+name, 1
			want.KeyHash = samsa.Murmur2
			require.NoError(t, f.client.CreateTopic(t.Context(), want))
			want = f.storedSettings(want.Name)
			want.Name = name
			require.Equal(t, want, f.storedSettings(name))
		}
	})
}

func (f *fixture) storedSettings(topic string) samsa.TopicConfig {
	info, err := f.client.Topic(topic).Info(f.Context())
	require.NoError(f, err)
	return info.Config
}

// useSupportingTopics makes the group "mail", the scheduler of "orders" and the state "totals" create all their topics.
func (f *fixture) useSupportingTopics() {
	stop := f.start()
	f.send("a fail", "b dead")
	settle()
	require.True(f, f.cancel(f.job("fail").Ref))
	stop()

	f.config.Topics = []string{"refunds"} // so the handler forwards the dead letter
	stop = f.start()
	for letter, err := range handle.Letters(f.Context(), f.client, "mail") {
		require.NoError(f, errors.Join(err, handle.SendBack(f.Context(), f.client, "mail", letter)))
	}
	settle()
	stop()

	f.scheduler()("job", time.Hour)

	app, err := service.Open(f.Context(), service.Config{Client: f.client, Logger: f.config.Logger})
	require.NoError(f, err)
	service.HandleState(app, "count", service.JSON[int]("orders", nil), service.JSONState[int]("totals"), func(context.Context, int, *int) error { return nil })
	stop = f.cluster.Go(f, app.Run)
	settle()
	stop()
}
