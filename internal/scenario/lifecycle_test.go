package scenario

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
)

// rareHeartbeats is a broker configuration that makes hours of virtual time cheap to simulate.
var rareHeartbeats = samsa.Config{HeartbeatInterval: 20 * time.Second, SessionTimeout: time.Minute, ElectionTimeout: time.Minute}

// lifecycleTest is a cluster with a single-partition topic "t", for tests of retention and
// compaction.
type lifecycleTest struct {
	*samsatest.Cluster
	t         *testing.T
	partition *samsa.Partition
	producer  *samsa.Producer
}

func runLifecycleTest(t *testing.T, brokers int, topic samsa.TopicConfig, run func(*testing.T, *lifecycleTest)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := samsatest.New(t.Context(), samsatest.Config{Brokers: brokers, Broker: rareHeartbeats})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		topic.Name = "t"
		require.NoError(t, c.Client().CreateTopic(t.Context(), topic))
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{DeliveryTimeout: 10 * time.Minute})
		require.NoError(t, err)
		run(t, &lifecycleTest{c, t, c.Client().Topic("t").Partition(0), producer})
	})
}

// put sends a record with a timestamp from 1970. An empty value sends a tombstone.
func (l *lifecycleTest) put(key, value string) {
	rec := samsa.Record{Topic: "t", Key: []byte(key), Time: time.UnixMilli(1)}
	if value != "" {
		rec.Value = []byte(value)
	}
	_, err := l.producer.Send(l.t.Context(), rec)
	require.NoError(l.t, err)
}

// brokersStoring returns the number of brokers that have text in a segment file.
func (l *lifecycleTest) brokersStoring(text string) (brokers int) {
	synctest.Wait()
	for _, id := range l.Brokers() {
		if segmentsContain(l.t, l.Disk(id), "t", text) {
			brokers++
		}
	}
	return brokers
}

func segmentsContain(t *testing.T, disk log.FS, topic, text string) bool {
	dir := filepath.Join("samsa", topic+"-0")
	names, err := disk.ReadDir(dir)
	require.NoError(t, err)
	data := make([]byte, 32<<10) // larger than any segment in these tests
	for _, name := range names {
		if strings.HasSuffix(name, ".log") {
			f, err := disk.Open(filepath.Join(dir, name))
			require.NoError(t, err)
			n, _ := f.ReadAt(data, 0)
			require.NoError(t, f.Close())
			if bytes.Contains(data[:n], []byte(text)) {
				return true
			}
		}
	}
	return false
}

func (l *lifecycleTest) logStartOffset() samsa.Offset {
	info, err := l.partition.Info(l.t.Context())
	require.NoError(l.t, err)
	return info.Start
}

// killFollower kills a broker that does not lead the partition, and returns a function that
// restarts it and makes it the leader.
func (l *lifecycleTest) killFollower() (promote func()) {
	ctx := l.t.Context()
	leader, err := l.Leader(ctx, "t", 0)
	require.NoError(l.t, err)
	follower := leader%3 + 1
	require.NoError(l.t, l.Kill(follower))
	return func() {
		require.NoError(l.t, l.Restart(ctx, follower))
		require.NoError(l.t, l.Broker(follower).Ready(ctx))
		require.NoError(l.t, l.WaitISR(ctx, "t", 3))
		require.NoError(l.t, l.Client().TransferLeader(ctx, "t", 0, follower))
	}
}

func numberedValue(i int) string { return fmt.Sprintf("<value %d>", i) }

func TestLowTrafficTopicExpiresWithinATenthOfRetention(t *testing.T) {
	for name, topic := range map[string]samsa.TopicConfig{
		"ten minutes":        {Retention: 10 * time.Minute},
		"half an hour":       {Retention: 30 * time.Minute},
		"compact and delete": {Retention: 10 * time.Minute, CompactAndDelete: true},
	} {
		t.Run(name, func(t *testing.T) {
			runLifecycleTest(t, 3, topic, func(t *testing.T, l *lifecycleTest) {
				for i := range 140 {
					l.put(fmt.Sprint(i), numberedValue(i))
					if i >= 110 {
						require.Zero(t, l.brokersStoring(numberedValue(i-110)), "step %d", i)
						require.LessOrEqual(t, l.logStartOffset(), samsa.Offset(i-99))
					}
					time.Sleep(topic.Retention / 100)
				}
			})
		})
	}
}

