package scenario

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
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

// readLatestValues reads partition 0 of a topic from its log start offset, and returns the latest
// value of each key and the number of records read.
func readLatestValues(ctx context.Context, t *testing.T, client *samsa.Client, topic string) (values map[string]string, records int) {
	p := client.Topic(topic).Partition(0)
	info, err := p.Info(ctx)
	require.NoError(t, err)
	values = map[string]string{}
	if info.Start == info.HighWatermark {
		return values, 0
	}
	consumer, err := client.NewConsumer(samsa.ConsumerConfig{Partitions: []samsa.TopicPartition{{Topic: topic}}})
	require.NoError(t, err)
	defer consumer.Close()
	require.NoError(t, err)
	// Append an end marker, because compaction may have removed the last record of the log.
	producer, err := client.NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	last, err := producer.Send(ctx, samsa.Record{Topic: topic, Key: []byte("end"), Value: []byte("end")})
	require.NoError(t, err)
	for rec, err := range consumer.Records(ctx) {
		require.NoError(t, err)
		if rec.Offset == last.Offset {
			break
		}
		records++
		values[string(rec.Key)] = string(rec.Value)
		if rec.Value == nil {
			delete(values, string(rec.Key))
		}
	}
	delete(values, "end")
	return values, records
}

func TestCompactedTopicKeepsLatestValuePerKeyOnAllReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		// The test spans hours of virtual time, and infrequent heartbeats keep that cheap.
		c, err := samsatest.New(ctx, samsatest.Config{Brokers: 3, Broker: samsa.Config{HeartbeatInterval: time.Minute, SessionTimeout: 10 * time.Minute, ElectionTimeout: 10 * time.Minute}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Compact: true, SegmentBytes: 2 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{Compression: log.Zstd})
		require.NoError(t, err)
		_, err = producer.Send(ctx, samsa.Record{Topic: "t", Value: []byte("no key")})
		require.ErrorIs(t, err, samsa.ErrMissingKey)
		require.NotErrorIs(t, err, samsa.ErrOutcomeUnknown)

		want := map[string]string{}
		put := func(n int) {
			for i := range n {
				key, value := fmt.Sprintf("key %d", i%10), fmt.Appendf(nil, "value %d of %v", i, time.Now())
				if i%50 == 13 {
					value = nil
				}
				_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: []byte(key), Value: value})
				require.NoError(t, err)
				want[key] = string(value)
				if value == nil {
					delete(want, key)
				}
			}
		}
		put(400)
		before := countSegments(t, c, 1, "t")
		time.Sleep(2 * time.Minute)
		got, records := readLatestValues(ctx, t, client, "t")
		require.Equal(t, want, got)
		require.Less(t, records, 150)
		for _, id := range c.Brokers() {
			require.LessOrEqual(t, countSegments(t, c, id, "t"), before, "broker %d", id)
		}

		if sample.Of(2) < 2 {
			return // A day of virtual time takes seconds, and a minute under the race detector.
		}
		// A broker that was down while tombstones expired must rebuild its replica, so that it
		// keeps none of the deleted keys.
		leader, err := c.Leader(ctx, "t", 0)
		require.NoError(t, err)
		away := c.Brokers()[0]
		if away == leader {
			away = c.Brokers()[1]
		}
		require.NoError(t, c.Kill(away))
		for i := range 10 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: fmt.Appendf(nil, "key %d", i)})
			require.NoError(t, err)
		}
		clear(want)
		for i := range 100 { // roll the segment that holds the tombstones
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: []byte("other"), Value: fmt.Appendf(nil, "other %d", i)})
			require.NoError(t, err)
			want["other"] = fmt.Sprintf("other %d", i)
		}
		time.Sleep(26 * time.Hour)
		for i := range 100 {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: []byte("other"), Value: fmt.Appendf(nil, "later %d", i)})
			require.NoError(t, err)
			want["other"] = fmt.Sprintf("later %d", i)
		}
		time.Sleep(10 * time.Minute)
		require.NoError(t, c.Restart(ctx, away))
		require.NoError(t, c.WaitISR(ctx, "t", 3))
		require.NoError(t, client.TransferLeader(ctx, "t", 0, away))
		for {
			if now, err := c.Leader(ctx, "t", 0); err == nil && now == away {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		got, _ = readLatestValues(ctx, t, client, "t")
		require.Equal(t, want, got)
	})
}

