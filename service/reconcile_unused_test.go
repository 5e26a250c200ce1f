package service

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
)

// A valueLog collects the values of a handler.
type valueLog[T any] struct {
	mu     sync.Mutex
	values []T
}

func (l *valueLog[T]) add(_ context.Context, v T) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.values = append(l.values, v)
	return nil
}

func (l *valueLog[T]) all() []T {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]T(nil), l.values...)
}

// startService runs an App with its own client until the test ends, and requires a clean stop.
func startService(t *testing.T, c *samsatest.Cluster, register func(*App)) *appFixture {
	client, err := c.Dial(t.Context())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	f := openFixture(t, Config{Client: client})
	register(f.App)
	stop := f.goRun()
	t.Cleanup(func() { require.NoError(t, stop()) })
	return f
}

func countRecord(_ context.Context, _ string, n *int) error { *n++; return nil }

func TestUnusedTopicTakesOnlySettingsThatReplaceADefault(t *testing.T) {
	type cfg = samsa.TopicConfig
	const hour = time.Hour
	for _, c := range []struct {
		stored, declared cfg
		want             bool
	}{
		{cfg{Partitions: 6}, cfg{Partitions: 7}, true},
		{cfg{Partitions: 6}, cfg{Partitions: 5}, false},
		{cfg{Partitions: 6, KeyHistory: true}, cfg{Partitions: 7}, false},
		{cfg{Compact: true}, cfg{CompactAndDelete: true}, false},
		{cfg{}, cfg{LogAppendTime: true}, true},
		{cfg{}, cfg{Retention: hour}, true},
		{cfg{Retention: -1}, cfg{Retention: hour}, false},
		{cfg{}, cfg{RetentionBytes: 1}, true},
		{cfg{}.WithDefaults(3, true), cfg{RetentionBytes: 1}, true},
		{cfg{RetentionBytes: 256 << 20}, cfg{RetentionBytes: 1}, false},
		{cfg{RetentionBytes: -1}, cfg{RetentionBytes: 1}, false},
		{cfg{Retention: 7 * 24 * hour}, cfg{Retention: hour}, false},
		{cfg{TombstoneRetention: 24 * hour}, cfg{TombstoneRetention: hour}, false},
		{cfg{RetentionBytes: 2}, cfg{RetentionBytes: 1}, false},
		{cfg{}, cfg{TombstoneRetention: hour}, true},
		{cfg{TombstoneRetention: 2 * hour}, cfg{TombstoneRetention: hour}, false},
		{cfg{}, cfg{MaxTimestampAge: hour}, true},
		{cfg{MaxTimestampAge: 2 * hour}, cfg{MaxTimestampAge: hour}, false},
		{cfg{}, cfg{MaxTimestampAhead: time.Minute}, true},
		{cfg{MaxTimestampAhead: -1}, cfg{MaxTimestampAhead: time.Minute}, false},
		{cfg{}, cfg{MinISR: 1}, false},
		{cfg{}, cfg{KeyHash: samsa.XXHash64}, false},
	} {
		stored := c.stored.WithDefaults(3, false)
		changes := topics.PlanChanges(stored, c.declared)
		require.Len(t, changes, 1, "%+v", c)
		change, isCount := changes[0], c.declared.Partitions != 0
		require.Equal(t, c.want, isSafeWhileUnused(change, stored, topics.Application, false), "%+v", c)
		require.Equal(t, c.want && !isCount, isSafeWhileUnused(change, stored, topics.Cron, false), "%+v", c)
		require.False(t, isSafeWhileUnused(change, stored, topics.Requeue, false), "%+v", c)
		require.Equal(t, c.want && isCount, isSafeWhileUnused(change, cfg{Partitions: stored.Partitions, KeyHistory: stored.KeyHistory}, topics.Application, false), "hidden settings: %+v", c)
	}
}

func TestThreeDeclarationsGiveOneTopicInAnyOrder(t *testing.T) {
	declarations := []samsa.TopicConfig{{}, {CompactAndDelete: true, Compact: true, Retention: time.Hour}, {Partitions: 8, Retention: 2 * time.Hour, LogAppendTime: true}}
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t).Client()
		for _, order := range [][]int{{0, 1, 2}, {0, 2, 1}, {1, 0, 2}, {1, 2, 0}, {2, 0, 1}, {2, 1, 0}} {
			topic := JSON[string](fmt.Sprint("order", order[0], "-", order[1]), nil)
			var stored samsa.TopicConfig
			for _, i := range order {
				f := openFixture(t, Config{Client: client})
				stored = f.storedSettings(topic.With(declarations[i]))
			}
			require.NoError(t, stored.Mismatch(samsa.TopicConfig{Partitions: 8, Compact: true, CompactAndDelete: true, Retention: 2 * time.Hour, LogAppendTime: true}), order)
		}
	})
}

func TestConcurrentSendersUseTheAddedPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		var handled valueLog[string]
		reader := startService(t, c, func(a *App) {
			Handle(a, "audit", inbox, handled.add, func(cfg *handle.Config) { cfg.Consumer.Start = samsa.StartLatest })
		})
		time.Sleep(10 * time.Second)

		declared := inbox.With(samsa.TopicConfig{Compact: true, Partitions: 12})
		var wg sync.WaitGroup
		var senders []*appFixture
		for range 3 {
			senders = append(senders, startService(t, c, func(*App) {}))
		}
		for i, f := range senders {
			wg.Go(func() {
				for k := range 8 {
					if err := declared.Send(t.Context(), f.App, fmt.Sprint(i, "/", k)); err != nil {
						t.Error(err)
					}
				}
			})
		}
		wg.Wait()
		time.Sleep(10 * time.Second)
		require.NoError(t, inbox.Send(t.Context(), reader.App, "from the reader"))
		time.Sleep(10 * time.Second)

		require.Len(t, handled.all(), 25)
		stored := reader.storedSettings(inbox)
		require.NoError(t, stored.Mismatch(declared.Settings))
		for _, p := range unexported.KnownPartitions(reader.Client(), "inbox") {
			for rec, err := range p.Range(t.Context(), 0, -1) {
				require.NoError(t, err)
				want, _ := stored.KeyHash.Partition(rec.Key, 12)
				require.Equal(t, want, rec.Partition)
			}
		}
		for _, f := range senders {
			require.NotContains(t, f.logged(), "WARN")
		}
	})
}

func TestTopicKeepsItsSettingsAfterARecordOrAClaim(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Setup(t)
		startService(t, c, func(a *App) {
			HandleState(a, "count", inbox, JSONState[int]("totals"), countRecord)
			Handle(a, "mail", outbox, ignoreValue)
		})
		time.Sleep(10 * time.Second)
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(t, err)
		defer producer.Close()
		_, err = producer.Send(t.Context(), samsa.Record{Topic: "outbox", Partition: 5, Value: []byte(`"a"`)})
		require.NoError(t, err)
		_, err = c.Client().Topic("outbox").Partition(5).DeleteBefore(t.Context(), -1)
		require.NoError(t, err)

		f, settings := openFixture(t, Config{Client: c.Client()}), samsa.TopicConfig{LogAppendTime: true, Partitions: 12}
		claimed, used := f.storedSettings(inbox.With(settings)), f.storedSettings(outbox.With(settings))
		require.Equal(t, []any{true, 6, false, 6}, []any{claimed.LogAppendTime, claimed.Partitions, used.LogAppendTime, used.Partitions})
		require.Contains(t, f.logged(), `state \"totals\" has fixed`)

		other := JSON[string]("other", nil)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "other"}))
		require.Equal(t, 12, f.storedSettings(other.With(settings)).Partitions)
	})
}

func TestTopicIsNotGrownWhileAClaimMayBeHidden(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newGrantFixture(t)
		require.NoError(t, inbox.Create(t.Context(), f.App))
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topics.StateOwnerTopic("totals")}))
		sender := f.openWithHidden(topics.StateOwnerTopic("totals"))
		require.NoError(t, inbox.With(samsa.TopicConfig{Compact: true, Partitions: 12}).Create(t.Context(), sender.App))
		require.NoError(t, f.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "inbox", Compact: true, Partitions: 6}))
		require.Contains(t, sender.logged(), "a state may have claimed the topic")
		sender.log.Reset() // the fixture expects no denial
	})
}

func TestTopicWithAnOfflinePartitionIsNotTakenForUnused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "inbox", Partitions: 3, Replicas: 1}))
		require.NoError(t, c.Kill(3))
		time.Sleep(time.Minute)
		f := openFixture(t, Config{Client: c.Broker(1).Client()})
		stored := f.storedSettings(inbox.With(samsa.TopicConfig{LogAppendTime: true, Retention: -1}))
		require.False(t, stored.LogAppendTime)
		require.EqualValues(t, -1, stored.Retention)
		require.Contains(t, f.logged(), "the topic may have records")
	})
}

func TestCreatePreparesATopicForAPlainProducer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := openFixture(t, Config{}), t.Context()
		topic := inbox.With(samsa.TopicConfig{Compact: true})
		for range 2 {
			require.NoError(t, topic.Create(ctx, f.App))
			info, err := f.Client().Topic("inbox").Info(ctx)
			require.NoError(t, err)
			require.NoError(t, info.Config.Mismatch(samsa.TopicConfig{Compact: true, Partitions: 6}))
			require.NoError(t, f.Client().DeleteTopic(ctx, "inbox"))
		}
		require.ErrorIs(t, inbox.Create(ctx, f.App), samsa.ErrInvalidTopic)
		require.NoError(t, f.Close())
		require.ErrorIs(t, topic.Create(ctx, f.App), samsa.ErrClosed)
	})
}