func TestRetentionCountsFromArrivalAcrossRestarts(t *testing.T) {
	runLifecycleTest(t, 1, samsa.TopicConfig{Retention: time.Hour}, func(t *testing.T, l *lifecycleTest) {
		began := time.Now()
		until := func(minutes time.Duration) { time.Sleep(time.Until(began.Add(minutes * time.Minute))) }
		l.put("k", "before a power cut")
		until(1)
		require.NoError(t, l.PowerFail(1))
		until(20)
		require.NoError(t, l.Restart(t.Context(), 1))
		l.put("k", "just before a clean stop")
		require.NoError(t, l.Broker(1).Close())
		require.NoError(t, l.Kill(1))
		until(50)
		require.NoError(t, l.Restart(t.Context(), 1))
		for _, want := range []struct {
			minute time.Duration
			start  samsa.Offset
		}{{59, 0}, {66, 1}, {79, 1}, {86, 2}} {
			until(want.minute)
			require.Equal(t, want.start, l.logStartOffset(), "minute %d", want.minute)
		}
	})
}

func TestReplicaThatCatchesUpAdoptsArrivalTimes(t *testing.T) {
	const retention = 40 * time.Minute
	runLifecycleTest(t, 3, samsa.TopicConfig{Retention: retention}, func(t *testing.T, l *lifecycleTest) {
		promote := l.killFollower()
		l.put("k", "waits for the ISR to shrink")
		var arrived []time.Time
		for i := range 3 {
			l.put("k", numberedValue(i))
			arrived = append(arrived, time.Now())
			time.Sleep(8 * time.Minute)
		}
		promote()
		for i, at := range arrived {
			time.Sleep(time.Until(at.Add(retention - time.Second)))
			require.Equal(t, 3, l.brokersStoring(numberedValue(i)))
			time.Sleep(retention / 10)
			require.Zero(t, l.brokersStoring(numberedValue(i)))
		}
	})
}

func TestRetentionHonoursMissingAndFutureTimestamps(t *testing.T) {
	runLifecycleTest(t, 1, samsa.TopicConfig{Retention: 10 * time.Minute}, func(t *testing.T, l *lifecycleTest) {
		for _, at := range []time.Time{time.UnixMilli(-1), time.Now().Add(20 * time.Minute)} {
			_, err := l.producer.Send(t.Context(), samsa.Record{Topic: "t", Time: at})
			require.NoError(t, err)
			time.Sleep(time.Minute)
		}
		for want, wait := range []time.Duration{7 * time.Minute, 20 * time.Minute, 2 * time.Minute} {
			time.Sleep(wait)
			require.EqualValues(t, want, l.logStartOffset())
		}
	})
}

func TestCompactionHonoursLagsAndTombstoneRetention(t *testing.T) {
	topic := samsa.TopicConfig{
		Compact: true, Retention: time.Minute,
		MinCompactionLag: 5 * time.Minute, MaxCompactionLag: 10 * time.Minute, TombstoneRetention: 15 * time.Minute,
	}
	runLifecycleTest(t, 3, topic, func(t *testing.T, l *lifecycleTest) {
		l.put("live", "live value"+strings.Repeat(".", 10_000)) // keeps the dirty ratio low
		time.Sleep(10 * time.Minute)
		l.put("deleted key", "secret")
		l.put("deleted key", "")
		for minute := 1; minute <= 26; minute++ {
			l.put("counter", numberedValue(minute))
			time.Sleep(time.Minute)
			require.Equal(t, 3, l.brokersStoring(numberedValue(max(minute-3, 1))), "minute %d", minute)
			require.Zero(t, l.brokersStoring(numberedValue(minute-10)), "minute %d", minute)
			if minute >= 10 && minute < 20 {
				require.Zero(t, l.brokersStoring("secret"))
				require.Equal(t, 3, l.brokersStoring("deleted key"))
			}
		}
		require.Zero(t, l.brokersStoring("deleted key"))
		require.Equal(t, 3, l.brokersStoring("live value"), "Compact alone deletes nothing by age")
	})
}