// One replica has compacted old values away in favour of newer ones, which an unclean election then
// discards. The old values are current again, so that replica must not become leader with the
// remainder of its log.
func TestCompactionLosesNoKeysAfterUncleanElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		c, err := samsatest.New(ctx, samsatest.Config{})
		require.NoError(t, err)
		defer func() { require.NoError(t, c.Close()) }()
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Compact: true, Replicas: 2, MinISR: 1, SegmentBytes: 2 << 10}))
		info, err := client.Topic("t").Partition(0).Info(ctx)
		require.NoError(t, err)
		compacted, away := info.Replicas[0], info.Replicas[1]
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		put := func(key, value string) {
			_, err := producer.Send(ctx, samsa.Record{Topic: "t", Key: []byte(key), Value: []byte(value)})
			require.NoError(t, err)
		}
		old := map[string]string{"kept": "old", "key": "old"}
		put("key", "old")
		put("kept", "old")
		require.NoError(t, c.WaitISR(ctx, "t", 2))
		require.NoError(t, c.Kill(away))
		for range 400 {
			put("key", "new")
		}
		time.Sleep(2 * time.Minute)
		_, records := readLatestValues(ctx, t, client, "t")
		require.Less(t, records, 300, "the log has been compacted")
		require.NoError(t, c.Kill(compacted))
		require.NoError(t, c.Restart(ctx, away))
		require.NoError(t, c.Broker(away).Ready(ctx))
		waitUntil(ctx, t, "the dead leader to be fenced", func() bool { return len(client.Cluster().Offline) > 0 && client.Cluster().Controller != 0 })
		_, err = client.ElectUnclean(ctx, "t", 0, away)
		require.NoError(t, err)
		committed := func() bool { // a new leader must first establish its high watermark
			info, err := client.Topic("t").Partition(0).Info(ctx)
			return err == nil && info.End > 0 && info.HighWatermark == info.End
		}
		waitUntil(ctx, t, "all records to be committed", committed)
		got, _ := readLatestValues(ctx, t, client, "t")
		require.Equal(t, old, got)

		require.NoError(t, c.Restart(ctx, compacted))
		require.NoError(t, c.WaitISR(ctx, "t", 2))
		require.NoError(t, client.TransferLeader(ctx, "t", 0, compacted))
		waitUntil(ctx, t, "the rebuilt replica to become leader", func() bool {
			now, err := c.Leader(ctx, "t", 0)
			return err == nil && now == compacted && committed()
		})
		got, _ = readLatestValues(ctx, t, client, "t")
		require.Equal(t, old, got)
	})
}

func TestCompactionHonoursLagsAndTombstoneRetention(t *testing.T) {
	topic := samsa.TopicConfig{
		Compact: true, Retention: time.Minute,
		MinCompactionLag: 5 * time.Minute, MaxCompactionLag: 10 * time.Minute, TombstoneRetention: 15 * time.Minute,
	}
	withRetentionFixture(t, 3, topic, func(t *testing.T, l *retentionFixture) {
		l.sendKeyValue("live", "live value"+strings.Repeat(".", 10_000)) // keeps the dirty ratio low
		time.Sleep(10 * time.Minute)
		l.sendKeyValue("deleted key", "secret")
		l.sendKeyValue("deleted key", "")
		for minute := 1; minute <= 26; minute++ {
			l.sendKeyValue("counter", numberedValue(minute))
			time.Sleep(time.Minute)
			require.Equal(t, 3, l.countBrokersStoring(numberedValue(max(minute-3, 1))), "minute %d", minute)
			require.Zero(t, l.countBrokersStoring(numberedValue(minute-10)), "minute %d", minute)
			if minute >= 10 && minute < 20 {
				require.Zero(t, l.countBrokersStoring("secret"))
				require.Equal(t, 3, l.countBrokersStoring("deleted key"))
			}
		}
		require.Zero(t, l.countBrokersStoring("deleted key"))
		require.Equal(t, 3, l.countBrokersStoring("live value"), "Compact alone deletes nothing by age")
	})
}

