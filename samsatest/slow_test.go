package samsatest_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// At 1 Mbit/s, a 1 MB record takes 8 s from the client to the leader. A limit on the opposite
// direction does not slow it down.
func TestBandwidthLimitsClientLinkInOneDirection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		producer := newWarmProducer(t, c)
		rec := samsa.Record{Topic: topic, Value: make([]byte, 1_000_000)}
		for _, tt := range []struct {
			from, to samsa.BrokerID
			min, max time.Duration
		}{
			{0, 1, 8 * time.Second, 8100 * time.Millisecond},
			{1, 0, 0, 100 * time.Millisecond},
		} {
			c.Bandwidth(tt.from, tt.to, 1_000_000)
			begin := time.Now()
			_, err := producer.Send(t.Context(), rec)
			require.NoError(t, err)
			require.GreaterOrEqual(t, time.Since(begin), tt.min)
			require.LessOrEqual(t, time.Since(begin), tt.max)
			c.Heal()
		}
	})
}

// With acks=all, the record crosses two links in sequence: to the leader, and then to the
// followers.
func TestBandwidthAllLimitsClientAndReplicationLinks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		producer := newWarmProducer(t, c)
		c.BandwidthAll(10_000_000)
		begin := time.Now()
		_, err := producer.Send(t.Context(), samsa.Record{Topic: topic, Value: make([]byte, 500_000)})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 800*time.Millisecond)
		require.LessOrEqual(t, time.Since(begin), time.Second)
	})
}

// A hung sync delays the acknowledgement until the sync is released.
func TestHeldSyncDelaysAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		producer := newWarmProducer(t, c)
		release := c.Disk(1).Hold(logtest.Sync|logtest.SyncDir, "")
		begin := time.Now()
		time.AfterFunc(2*time.Second, release)
		_, err := producer.Send(t.Context(), samsa.Record{Topic: topic})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 2*time.Second)
	})
}

func newWarmProducer(t *testing.T, c *samsatest.Cluster) *samsa.Producer {
	require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic}))
	producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(t.Context(), samsa.Record{Topic: topic})
	require.NoError(t, err)
	return producer
}
