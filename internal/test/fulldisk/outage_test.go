package fulldisk

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/jobs"
)

// A queue is the topic "jobs" on a small disk, with handlers that fail during an outage.
type queue struct {
	*host
	down     atomic.Bool
	keys     int
	callTime time.Duration
	rejected samsa.Offset // this record is a dead letter
	sent     samsa.Offset // the end of the topic

	mu        sync.Mutex // guards the fields below
	attempted map[samsa.Offset]bool
	successes map[samsa.Offset]int
	latest    map[string]samsa.Offset // the offset of each key's latest success
	reversals int                     // successes that have followed a later record of their key
}

func withQueue(t *testing.T, configure func(*host), test func(*queue)) {
	synctest.Test(t, func(t *testing.T) {
		q := &queue{host: newHost(t), callTime: 50 * time.Millisecond, keys: 20, rejected: -1}
		q.attempted = make(map[samsa.Offset]bool)
		q.successes = make(map[samsa.Offset]int)
		q.latest = make(map[string]samsa.Offset)
		configure(q.host)
		q.open(samsa.TopicConfig{Name: "jobs", Retention: -1, RetentionBytes: -1})
		q.down.Store(true)
		test(q)
	})
}

func limitDisk(h *host) { h.cfg.DiskLimit = 16 << 20 }

func (q *queue) handle(_ context.Context, rec samsa.Record) error {
	time.Sleep(q.callTime)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.attempted[rec.Offset] = true
	switch {
	case q.down.Load():
		return handle.Later(time.Minute, errors.New("connection refused"))
	case rec.Offset == q.rejected:
		return handle.Permanent(errors.New("rejected"))
	}
	q.successes[rec.Offset]++
	if rec.Offset < q.latest[string(rec.Key)] {
		q.reversals++
	}
	q.latest[string(rec.Key)] = rec.Offset
	return nil
}

// startHandlers runs a member until stop is called or the test ends.
func (q *queue) startHandlers() (stop func() error) {
	cfg := handle.Config{Group: "mail", Topics: []string{"jobs"}, Logger: slog.New(slog.DiscardHandler)}
	ctx, cancel := context.WithCancel(q.t.Context())
	client := q.client
	ended := make(chan error, 1)
	go func() { ended <- handle.Run(ctx, client, cfg, q.handle) }()
	stop = sync.OnceValue(func() error {
		cancel()
		return <-ended
	})
	q.t.Cleanup(func() { _ = stop() })
	return stop
}

// enqueue sends n records that do not compress, and reports whether the disk has taken them all.
func (q *queue) enqueue(n, size int, headers ...samsa.Header) bool {
	recs := make([]samsa.Record, n)
	for i := range recs {
		recs[i] = samsa.Record{Topic: "jobs", Key: []byte(strconv.Itoa((int(q.sent) + i) % q.keys)), Value: make([]byte, size), Headers: headers}
		rand.Read(recs[i].Value)
	}
	sent, err := q.producer.SendAll(q.t.Context(), recs)
	for _, rec := range sent {
		if rec.Topic != "" {
			q.sent = rec.Offset + 1
		}
	}
	if err != nil {
		require.ErrorContains(q.t, err, "disk full")
	}
	return err == nil
}

func (q *queue) enqueueUntilFull() {
	for q.enqueue(1, valueBytes) {
	}
}

func (q *queue) committed() samsa.Offset {
	info, err := q.client.Group("mail").Info(q.ctx())
	require.NoError(q.t, err)
	for _, p := range info.Partitions {
		if p.Topic == "jobs" {
			return p.Committed
		}
	}
	return -1
}

// requireDrained checks that each record has succeeded once, in the order of its key, and is committed.
func (q *queue) requireDrained() {
	q.t.Helper()
	require.Equal(q.t, q.sent, q.committed())
	q.mu.Lock()
	defer q.mu.Unlock()
	for offset := range q.sent {
		require.Equal(q.t, 1, q.successes[offset], "successes of offset %d", offset)
	}
	require.Zero(q.t, q.reversals)
}

// requireDeletionFreesDisk deletes the committed records, as a topic does that keeps them until they are handled.
func (q *queue) requireDeletionFreesDisk() {
	q.t.Helper()
	commit := q.committed()
	time.Sleep(time.Minute)
	_, err := q.client.Topic("jobs").Partition(0).DeleteBefore(q.ctx(), commit)
	require.NoError(q.t, err)
	require.True(q.t, q.enqueue(50, valueBytes), "sends succeed again")
	time.Sleep(time.Minute)
	q.requireDrained()
}

