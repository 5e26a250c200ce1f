package scenario

import (
	"fmt"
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
		// With the longer delay, NewConsumer returns before the metadata has arrived.
		for i, delay := range []time.Duration{100 * time.Millisecond, 1500 * time.Millisecond} {
			if cfg.Group != "" {
				cfg.Group = fmt.Sprint("g", i)
			}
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

func TestStartLatestBeginsAtNewConsumer(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		f := newPatternFixture(t)
		f.send("old", "orders.eu")
		c := f.subscribe(cfg, cfg.Topics...)
		f.send("new", "orders.eu") // with the same timestamp
		require.Equal(t, []string{"orders.eu=new"}, f.drain(c))
	})
}

func TestStartLatestBeginsAtTheTimeOfNewConsumerInAnOutage(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		cluster := samsatest.Setup(t)
		f := &patternFixture{t: t, admin: cluster.Broker(1).Client(), client: cluster.Client()}
		f.send("old", "orders.eu")
		cluster.Cut(0, 1)
		began := time.Now()
		c := f.subscribe(cfg, cfg.Topics...)
		require.Equal(t, time.Second, time.Since(began))
		f.send("new", "orders.eu")
		cluster.Heal()
		time.Sleep(time.Minute)
		require.Equal(t, []string{"orders.eu=new"}, f.drain(c))
	})
}

func TestStartLatestDoesNotWaitForAnOfflinePartition(t *testing.T) {
	forEachLatestConsumer(t, func(t *testing.T, cfg samsa.ConsumerConfig) {
		cluster := samsatest.SetupConfig(t, samsatest.Config{Topics: []samsa.TopicConfig{{Name: "orders.eu", Partitions: 1, Replicas: 1}}})
		f := &patternFixture{t: t, admin: cluster.Client(), client: cluster.Client()}
		f.send("old", "orders.eu")
		leader, err := cluster.Leader(t.Context(), "orders.eu", 0)
		require.NoError(t, err)
		require.NoError(t, cluster.Kill(leader))
		time.Sleep(time.Minute)
		began := time.Now()
		c := f.subscribe(cfg, cfg.Topics...)
		require.Less(t, time.Since(began), 100*time.Millisecond)
		require.NoError(t, cluster.Restart(t.Context(), leader))
		f.send("new", "orders.eu")
		time.Sleep(time.Minute)
		require.Equal(t, []string{"orders.eu=new"}, f.drain(c))
	})
}

func TestStartLatestYieldsToTheCommitsOfAGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newPatternFixture(t)
		cfg := samsa.ConsumerConfig{Group: "g", Start: samsa.StartLatest}
		f.send("old", "orders.eu")
		c := f.subscribe(cfg, "orders.eu")
		require.Empty(t, f.drain(c))
		require.NoError(t, c.Close())
		f.send("while down", "orders.eu")
		require.Equal(t, []string{"orders.eu=while down"}, f.drain(f.subscribe(cfg, "orders.eu")))
	})
}
