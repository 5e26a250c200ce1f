package samsatest_test

import (
	"strings"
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
		producer := newWarmedUpProducer(t, c)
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
		producer := newWarmedUpProducer(t, c)
		c.BandwidthAll(10_000_000)
		begin := time.Now()
		_, err := producer.Send(t.Context(), samsa.Record{Topic: topic, Value: make([]byte, 500_000)})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 800*time.Millisecond)
		require.LessOrEqual(t, time.Since(begin), time.Second)
	})
}

// A hung sync delays the acknowledgement until the sync is released.
func TestHungFsyncDelaysAcknowledgement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 1)
		producer := newWarmedUpProducer(t, c)
		release := c.Disk(1).Hold(logtest.Sync|logtest.SyncDir, "")
		begin := time.Now()
		time.AfterFunc(2*time.Second, release)
		_, err := producer.Send(t.Context(), samsa.Record{Topic: topic})
		require.NoError(t, err)
		require.GreaterOrEqual(t, time.Since(begin), 2*time.Second)
	})
}

func newWarmedUpProducer(t *testing.T, c *samsatest.Cluster) *samsa.Producer {
	require.NoError(t, c.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: topic}))
	producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	_, err = producer.Send(t.Context(), samsa.Record{Topic: topic})
	require.NoError(t, err)
	return producer
}

// errorRecorder is a testing.TB that records calls to Error instead of failing the test.
type errorRecorder struct {
	testing.TB
	errors []string
}

func (t *errorRecorder) Error(args ...any) { t.errors = append(t.errors, args[0].(error).Error()) }

// A fault on an unknown broker must fail the test, which would otherwise pass without the fault.
func TestFaultOnUnknownBrokerFailsTest(t *testing.T) {
	test := &errorRecorder{TB: t}
	cluster := samsatest.Start(test, 3)
	for _, fault := range []func(){
		func() { cluster.Pause(4) }, func() { cluster.Cut(1, 4) }, func() { cluster.Isolate(-1) },
		func() { cluster.Delay(4, 1, 0) }, func() { cluster.Bandwidth(1, 4, 0) },
	} {
		test.errors = nil
		fault()
		require.NotEmpty(t, test.errors)
		require.True(t, strings.HasPrefix(test.errors[0], "samsatest: there is no broker "), test.errors[0])
		require.True(t, strings.HasSuffix(test.errors[0], "; the ids are 1 to 3"), test.errors[0])
	}
	test.errors = nil
	cluster.Pause(3)
	cluster.Resume(3)
	cluster.Cut(0, 1)
	cluster.Isolate(2)
	cluster.BandwidthAll(0)
	cluster.Heal()
	require.Empty(t, test.errors)
}
