package scenario

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// forEachLatestConsumer runs test for each way to read "orders.eu" with StartLatest.
func forEachLatestConsumer(t *testing.T, test func(*testing.T, samsa.ConsumerConfig)) {
	for name, cfg := range map[string]samsa.ConsumerConfig{
		"name":      {AllPartitions: true, Topics: []string{"orders.eu"}},
		"pattern":   {AllPartitions: true, Topics: []string{"orders.*"}},
		"both":      {AllPartitions: true, Topics: []string{"orders.*", "orders.eu"}},
		"group":     {Group: "g", Topics: []string{"orders.*"}},
		"partition": {Partitions: []samsa.TopicPartition{{Topic: "orders.eu"}}},
	} {
		cfg.Start = samsa.StartLatest
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, cfg) })
		})
	}
}

func TestStartLatestReadsLaterTopicFromItsStart(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		f := newPatternFixture(t)
		c := f.subscribe(cfg, cfg.Topics...)
		f.send("1", "orders.eu")
		require.Equal(t, []string{"orders.eu=1"}, f.drain(c))
		require.NoError(t, c.Close())

		c = f.subscribe(cfg, cfg.Topics...)
		require.NoError(t, f.admin.DeleteTopic(t.Context(), "orders.eu"))
		f.send("2", "orders.eu")
		require.Equal(t, []string{"orders.eu=2"}, f.drain(c), "recreated before the first read")
	})
}

func TestStartLatestSkipsOldRecordsRightAfterOpen(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		disk := log.NewMemFS()
		open := func() (*samsa.Broker, *patternFixture) {
			broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
			require.NoError(t, err)
			return broker, &patternFixture{t: t, admin: broker.Client(), client: broker.Client()}
		}
		broker, f := open()
		f.send("old", "orders.eu")
		require.NoError(t, broker.Close())

		broker, f = open()
		defer broker.Close()
		require.Empty(t, f.drain(f.subscribe(cfg, cfg.Topics...)))
	})
}

func TestStartLatestSkipsOldRecordsThatStaleMetadataLacks(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		cluster := samsatest.Start(t, 1)
		f := &patternFixture{t: t, admin: cluster.Broker(1).Client(), client: cluster.Client()}
		delays := []time.Duration{100 * time.Millisecond}
		if cfg.Group == "" { // NewConsumer returns before the metadata has arrived
			delays = append(delays, 1500*time.Millisecond)
		}
		for _, delay := range delays {
			cluster.Delay(1, 0, delay)
			f.send("old", "orders.eu")
			c := f.subscribe(cfg, cfg.Topics...)
			cluster.Heal()
			time.Sleep(2 * delay)
			require.Empty(t, f.drain(c), delay)
			require.NoError(t, f.admin.DeleteTopic(t.Context(), "orders.eu"))
			synctest.Wait()
		}
	})
}