func TestReplicaThatCatchesUpCompactsOnTime(t *testing.T) {
	const lag = 30 * time.Minute
	runLifecycleTest(t, 3, samsa.TopicConfig{Compact: true, MaxCompactionLag: lag}, func(t *testing.T, l *lifecycleTest) {
		l.put("k", "secret")
		time.Sleep(lag) // every replica compacts the existing records
		promote := l.killFollower()
		l.put("other", "waits for the ISR to shrink")
		l.put("k", "")
		for i := range 50 { // the leader compacts again, and merges its segments
			l.put("other", numberedValue(i))
			time.Sleep(time.Minute)
		}
		promote()
		time.Sleep(time.Minute)
		require.Zero(t, l.brokersStoring("secret"))
	})
}

func TestIdleTopicIsCompactedWithinADayAndThenWritesNothing(t *testing.T) {
	runLifecycleTest(t, 1, samsa.TopicConfig{Compact: true}, func(t *testing.T, l *lifecycleTest) {
		l.put("k", "old value")
		l.put("k", "new value")
		time.Sleep(24 * time.Hour)
		require.Zero(t, l.brokersStoring("old value"))
		require.Equal(t, 1, l.brokersStoring("new value"))

		var writes atomic.Int64
		l.Disk(1).Before(func(op logtest.Op, _ string) {
			if op&logtest.Mutate != 0 {
				writes.Add(1)
			}
		})
		time.Sleep(3 * time.Hour)
		require.Zero(t, writes.Load())
	})
}

func TestSegmentAgeRollsSegments(t *testing.T) {
	runLifecycleTest(t, 1, samsa.TopicConfig{Retention: -1}, func(t *testing.T, l *lifecycleTest) {
		require.NoError(t, l.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: "t", SegmentAge: 150 * time.Second}))
		for i := range 9 {
			l.put("k", numberedValue(i))
			time.Sleep(time.Minute)
		}
		require.Equal(t, 3, countSegments(t, l.Cluster, 1, "t"))
	})
}

func TestDeleteBeforeIsExactAcrossFailoverAndRestart(t *testing.T) {
	runLifecycleTest(t, 3, samsa.TopicConfig{}, func(t *testing.T, l *lifecycleTest) {
		ctx := t.Context()
		promote := l.killFollower()
		l.put("k", "offset 0")
		batch := make([]samsa.Record, 5)
		for i := range batch {
			batch[i] = samsa.Record{Topic: "t", Key: []byte("k")}
		}
		_, err := l.producer.SendTogether(ctx, batch)
		require.NoError(t, err)
		start, err := l.partition.DeleteBefore(ctx, 3)
		require.NoError(t, err)
		require.EqualValues(t, 3, start)
		check := func() {
			t.Helper()
			require.ErrorIs(t, firstReadError(ctx, l.partition, 2), samsa.ErrOutOfRange)
			got, err := rangeOffsets(ctx, l.partition, l.logStartOffset(), 6)
			require.NoError(t, err)
			require.Equal(t, []samsa.Offset{3, 4, 5}, got)
		}
		check()
		promote() // its log ends before the leader's start offset, so it is rebuilt
		check()
		require.NoError(t, l.PowerFailAll())
		for _, id := range l.Brokers() {
			require.NoError(t, l.Restart(ctx, id))
		}
		check()
	})
}

