package scenario

import (
	"context"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/samsatest"
	"github.com/stretchr/testify/require"
)

func TestRetentionRemovesOldRecordsOnAllReplicas(t *testing.T) {
	const keep = 10 * time.Minute
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		// The test spans half an hour of virtual time, and infrequent heartbeats keep that cheap.
		c, err := samsatest.New(ctx, samsatest.Config{Brokers: 3, Broker: samsa.Config{HeartbeatInterval: time.Minute, SessionTimeout: 5 * time.Minute, ElectionTimeout: 5 * time.Minute}})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, c.Close()) })
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Retention: keep, SegmentBytes: 2 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		sendNumbered(ctx, t, producer, "t", 0, 100)
		began := time.Now()
		time.Sleep(keep / 2)
		sendNumbered(ctx, t, producer, "t", 100, 100)
		require.NoError(t, c.WaitISR(ctx, "t", 3))
		many := countSegments(t, c, 1, "t")
		p := client.Topic("t").Partition(0)

		time.Sleep(time.Until(began.Add(keep + 2*time.Minute))) // the first 100 records have expired
		info, err := p.Info(ctx)
		require.NoError(t, err)
		require.Greater(t, info.Start, samsa.Offset(70), "expired segments are deleted")
		require.LessOrEqual(t, info.Start, samsa.Offset(100), "unexpired records are kept")
		for _, id := range c.Brokers() {
			require.Less(t, countSegments(t, c, id, "t"), many, "broker %d", id)
		}
		first := time.Now().Add(-keep)
		for rec, err := range p.Records(ctx, info.Start) {
			require.NoError(t, err)
			require.Equal(t, info.Start, rec.Offset)
			first = rec.Time
			break
		}
		require.True(t, first.After(began.Add(-time.Minute)), "a record from %v remains, which is well before %v", first, began)

		// A consumer whose first records have been deleted starts at the oldest remaining one.
		consumer, err := client.NewConsumer(samsa.ConsumerConfig{Group: "g", Topics: []string{"t"}})
		require.NoError(t, err)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, info.Start, recs[0].Offset)

		// Eventually all records expire, and offsets continue where they left off, even under a new
		// leader.
		time.Sleep(2 * keep)
		info, err = p.Info(ctx)
		require.NoError(t, err)
		require.Equal(t, []samsa.Offset{200, 200}, []samsa.Offset{info.Start, info.End})
		require.NoError(t, c.Kill(info.Leader))
		sendNumbered(ctx, t, producer, "t", 200, 1)
		require.NoError(t, c.Restart(ctx, info.Leader))
		require.NoError(t, c.WaitISR(ctx, "t", 3))
		for _, id := range c.Brokers() {
			require.LessOrEqual(t, countSegments(t, c, id, "t"), 2, "broker %d", id)
		}
	})
}

func TestRetentionBytesDeletesOldestSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := samsatest.Start(t, 1)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", RetentionBytes: 10 << 10, SegmentBytes: 2 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		sendNumbered(ctx, t, producer, "t", 0, 400)
		time.Sleep(time.Minute)
		n := countSegments(t, c, 1, "t")
		require.GreaterOrEqual(t, n, 5)
		require.LessOrEqual(t, n, 7)
	})
}

func TestSeekTimeFindsOffsetsAndDeleteBeforeRemovesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := samsatest.Start(t, 3)
		client := c.Client()
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", SegmentBytes: 2 << 10}))
		producer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		began := time.Now()
		sendNumbered(ctx, t, producer, "t", 0, 100)
		p := client.Topic("t").Partition(0)
		at := func(d time.Duration) samsa.Offset {
			off, err := p.OffsetAt(ctx, began.Add(d))
			require.NoError(t, err)
			return off
		}
		require.Equal(t, samsa.Offset(0), at(-time.Hour))
		mid := at(50 * time.Second)
		require.InDelta(t, 50, int(mid), 2)
		require.Equal(t, samsa.Offset(100), at(time.Hour), "a time after the newest record gives the end offset")

		consumer, err := client.NewConsumer(samsa.ConsumerConfig{
			Group: "g", Topics: []string{"t"}, Start: samsa.StartAt(began.Add(50 * time.Second)),
		})
		require.NoError(t, err)
		recs, err := consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, mid, recs[0].Offset)
		require.NoError(t, consumer.SeekTime(ctx, began.Add(20*time.Second)))
		recs, err = consumer.Poll(ctx, 1)
		require.NoError(t, err)
		require.Equal(t, at(20*time.Second), recs[0].Offset)
		require.NoError(t, consumer.Close())

		start, err := p.DeleteBefore(ctx, 60)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(60), start)
		_, err = p.DeleteBefore(ctx, 101)
		require.ErrorIs(t, err, samsa.ErrOutOfRange)
		for _, err := range p.Records(ctx, 59) {
			require.ErrorIs(t, err, samsa.ErrOutOfRange)
		}
		require.Equal(t, samsa.Offset(60), at(-time.Hour))
		leader, err := c.Leader(ctx, "t", 0)
		require.NoError(t, err)
		require.NoError(t, c.Kill(leader))
		info, err := p.Info(ctx)
		for err == nil && info.Leader == leader {
			info, err = p.Info(ctx)
		}
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(60), info.Start, "the new leader keeps the log start offset")

		start, err = p.DeleteBefore(ctx, -1)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(100), start)
	})
}

