package service

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
)

func TestAppDoesNotStartWithoutItsDeclaredCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := samsatest.Setup(t).Client()
		compacted := samsa.TopicConfig{Compact: true}
		before := openFixture(t, Config{Client: client})
		require.NoError(t, outbox.Create(t.Context(), before.App))
		require.NoError(t, inbox.Send(t.Context(), before.App, "tea"))

		f := openFixture(t, Config{Client: client})
		require.True(t, f.storedSettings(outbox.With(compacted)).Compact, "it has had no record")
		Handle(f.App, "mail", inbox.With(compacted), ignoreValue)
		err := f.Run(t.Context())
		require.ErrorIs(t, err, samsa.ErrInvalidTopic)
		require.ErrorContains(t, err, "`samsa topic alter inbox -compact`")
		require.True(t, before.storedSettings(inbox).HasDefaultRetention())
	})
}

func TestAppPostponesARetentionWhileALeaderIsMissing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const month = 30 * 24 * time.Hour
		c := samsatest.Start(t, 3)
		require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "inbox", Partitions: 3, Replicas: 1}))
		require.NoError(t, c.Kill(3))
		time.Sleep(time.Minute)
		f := openFixture(t, Config{Client: c.Broker(1).Client()})
		longer := inbox.With(samsa.TopicConfig{Retention: month})
		require.True(t, f.storedSettings(longer).HasDefaultRetention())
		require.Regexp(t, "WARN.*topic setting postponed.*cannot tell", f.logged())

		time.Sleep(firstChangeRetry + alterTimeout)
		require.NoError(t, c.Restart(t.Context(), 3))
		time.Sleep(2 * firstChangeRetry)
		require.Equal(t, month, f.storedSettings(longer).Retention)
	})
}