func TestHandlersDrainQueueThatHasFilledTheDisk(t *testing.T) {
	for name, test := range map[string]struct {
		configure func(*host)
		outage    func(*queue) // it starts the handlers and fills the disk
	}{
		"no wait topic yet": {limitDisk, func(q *queue) {
			q.enqueueUntilFull()
			q.startHandlers()
		}},
		"records in the wait topic": {limitDisk, func(q *queue) { q.storeSomeAndFill() }},
		"in memory":                 {func(h *host) { h.cfg = samsa.Config{MemoryLimit: 16 << 20} }, func(q *queue) { q.storeSomeAndFill() }},
		"many records in the wait topic": {limitDisk, func(q *queue) {
			q.startHandlers()
			require.True(q.t, q.enqueue(10_000, 10))
			time.Sleep(5 * time.Minute)
			q.enqueueUntilFull()
		}},
		"long outage": {limitDisk, func(q *queue) {
			q.storeSomeAndFill()
			time.Sleep(15 * time.Minute)
		}},
		"new owners": {limitDisk, func(q *queue) {
			stop := q.storeSomeAndFill()
			require.NoError(q.t, stop())
			q.restart()
			stop = q.startHandlers()
			time.Sleep(2 * time.Minute)
			q.startHandlers()
			require.NoError(q.t, stop())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withQueue(t, test.configure, func(q *queue) {
				test.outage(q)
				time.Sleep(3 * time.Minute)
				require.Zero(q.t, q.committed())
				q.enqueueUntilFull() // compaction may have freed a little
				q.down.Store(false)
				time.Sleep(4 * time.Minute)
				q.requireDrained()
				q.requireDeletionFreesDisk()
			})
		})
	}
}

func (q *queue) storeSomeAndFill() (stop func() error) {
	stop = q.startHandlers()
	require.True(q.t, q.enqueue(3, valueBytes))
	time.Sleep(time.Minute)
	require.Greater(q.t, q.waitLogEnd(), samsa.Offset(3))
	q.enqueueUntilFull()
	return stop
}

func (q *queue) waitLogEnd() samsa.Offset {
	info, err := q.client.Topic(topics.WaitTopic("mail", "jobs")).Partition(0).Info(q.ctx())
	require.NoError(q.t, err)
	return info.End
}

// The wait topic is created on a disk that has no space for its partition.
func TestHandlersDrainQueueOnDiskWithoutAFreeByte(t *testing.T) {
	for _, newOwner := range []bool{false, true} {
		withQueue(t, func(*host) {}, func(q *queue) {
			stop := q.startHandlers()
			time.Sleep(10 * time.Second)
			require.NoError(q.t, stop())
			require.True(q.t, q.enqueue(200, 1000))
			freeSpace := q.keepDiskFull()
			stop = q.startHandlers()
			time.Sleep(3 * time.Minute)
			if newOwner {
				require.NoError(q.t, stop())
				q.startHandlers()
			}
			q.down.Store(false)
			time.Sleep(3 * time.Minute)
			freeSpace()
			q.requireDrained()

			time.Sleep(10 * time.Minute)
			require.True(q.t, q.enqueue(1, 1000, samsa.NotBefore(time.Now().Add(time.Hour))))
			time.Sleep(time.Minute)
			require.Equal(q.t, q.sent, q.committed(), "the wait topic stores records")
		})
	}
}

func TestHandlersLoseNoRecordInCrashesOnFullDisk(t *testing.T) {
	withQueue(t, limitDisk, func(q *queue) {
		q.callTime = 2 * time.Second
		stop := q.storeSomeAndFill()
		for round := range 5 {
			if round < 2 {
				time.Sleep(time.Minute)
			} else {
				q.down.Store(false)
				q.awaitSuccesses(40 * (round - 1))
			}
			time.Sleep(time.Duration(round) * 170 * time.Millisecond)
			q.restart() // the member cannot commit any more
			_ = stop()
			commit := q.committed()
			require.Less(q.t, commit, q.sent, "the crash interrupts the work")
			for offset := range commit {
				require.Positive(q.t, q.successes[offset], "the commit %d has passed offset %d", commit, offset)
			}
			q.enqueueUntilFull() // compaction may have freed a little
			stop = q.startHandlers()
		}
		time.Sleep(5 * time.Minute)
		require.NoError(q.t, stop())
		require.Equal(q.t, q.sent, q.committed())
		require.Len(q.t, q.successes, int(q.sent))
		for key, latest := range q.latest {
			require.GreaterOrEqual(q.t, latest, q.sent-samsa.Offset(q.keys), "key %s ends with its last record", key)
		}
	})
}

