package scenario

import (
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

// rareHeartbeatConfig is a broker configuration that makes hours of virtual time cheap to simulate.
var rareHeartbeatConfig = samsa.Config{HeartbeatInterval: 20 * time.Second, SessionTimeout: time.Minute, ElectionTimeout: time.Minute}

// retentionFixture is a cluster with a single-partition topic "t", for tests of retention and
// compaction.
type retentionFixture struct {
	*samsatest.Cluster
	t         *testing.T
	partition *samsa.Partition
	producer  *samsa.Producer
}

func withRetentionFixture(t *testing.T, brokers int, topic samsa.TopicConfig, run func(*testing.T, *retentionFixture)) {
	synctest.Test(t, func(t *testing.T) {
		c, err := samsatest.New(t.Context(), samsatest.Config{Brokers: brokers, Broker: rareHeartbeatConfig})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		topic.Name = "t"
		require.NoError(t, c.Client().CreateTopic(t.Context(), topic))
		producer, err := c.Client().NewProducer(samsa.ProducerConfig{DeliveryTimeout: 10 * time.Minute})
		require.NoError(t, err)
		run(t, &retentionFixture{c, t, c.Client().Topic("t").Partition(0), producer})
	})
}

// sendKeyValue sends a record with a timestamp from 1970. An empty value sends a tombstone.
func (l *retentionFixture) sendKeyValue(key, value string) {
	rec := samsa.Record{Topic: "t", Key: []byte(key), Time: time.UnixMilli(1)}
	if value != "" {
		rec.Value = []byte(value)
	}
	_, err := l.producer.Send(l.t.Context(), rec)
	require.NoError(l.t, err)
}

// countBrokersStoring returns the number of brokers that have text in a segment file.
func (l *retentionFixture) countBrokersStoring(text string) (brokers int) {
	synctest.Wait()
	for _, id := range l.Brokers() {
		if segmentsContain(l.t, l.Disk(id), "t", text) {
			brokers++
		}
	}
	return brokers
}

func (l *retentionFixture) logStartOffset() samsa.Offset {
	info, err := l.partition.Info(l.t.Context())
	require.NoError(l.t, err)
	return info.Start
}

// killFollower kills a broker that does not lead the partition, and returns a function that
// restarts it and makes it the leader.
func (l *retentionFixture) killFollower() (promote func()) {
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

func TestLowTrafficTopicExpiresWithinATenthOfRetention(t *testing.T) {
	sample.SkipInPlainRun(t)
	for name, topic := range map[string]samsa.TopicConfig{
		"ten minutes":        {Retention: 10 * time.Minute},
		"half an hour":       {Retention: 30 * time.Minute},
		"compact and delete": {Retention: 10 * time.Minute, CompactAndDelete: true},
	} {
		t.Run(name, func(t *testing.T) {
			withRetentionFixture(t, 3, topic, func(t *testing.T, l *retentionFixture) {
				for i := range 140 {
					l.sendKeyValue(fmt.Sprint(i), numberedValue(i))
					if i >= 110 {
						require.Zero(t, l.countBrokersStoring(numberedValue(i-110)), "step %d", i)
						require.LessOrEqual(t, l.logStartOffset(), samsa.Offset(i-99))
					}
					time.Sleep(topic.Retention / 100)
				}
			})
		})
	}
}

func TestRetentionCountsFromAppendTimeAcrossRestarts(t *testing.T) {
	withRetentionFixture(t, 1, samsa.TopicConfig{Retention: time.Hour}, func(t *testing.T, l *retentionFixture) {
		began := time.Now()
		until := func(minutes time.Duration) { time.Sleep(time.Until(began.Add(minutes * time.Minute))) }
		l.sendKeyValue("k", "before a power cut")
		until(1)
		require.NoError(t, l.PowerFail(1))
		until(20)
		require.NoError(t, l.Restart(t.Context(), 1))
		l.sendKeyValue("k", "just before a clean stop")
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

func TestLateReplicaExpiresRecordsAtSameTimeAsLeader(t *testing.T) {
	const retention = 40 * time.Minute
	withRetentionFixture(t, 3, samsa.TopicConfig{Retention: retention}, func(t *testing.T, l *retentionFixture) {
		promote := l.killFollower()
		l.sendKeyValue("k", "waits for the ISR to shrink")
		var arrived []time.Time
		for i := range 3 {
			l.sendKeyValue("k", numberedValue(i))
			arrived = append(arrived, time.Now())
			time.Sleep(8 * time.Minute)
		}
		promote()
		for i, at := range arrived {
			time.Sleep(time.Until(at.Add(retention - time.Second)))
			require.Equal(t, 3, l.countBrokersStoring(numberedValue(i)))
			time.Sleep(retention / 10)
			require.Zero(t, l.countBrokersStoring(numberedValue(i)))
		}
	})
}

func TestRetentionHonoursMissingAndFutureTimestamps(t *testing.T) {
	withRetentionFixture(t, 1, samsa.TopicConfig{Retention: 10 * time.Minute}, func(t *testing.T, l *retentionFixture) {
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

func TestSegmentAgeRollsSegments(t *testing.T) {
	withRetentionFixture(t, 1, samsa.TopicConfig{Retention: -1}, func(t *testing.T, l *retentionFixture) {
		require.NoError(t, l.Client().AlterTopic(t.Context(), samsa.TopicConfig{Name: "t", SegmentAge: 150 * time.Second}))
		for i := range 9 {
			l.sendKeyValue("k", numberedValue(i))
			time.Sleep(time.Minute)
		}
		require.Equal(t, 3, countSegments(t, l.Cluster, 1, "t"))
	})
}

func TestNewlyPromotedLeaderExpiresOldRecordsOnTime(t *testing.T) {
	const retention = 20 * time.Minute
	withRetentionFixture(t, 3, samsa.TopicConfig{Retention: retention}, func(t *testing.T, l *retentionFixture) {
		promote := l.killFollower()
		l.sendKeyValue("k", "old value")
		deadline := time.Now().Add(retention + retention/10)
		time.Sleep(retention / 2)
		promote()
		l.sendKeyValue("k", "new value")
		time.Sleep(time.Until(deadline))
		require.Zero(t, l.countBrokersStoring("old value"))
		require.Equal(t, 3, l.countBrokersStoring("new value"))
	})
}

// openAndSend opens a broker, sends records to a topic, and returns the broker.
func openAndSend(t *testing.T, cfg samsa.Config, topic samsa.TopicConfig, recs ...samsa.Record) *samsa.Broker {
	t.Helper()
	cfg.InMemory = cfg.Dir == "" && cfg.FS == nil
	broker, err := samsa.Open(t.Context(), cfg)
	require.NoError(t, err)
	require.NoError(t, broker.Client().EnsureTopic(t.Context(), topic))
	producer, err := broker.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	for _, rec := range recs {
		rec.Topic = topic.Name
		_, err := producer.Send(t.Context(), rec)
		require.NoError(t, err)
	}
	return broker
}

func TestBrokerRunBrieflyEachDayStillAppliesRetentionAndCompaction(t *testing.T) {
	for name, topic := range map[string]samsa.TopicConfig{
		"retention":  {Name: "t", Retention: 36 * time.Hour},
		"compaction": {Name: "t", Compact: true},
	} {
		for _, crashes := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " crashes=", crashes), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					disk := logtest.NewDisk(log.NewMemFS())
					for day := range 6 {
						broker := openAndSend(t, samsa.Config{FS: disk}, topic, samsa.Record{Key: []byte("k"), Value: []byte(numberedValue(day))})
						if crashes { // before the first checkpoint
							time.Sleep(2 * time.Second)
							disk.Fail(logtest.ErrCrashed)
							_ = broker.Close()
							disk.Revive()
						} else {
							require.NoError(t, broker.Close())
						}
						require.True(t, segmentsContain(t, disk, "t", numberedValue(day)))
						time.Sleep(24 * time.Hour)
					}
					require.False(t, segmentsContain(t, disk, "t", numberedValue(1)))
				})
			})
		}
	}
}

func TestCloseFinishesTheFirstCompactionOrWarns(t *testing.T) {
	for _, slow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var logged lockedBuffer
			disk := logtest.NewDisk(log.NewMemFS())
			cfg := samsa.Config{FS: disk, Logger: slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))}
			topic := samsa.TopicConfig{Name: "t", Compact: true}
			recs := []samsa.Record{{Key: []byte("k"), Value: []byte("secret")}, {Key: []byte("k")}}
			for i := range 12 {
				recs = append(recs, samsa.Record{Key: fmt.Append(nil, i), Value: make([]byte, 500_000)})
			}
			require.NoError(t, openAndSend(t, cfg, topic, recs...).Close())
			time.Sleep(24 * time.Hour)

			broker := openAndSend(t, cfg, topic)
			if slow {
				disk.Delay(time.Second)
			}
			began := time.Now()
			require.NoError(t, broker.Close())
			if slow {
				require.Contains(t, logged.String(), "before its first cleanup was complete")
				return
			}
			require.Zero(t, time.Since(began), "the compaction is not throttled")
			require.False(t, segmentsContain(t, disk, "t", "secret"))
			require.Empty(t, logged.String())
		})
	}
}