func TestMemoryPressureReclaimsObsoleteRecords(t *testing.T) {
	for name, topic := range map[string]samsa.TopicConfig{"compacted": {Compact: true}, "size limit": {RetentionBytes: 2000}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				broker, err := samsa.Open(t.Context(), samsa.Config{MemoryLimit: 16 << 20})
				require.NoError(t, err)
				defer broker.Close()
				topic.Name, topic.Partitions = "t", 80 // their active segments alone exceed the limit
				require.NoError(t, broker.Client().CreateTopic(t.Context(), topic))
				producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
				require.NoError(t, err)
				recs := make([]samsa.Record, 500)
				for i := range recs {
					recs[i] = samsa.Record{Topic: "t", Key: fmt.Append(nil, i), Value: make([]byte, 1000)}
				}
				for round := range 60 {
					_, err := producer.SendAll(t.Context(), recs)
					require.NoError(t, err, "round %d", round)
				}
			})
		})
	}
}

// Release c2f5cd0 wrote testdata/low-traffic.zip in the first ten hours of a synctest bubble. Its
// topics "events" and "state" (compacted) each got <value 0> to <value 9> under one key, an hour
// apart. Their Retention is 2 and 30 hours.
func TestUpgradeKeepsExistingRecordsForOneRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(10 * time.Hour)
		upgraded := time.Now()
		var logged lockedBuffer
		cfg := rareHeartbeats
		cfg.FS, cfg.Logger = unzipToMemFS(t, "testdata/low-traffic.zip"), slog.New(slog.NewTextHandler(&logged, nil))
		runUntil := func(since time.Duration) {
			broker, err := samsa.Open(t.Context(), cfg)
			require.NoError(t, err)
			time.Sleep(time.Until(upgraded.Add(since)))
			require.NoError(t, broker.Close())
		}
		runUntil(time.Minute)
		require.Regexp(t, `WARN.*scheduled for deletion.*topic=events date=2000-01-01T12:00.*remedy=.*Retention`, logged.String())
		require.Regexp(t, `WARN.*topic=state date=2000-01-02T16:00.*remedy=.*MinCompactionLag`, logged.String())
		require.Regexp(t, `WARN.*upgrade not completed.*ten minutes`, logged.String())
		names, err := cfg.FS.ReadDir("samsa/events-0")
		require.NoError(t, err)
		require.NotContains(t, names, "arrivals", "new formats wait for the metadata level")

		runUntil(time.Hour)
		runUntil(2 * time.Hour)
		require.True(t, segmentsContain(t, cfg.FS, "events", numberedValue(0)))
		runUntil(2*time.Hour + 12*time.Minute)
		require.False(t, segmentsContain(t, cfg.FS, "events", numberedValue(9)), "a restart must not extend the grace period")

		time.Sleep(27 * time.Hour)
		runUntil(30 * time.Hour)
		require.True(t, segmentsContain(t, cfg.FS, "state", numberedValue(0)))
		runUntil(31 * time.Hour)
		require.False(t, segmentsContain(t, cfg.FS, "state", numberedValue(8)))
		require.True(t, segmentsContain(t, cfg.FS, "state", numberedValue(9)))
	})
}

func TestUpgradeGracePeriodAppliesWithUnlimitedRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(10 * time.Hour)
		ctx, cfg := t.Context(), rareHeartbeats
		cfg.FS = unzipToMemFS(t, "testdata/low-traffic.zip")
		for _, away := range []time.Duration{6 * 24 * time.Hour, 24 * time.Hour, 0} {
			broker, err := samsa.Open(ctx, cfg)
			require.NoError(t, err)
			require.NoError(t, broker.Client().AlterTopic(ctx, samsa.TopicConfig{Name: "state", Retention: -1}))
			time.Sleep(11 * time.Minute)
			require.NoError(t, broker.Close())
			require.Equal(t, away > 0, segmentsContain(t, cfg.FS, "state", numberedValue(0)), "a compacted topic gets seven days")
			time.Sleep(away)
		}
	})
}

