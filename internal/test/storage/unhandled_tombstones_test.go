package storage

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service"
)

var compactedInvoices = invoices.With(samsa.TopicConfig{Compact: true, Partitions: 1})

// eraseWhileStopped lets the group "mail" handle the value 1, and then deletes its key.
func (f *unhandledFixture) eraseWhileStopped(topic service.Topic[int]) {
	stop := f.start(f.mail(topic))
	f.send(topic, 1)
	time.Sleep(time.Minute)
	stop()
	producer, err := f.client.NewProducer(samsa.ProducerConfig{})
	require.NoError(f, err)
	_, err = producer.Send(f.Context(), samsa.Record{Topic: "invoices", Key: []byte("key")})
	require.NoError(f, err)
	require.NoError(f, producer.Close())
}

// readable returns the offsets of the invoices that compaction has left.
func (f *unhandledFixture) readable() (offsets []samsa.Offset) {
	for rec, err := range f.client.Topic("invoices").Partition(0).Range(f.Context(), 0, -1) {
		require.NoError(f, err)
		offsets = append(offsets, rec.Offset)
	}
	return offsets
}

var onlyTheTombstone = []samsa.Offset{1}

func TestDefaultTombstoneRetentionWaitsForHandlersOnEveryReplica(t *testing.T) {
	runUnhandled(t, 3, func(f *unhandledFixture) {
		onEachReplica := func(check func()) {
			for id := range samsa.BrokerID(3) {
				require.NoError(f, f.client.TransferLeader(f.Context(), "invoices", 0, id+1))
				check()
			}
		}
		f.eraseWhileStopped(compactedInvoices)
		time.Sleep(day + time.Hour)
		require.Equal(f, onlyTheTombstone, f.readable(), "the value goes on time")
		require.Empty(f, f.holds(), "the tombstone is not overdue yet")

		time.Sleep(2 * day)
		onEachReplica(func() {
			require.Equal(f, onlyTheTombstone, f.readable())
			require.Len(f, f.holds(), 1)
			require.Equal(f, "mail", f.holds()[0].Group)
		})

		f.runBriefly(f.mail(compactedInvoices))
		f.requireHandled(1, 0)
		time.Sleep(2 * time.Minute)
		onEachReplica(func() {
			require.Empty(f, f.readable())
			require.Empty(f, f.holds())
		})
	})
}

func TestChosenTombstoneRetentionDoesNotWaitForHandlers(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.eraseWhileStopped(invoices.With(samsa.TopicConfig{Compact: true, Partitions: 1, TombstoneRetention: day}))
		time.Sleep(3 * day)
		require.Empty(f, f.readable())
	})
}

func TestLongerTombstoneRetentionDeletesNoHeldTombstone(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		ensure := func(retention time.Duration) time.Duration {
			require.NoError(f, f.client.EnsureTopic(f.Context(), samsa.TopicConfig{Name: "invoices", Compact: true, TombstoneRetention: retention}))
			time.Sleep(2 * time.Hour)
			require.Equal(f, onlyTheTombstone, f.readable())
			return f.config(invoices).TombstoneRetention
		}
		f.eraseWhileStopped(compactedInvoices)
		time.Sleep(day + time.Hour)
		require.Zero(f, ensure(week), "the tombstone has got its time of removal")
		time.Sleep(2 * day)
		require.Zero(f, ensure(week))
		require.EqualValues(f, -1, ensure(-1))
		require.Empty(f, f.holds())
	})
}

func TestRunCleanupSparesUnhandledTombstones(t *testing.T) {
	runUnhandled(t, 1, func(f *unhandledFixture) {
		f.eraseWhileStopped(compactedInvoices)
		f.cluster.RunCleanup(f, "invoices", week)
		require.Equal(f, onlyTheTombstone, f.readable())
		f.runBriefly(f.mail(compactedInvoices))
		f.cluster.RunCleanup(f, "invoices", week)
		require.Empty(f, f.readable())
	})
}
