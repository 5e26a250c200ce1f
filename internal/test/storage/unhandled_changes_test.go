package storage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

// holdFor leaves two invoices unhandled for some time.
func (f *unhandledFixture) holdFor(d time.Duration) {
	f.runBriefly(f.mail(invoices))
	f.send(invoices, 1, 2)
	time.Sleep(d)
}

func TestEnsureTopicChoosesNoRetentionThatDeletesHeldRecordsNow(t *testing.T) {
	for name, tt := range map[string]struct {
		age, declared time.Duration
		applied       bool
	}{
		"older":                  {14*day + time.Hour, 14 * day, false},
		"younger":                {14*day - time.Hour, 14 * day, true},
		"forever":                {15 * day, -1, true},
		"the same value":         {week + time.Hour, week, false},
		"the same value in time": {week - time.Hour, week, true},
	} {
		t.Run(name, func(t *testing.T) {
			runUnhandled(t, 1, func(f *unhandledFixture) {
				f.holdFor(tt.age)
				require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: "invoices", Retention: tt.declared}))
				time.Sleep(10 * time.Minute)
				require.Equal(f, 2, f.stored(invoices))
				require.Equal(f, !tt.applied, f.config(invoices).HasDefaultRetention())
			})
		})
	}
}

func TestAppAppliesAPostponedRetentionOnceTheRecordsAreHandled(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.holdFor(15 * day)
		require.NoError(f, f.cluster.Kill(1))
		require.NoError(f, f.cluster.Restart(f.Context(), 1))
		longer := invoices.With(samsa.TopicConfig{Retention: 14 * day})
		f.start(func(app *service.App) { require.NoError(f, longer.Create(f.Context(), app)) })
		time.Sleep(3 * time.Hour)
		require.True(f, f.config(invoices).HasDefaultRetention())

		f.runBriefly(f.mail(invoices))
		f.requireHandled(1, 2)
		time.Sleep(time.Hour)
		require.Equal(f, 14*day, f.config(invoices).Retention)
	})
}

func TestUseDefaultMakesALimitWaitForHandlersAgain(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.holdFor(0)
		defaults := f.config(invoices)
		chosen := samsa.TopicConfig{Name: "invoices", Retention: week, RetentionBytes: 1 << 20, TombstoneRetention: day}
		require.NoError(f, f.client.AlterTopic(f.Context(), chosen))
		require.NoError(f, f.client.AlterTopic(f.Context(), f.config(invoices)))
		require.False(f, f.config(invoices).HasDefaultRetention())

		reset := samsa.TopicConfig{Name: "invoices", Retention: samsa.UseDefault, RetentionBytes: samsa.UseDefault, TombstoneRetention: samsa.UseDefault}
		invalid := reset
		invalid.Partitions = 9
		require.ErrorIs(f, f.client.AlterTopic(f.Context(), invalid), samsa.ErrInvalidTopic)
		require.False(f, f.config(invoices).HasDefaultRetention(), "a refused call changes nothing")

		reset.LogAppendTime = true
		require.NoError(f, f.client.AlterTopic(f.Context(), reset))
		require.NoError(f, f.client.AlterTopic(f.Context(), f.config(invoices)))
		defaults.LogAppendTime = true
		require.Equal(f, defaults, f.config(invoices))
		time.Sleep(9 * day)
		require.Equal(f, 2, f.stored(invoices))
	})
}