// Topic "busy" in testdata/low-traffic.zip is like "events", but has one segment per record and a
// Retention of 12 hours.
func TestUpgradeGracePeriodEndsWhenDiskIsNearlyFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(20 * time.Hour)
		disk := &fakeFreeSpaceFS{FS: unzipToMemFS(t, "testdata/low-traffic.zip")}
		disk.free.Store(1 << 40)
		broker, err := samsa.Open(t.Context(), samsa.Config{FS: disk})
		require.NoError(t, err)
		defer broker.Close()
		time.Sleep(time.Minute)
		require.True(t, segmentsContain(t, disk, "busy", numberedValue(0)))
		disk.free.Store(100 << 20)
		time.Sleep(time.Minute)
		require.False(t, segmentsContain(t, disk, "busy", numberedValue(8)))
		require.True(t, segmentsContain(t, disk, "events", numberedValue(0)))
	})
}

func TestUpgradeBlockedByAnAbsentBrokerIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged lockedBuffer
		ctx, cfg := t.Context(), rareHeartbeats
		cfg.Transport, cfg.Voters = transport.NewNetwork(), []samsa.Voter{{ID: 1, Addr: "a"}}
		other := cfg
		other.ID, other.Addr = 2, "b"
		cfg.Addr, cfg.FS, cfg.Logger = "a", unzipToMemFS(t, "testdata/low-traffic.zip"), slog.New(slog.NewTextHandler(&logged, nil))
		broker, err := samsa.Open(ctx, cfg)
		require.NoError(t, err)
		absent, err := samsa.Open(ctx, other)
		require.NoError(t, err)
		require.NoError(t, absent.Ready(ctx))
		require.NoError(t, absent.Close())
		require.NoError(t, broker.Close())

		broker, err = samsa.Open(ctx, cfg)
		require.NoError(t, err)
		defer broker.Close()
		time.Sleep(61 * time.Minute)
		require.Regexp(t, `upgrade not completed.*RemoveBroker`, logged.String())

		raise := samsa.TopicConfig{Name: "events", SegmentAge: -1}
		soon, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		require.ErrorContains(t, broker.Client().AlterTopic(soon, raise), "broker 2 has not reported its release")
		require.NoError(t, broker.Client().RemoveBroker(ctx, 2))
		require.NoError(t, broker.Client().AlterTopic(ctx, raise))
	})
}

// fakeFreeSpaceFS reports an adjustable amount of free space.
type fakeFreeSpaceFS struct {
	log.FS
	free atomic.Int64
}

func (d *fakeFreeSpaceFS) Room(string) (int64, error) { return d.free.Load(), nil }

func TestSuspiciousTopicSettingsAreLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged lockedBuffer
		ctx := t.Context()
		broker, err := samsa.Open(ctx, samsa.Config{Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))})
		require.NoError(t, err)
		defer broker.Close()
		client := broker.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "plain", Retention: 5 * time.Second, RetentionBytes: 1 << 30}))
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "state", Compact: true}))
		require.NoError(t, client.AddPartitions(ctx, "plain", 2))
		require.Empty(t, logged.String())

		require.NoError(t, client.EnsureTopic(ctx, samsa.TopicConfig{Name: "millis", Retention: 604800000}))
		require.Regexp(t, `suspiciously short.*topic=millis setting=Retention value=604.8ms`, logged.String())
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "state", RetentionBytes: 1 << 30}))
		require.Regexp(t, `no effect.*topic=state setting=RetentionBytes`, logged.String())
		require.NoError(t, client.AlterTopic(ctx, samsa.TopicConfig{Name: "plain", RetentionBytes: 1000}))
		require.Regexp(t, `smaller than a segment.*topic=plain`, logged.String())
		require.NoError(t, client.AddPartitions(ctx, "state", 2))
		require.Regexp(t, `partitions added to a compacted topic.*topic=state`, logged.String())
	})
}