func TestSegmentThatFreesLittleIsCompactedAtTheDeadline(t *testing.T) {
	topic := samsa.TopicConfig{Compact: true, SegmentBytes: 1 << 20, MaxCompactionLag: 10 * time.Minute, TombstoneRetention: 10 * time.Minute}
	withRetentionFixture(t, 1, topic, func(t *testing.T, l *retentionFixture) {
		large := strings.Repeat(".", 100<<10)
		l.sendKeyValue("deleted key", "secret")
		for i := range 45 {
			l.sendKeyValue(fmt.Sprint(i), large)
		}
		time.Sleep(20 * time.Second)
		l.sendKeyValue("deleted key", "")
		for minute := range 10 {
			for range 25 {
				l.sendKeyValue("busy", numberedValue(minute)+large)
			}
			time.Sleep(time.Minute)
			if minute == 6 {
				require.Zero(t, l.countBrokersStoring(numberedValue(0)))
				require.Equal(t, 1, l.countBrokersStoring("secret"))
			}
		}
		require.Zero(t, l.countBrokersStoring("secret"))
		time.Sleep(11 * time.Minute)
		require.Zero(t, l.countBrokersStoring("deleted key"))
	})
}

func TestReplicaThatCatchesUpCompactsOnTime(t *testing.T) {
	const lag = 30 * time.Minute
	withRetentionFixture(t, 3, samsa.TopicConfig{Compact: true, MaxCompactionLag: lag}, func(t *testing.T, l *retentionFixture) {
		l.sendKeyValue("k", "secret")
		time.Sleep(lag) // every replica compacts the existing records
		promote := l.killFollower()
		l.sendKeyValue("other", "waits for the ISR to shrink")
		l.sendKeyValue("k", "")
		for i := range 50 { // the leader compacts again, and merges its segments
			l.sendKeyValue("other", numberedValue(i))
			time.Sleep(time.Minute)
		}
		promote()
		time.Sleep(time.Minute)
		require.Zero(t, l.countBrokersStoring("secret"))
	})
}

func TestIdleTopicIsCompactedWithinADayAndThenWritesNothing(t *testing.T) {
	sample.SkipInPlainRun(t)
	withRetentionFixture(t, 1, samsa.TopicConfig{Compact: true}, func(t *testing.T, l *retentionFixture) {
		l.sendKeyValue("k", "old value")
		l.sendKeyValue("k", "new value")
		time.Sleep(24 * time.Hour)
		require.Zero(t, l.countBrokersStoring("old value"))
		require.Equal(t, 1, l.countBrokersStoring("new value"))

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

func TestDeleteBeforeDoesNotPostponeCompaction(t *testing.T) {
	withRetentionFixture(t, 1, samsa.TopicConfig{Compact: true, MaxCompactionLag: 10 * time.Minute}, func(t *testing.T, l *retentionFixture) {
		l.sendKeyValue("k", "old value")
		l.sendKeyValue("k", "new value")
		time.Sleep(5 * time.Minute)
		l.sendKeyValue("other", "later value")
		_, err := l.partition.DeleteBefore(t.Context(), 2)
		require.NoError(t, err)
		time.Sleep(5 * time.Minute)
		require.Zero(t, l.countBrokersStoring("old value"))
		require.Equal(t, 1, l.countBrokersStoring("later value"))
	})
}