// startWithHundredRecords starts three brokers with 100 records in topic "t", and returns the
// cluster and the partition's leader.
func startWithHundredRecords(ctx context.Context, t *testing.T) (*samsatest.Cluster, samsa.BrokerID) {
	c := samsatest.Start(t, 3)
	require.NoError(t, c.Client().CreateTopic(ctx, samsa.TopicConfig{Name: "t"}))
	producer, err := c.Client().NewProducer(samsa.ProducerConfig{})
	require.NoError(t, err)
	sendNumbered(ctx, t, producer, "t", 0, 100)
	require.NoError(t, c.WaitISR(ctx, "t", 3))
	leader, err := c.Leader(ctx, "t", 0)
	require.NoError(t, err)
	return c, leader
}

// DeleteBefore succeeds only once the followers know the new log start offset, so that no future
// leader can serve the deleted records.
func TestDeleteBeforeWaitsForFollowers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, leader := startWithHundredRecords(ctx, t)
		c.Isolate(leader)
		p := c.Broker(leader).Client().Topic("t").Partition(0)
		soon, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
		_, err := p.DeleteBefore(soon, 60)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		c.Heal()
		start, err := p.DeleteBefore(ctx, 60)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(60), start)
		require.NoError(t, c.Kill(leader))
		p = c.Client().Topic("t").Partition(0)
		info, err := p.Info(ctx)
		for err == nil && (info.Leader == leader || info.Leader == 0) {
			info, err = p.Info(ctx)
		}
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(60), info.Start)
	})
}

// DeleteBefore(-1) deletes up to the high watermark at the time of the call, however often the call
// retries.
func TestDeleteBeforeLogEndKeepsConcurrentlyProducedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, leader := startWithHundredRecords(ctx, t)
		for _, other := range c.Brokers() {
			if other != leader {
				c.Delay(other, leader, 700*time.Millisecond)
				c.Delay(leader, other, 700*time.Millisecond)
			}
		}
		client := c.Broker(leader).Client()
		leaderProducer, err := client.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		var sent sync.WaitGroup
		sent.Add(1)
		leaderProducer.SendAsync(ctx, samsa.Record{Topic: "t", Value: []byte("new")}, func(_ samsa.Record, err error) {
			require.NoError(t, err)
			sent.Done()
		})
		time.Sleep(900 * time.Millisecond)
		// The new record is committed before the followers learn of the first attempt, and that
		// attempt times out before they apply it.
		time.AfterFunc(1100*time.Millisecond, c.Heal)
		start, err := client.Topic("t").Partition(0).DeleteBefore(ctx, -1)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(100), start)
		sent.Wait()
	})
}

// A deletion that failed with a disk error must be retried, and not treated as complete.
func TestDeleteBeforeRetriesAfterDiskError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, leader := startWithHundredRecords(ctx, t)
		p := c.Client().Topic("t").Partition(0)
		_, err := p.DeleteBefore(ctx, 60)
		require.NoError(t, err)
		c.Disk(leader).Inject(logtest.Fault{Op: logtest.Create, Name: "bounds*", Err: syscall.EIO})
		start, err := p.DeleteBefore(ctx, -1)
		require.NoError(t, err)
		require.Equal(t, samsa.Offset(100), start)
	})
}

func TestDeleteBeforeIsExactAcrossFailoverAndRestart(t *testing.T) {
	withRetentionFixture(t, 3, samsa.TopicConfig{}, func(t *testing.T, l *retentionFixture) {
		ctx := t.Context()
		promote := l.killFollower()
		l.sendKeyValue("k", "offset 0")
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
