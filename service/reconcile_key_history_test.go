package service

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

var withKeyHistory = samsa.TopicConfig{KeyHistory: true}

func TestAppTurnsOnKeyHistoryOfUnusedTopic(t *testing.T) {
	type cfg = samsa.TopicConfig
	const week, size = 7 * 24 * time.Hour, 256 << 20
	for name, tt := range map[string]struct{ declared, want cfg }{
		"defaults":            {cfg{}, cfg{Partitions: 6, Retention: -1, RetentionBytes: -1}},
		"more partitions":     {cfg{Partitions: 8}, cfg{Partitions: 8, Retention: -1}},
		"other limits":        {cfg{Retention: time.Hour, RetentionBytes: 1 << 30}, cfg{Retention: time.Hour, RetentionBytes: 1 << 30}},
		"the defaults' value": {cfg{Retention: week, RetentionBytes: size}, cfg{Retention: week, RetentionBytes: size}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := samsatest.Setup(t).Client()
				openFixture(t, Config{Client: client}).storedSettings(inbox) // as a reader does
				tt.declared.KeyHistory = true
				tt.want.KeyHistory = true
				require.NoError(t, openFixture(t, Config{Client: client}).storedSettings(inbox.With(tt.declared)).Mismatch(tt.want))

				later := openFixture(t, Config{Client: client})
				require.NoError(t, later.storedSettings(inbox.With(cfg{Partitions: 9})).Mismatch(tt.want))
				require.Contains(t, later.logged(), "a topic with KeyHistory cannot get more partitions")
			})
		})
	}
}

func TestAppDoesNotStartWithoutItsDeclaredKeyHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t).Client()
		first := openFixture(t, Config{Client: client})
		require.NoError(t, inbox.Send(t.Context(), first.App, "a"))
		first.storedSettings(outbox.With(samsa.TopicConfig{Compact: true}))
		for _, tt := range []struct {
			topic Topic[string]
			cause string
		}{
			{inbox.With(withKeyHistory), "it has had records"},
			{inbox.With(samsa.TopicConfig{KeyHistory: true, Partitions: 8}), "it has had records"},
			{outbox.With(withKeyHistory), "cannot be compacted"},
		} {
			f := openFixture(t, Config{Client: client})
			f.Sends(tt.topic)
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			err := f.Run(ctx)
			cancel()
			require.ErrorIs(t, err, samsa.ErrInvalidTopic)
			require.ErrorContains(t, err, tt.cause)
		}
		require.False(t, first.storedSettings(inbox).KeyHistory)
	})
}

// If the App turned the setting on, the topic could never get the declared partitions.
func TestAppKeepsKeyHistoryOffUntilTopicHasItsPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := openFixture(t, Config{})
		f.storedSettings(inbox)
		err := f.ensureKeyHistory(t.Context(), samsa.TopicConfig{Name: "inbox", KeyHistory: true, Partitions: 8})
		require.ErrorContains(t, err, "it has 6 partitions")
		require.False(t, f.storedSettings(inbox).KeyHistory)
	})
}

func TestTopicWithKeyHistoryWaitsForAllVotersOfNewCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		start := func(id samsa.BrokerID) *samsa.Broker {
			cfg := voterOfThree(network, id)
			cfg.InMemory = true
			b, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			t.Cleanup(func() { b.Close() })
			return b
		}
		client := start(1).Client()
		start(2)
		created := make(chan error, 1)
		go func() {
			created <- client.CreateTopic(t.Context(), samsa.TopicConfig{Name: "events", KeyHistory: true})
		}()
		time.Sleep(time.Minute)
		start(3)
		require.NoError(t, <-created)
	})
}

func TestHandlersAndJobsWriteToTopicWithKeyHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		events := JSON("events", func(s string) string { return s }).With(withKeyHistory)
		keyless := JSON[string]("keyless", nil).With(withKeyHistory)
		var handled valueLog[string]
		var rejections valueLog[error]
		f := startService(t, samsatest.Setup(t), func(a *App) {
			Handle(a, "write", inbox, func(ctx context.Context, value string) error {
				_ = rejections.add(ctx, keyless.Send(ctx, a, value))
				return events.Send(ctx, a, value)
			})
			Handle(a, "read", events, func(ctx context.Context, value string) error {
				if value == "dead" {
					return handle.Permanent(context.Canceled)
				}
				return handled.add(ctx, value)
			})
		})
		for _, value := range []string{"a", "b", "c", "dead"} {
			require.NoError(t, inbox.Send(t.Context(), f.App, value))
		}
		require.NoError(t, events.Send(t.Context(), f.App, "job", After(time.Second)))
		require.ErrorIs(t, keyless.Send(t.Context(), f.App, "job", After(time.Second)), samsa.ErrMissingKey)
		time.Sleep(time.Minute)

		require.ElementsMatch(t, []string{"a", "b", "c", "job"}, handled.all())
		require.Len(t, rejections.all(), 4)
		for _, err := range rejections.all() {
			require.ErrorIs(t, err, samsa.ErrMissingKey)
		}
		for _, topic := range unexported.Router(f.Client()).View.Topics() {
			name := topic.Config.Name
			require.Equal(t, name == "events" || name == "keyless", topic.Config.KeyHistory, name)
		}
	})
}
