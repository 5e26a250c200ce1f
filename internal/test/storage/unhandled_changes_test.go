package storage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition"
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
		require.ErrorContains(f, f.client.EnsureTopic(f.Context(), reset), "UseDefault is only for Client.AlterTopic")
		require.ErrorContains(f, f.client.CreateTopic(f.Context(), samsa.TopicConfig{Name: "new", Retention: samsa.UseDefault}), "UseDefault is only")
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

func TestCountHeldNamesTheGroupOfThePartitionWithMostRecords(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		topic := invoices.With(samsa.TopicConfig{Partitions: 3})
		f.runBriefly(f.mail(topic))
		f.runBriefly(func(app *service.App) { service.Handle(app, "audit", topic, f.handle) })
		producer, err := f.client.NewProducer(samsa.ProducerConfig{Partitioner: samsa.Manual})
		require.NoError(f, err)
		defer producer.Close()
		for _, p := range []samsa.PartitionID{0, 0, 1, 1, 2} {
			_, err := producer.Send(f.Context(), samsa.Record{Topic: "invoices", Partition: p})
			require.NoError(f, err)
		}
		time.Sleep(2 * time.Hour)
		countAfter := func(group string, p samsa.PartitionID, offset samsa.Offset) string {
			position := samsa.Position{Topic: "invoices", Partition: p, Offset: offset}
			require.NoError(f, f.client.Group(group).Commit(f.Context(), position))
			router := unexported.Router(f.client)
			stored, _ := router.View.Topic("invoices")
			held, err := router.TopicAdmin().CountHeld(f.Context(), stored, partition.Limits{Retention: time.Hour})
			require.NoError(f, err)
			return held.String()
		}
		require.Equal(f, `up to 5 records that group "mail" has not handled`, countAfter("audit", 0, 2))
		require.Equal(f, `up to 4 records that group "audit" has not handled`, countAfter("mail", 0, 1))
		require.Equal(f, "1 record that a group has not handled", cluster.HeldRecords{Records: 1}.String())
	})
}