func (q *queue) awaitSuccesses(records int) {
	count := func() int {
		q.mu.Lock()
		defer q.mu.Unlock()
		return len(q.successes)
	}
	for deadline := time.Now().Add(5 * time.Minute); count() < records; time.Sleep(time.Second) {
		require.True(q.t, time.Now().Before(deadline), "only %d records have succeeded", count())
	}
}

// fillWithBallast fills the disk, including the space for waiting records, with other topics.
func (q *queue) fillWithBallast() {
	otherWaitTopic := topics.WaitTopic("other", "jobs")
	require.NoError(q.t, q.client.CreateTopic(q.ctx(), samsa.TopicConfig{Name: "ballast"}))
	require.NoError(q.t, q.client.CreateTopic(q.ctx(), samsa.TopicConfig{Name: otherWaitTopic, Compact: true}))
	q.sendUntilFull("ballast")
	q.sendUntilFull(otherWaitTopic)
}

func TestHandlersReadBoundedRecordsUntilDiskHasSpace(t *testing.T) {
	for _, fullFor := range []time.Duration{0, 250 * time.Millisecond, 10 * time.Second, 2 * time.Minute} {
		withQueue(t, limitDisk, func(q *queue) {
			q.keys = 1000
			require.True(q.t, q.enqueue(q.keys, 100))
			q.fillWithBallast()
			q.startHandlers()
			time.Sleep(fullFor)
			require.LessOrEqual(q.t, q.countAttempted(), 300)
			require.NoError(q.t, q.client.DeleteTopic(q.ctx(), "ballast"))
			time.Sleep(time.Minute)
			require.Equal(q.t, q.keys, q.countAttempted(), "waiting records make way for others again")
			q.down.Store(false)
			time.Sleep(2 * time.Minute)
			q.requireDrained()
		})
	}
}

func (q *queue) countAttempted() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.attempted)
}

func TestScheduledRecordsRunFromMemoryOnFullDisk(t *testing.T) {
	withQueue(t, limitDisk, func(q *queue) {
		q.keys = 100
		q.down.Store(false)
		require.True(q.t, q.enqueue(5, 100))
		require.True(q.t, q.enqueue(5, 100, samsa.NotBefore(time.Now().Add(20*time.Minute))))
		require.True(q.t, q.enqueue(5, 100))
		q.fillWithBallast()
		q.startHandlers()
		time.Sleep(time.Minute)
		require.Equal(q.t, 10, q.countAttempted())
		require.Equal(q.t, samsa.Offset(5), q.committed())
		time.Sleep(20 * time.Minute)
		q.requireDrained()
	})
}

// rejectOneOnFullDisk ends an outage with so many of the 32 MiB left that the broker keeps free.
func (q *queue) rejectOneOnFullDisk(freeBytes int64) {
	q.keys = 1000
	q.rejected = 100
	q.disk.Limit(q.disk.Used() + 64<<20)
	q.storeSomeAndFill()
	q.disk.Limit(q.disk.Used() + freeBytes)
	q.down.Store(false)
	time.Sleep(3 * time.Minute)
	require.Equal(q.t, int(q.sent), q.countAttempted())
}

// Dead letters may use 4 MiB of that space.
func TestDeadLetterFitsOnFullDisk(t *testing.T) {
	withQueue(t, func(*host) {}, func(q *queue) {
		q.rejectOneOnFullDisk(29 << 20)
		require.Equal(q.t, q.sent, q.committed())
	})
}

func TestUnwrittenDeadLetterHoldsOnlyTheCommit(t *testing.T) {
	withQueue(t, func(*host) {}, func(q *queue) {
		q.rejectOneOnFullDisk(25 << 20)
		require.Equal(q.t, q.rejected, q.committed())
		_, err := q.client.Topic("jobs").Partition(0).DeleteBefore(q.ctx(), q.rejected)
		require.NoError(q.t, err)
		time.Sleep(10 * time.Minute)
		require.Equal(q.t, q.sent, q.committed())
	})
}

func TestRunNowIsNotConfirmedOnFullDisk(t *testing.T) {
	withQueue(t, func(*host) {}, func(q *queue) {
		q.down.Store(false)
		require.True(q.t, q.enqueue(2, 100, samsa.NotBefore(time.Now().Add(24*time.Hour))))
		q.startHandlers()
		time.Sleep(time.Minute)
		// That is too little for a state entry. The requests still fit, until the broker next queries the free space.
		q.disk.Limit(q.disk.Used() + 27<<20)
		_, err := jobs.RunNow(q.ctx(), q.client, "mail", "jobs/0@0")
		require.ErrorIs(q.t, err, samsa.ErrOutcomeUnknown)
		inTime, err := jobs.Cancel(q.ctx(), q.client, "mail", "jobs/0@1")
		require.NoError(q.t, err)
		require.True(q.t, inTime)
	})
}
