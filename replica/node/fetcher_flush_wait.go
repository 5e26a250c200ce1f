package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/busy"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

const (
	// maxFlushWait bounds how long a slow disk can delay the next fetch.
	maxFlushWait = 5 * time.Millisecond

	// maxFlushWaitBytes is the size of a response above which the next transfer should rather overlap
	// with its fsync.
	maxFlushWaitBytes = 256 << 10

	// A leader is quiet while its responses with records are quietInterval apart on average, except for bursts of quietBurst.
	quietInterval = 6 * time.Millisecond
	quietBurst    = 10

	// futileWaitMemory is how long the wait is omitted on a slow disk after a flush has outlasted it.
	futileWaitMemory = 10 * time.Second

	// ackYields is how often an ack request on a slow disk yields to the other replicas of the same fsync.
	ackYields = 16
)

// A flushWait delays a loop's next fetch until the records of a small response are flushed. That
// fetch then carries their acks, which saves the ack requests, and it returns all that has arrived
// meanwhile, for one fsync. The fetcher's mutex guards unflushed, and the loop owns the other fields.
type flushWait struct {
	unflushed map[*Replica]struct{}
	done      chan struct{} // capacity 1; signaled when unflushed becomes empty
	timer     *time.Timer

	load         time.Duration // a leaky bucket, to which each response with records adds quietInterval
	lastResponse time.Time
	timedOutAt   time.Time
}

// suitsSlowDisk counts a response with records, and reports whether to wait after it although the disk is slow. The
// records that the wait leaves at a busy leader would miss the journal's fsync.
func (w *flushWait) suitsSlowDisk(now time.Time) bool {
	const limit = quietBurst * quietInterval
	w.load = min(max(w.load-now.Sub(w.lastResponse), 0)+quietInterval, 2*limit)
	w.lastResponse = now
	return w.load <= limit && now.Sub(w.timedOutAt) >= futileWaitMemory
}

// begin reports whether the loop should wait after it has applied the response to r. Records that
// need no fsync must not wait for one.
func (w *flushWait) begin(r *replica.FetchRound[*Replica], data [][]byte) bool {
	if w.unflushed == nil {
		w.unflushed, w.done = make(map[*Replica]struct{}), make(chan struct{}, 1)
	}
	size := 0
	for i := range r.Asks {
		a := &r.Asks[i]
		n := len(partitionBatches(data, a.At))
		if n == 0 {
			continue
		}
		if size += n; size > maxFlushWaitBytes || a.Copy.Topic.Durability != partition.Synced {
			w.end()
			return false
		}
		w.unflushed[a.Copy] = struct{}{}
	}
	return size > 0
}

// flushed records a replica's flush, and reports whether the loop was waiting.
func (w *flushWait) flushed(r *Replica) (waiting bool) {
	if len(w.unflushed) == 0 {
		return false
	}
	if delete(w.unflushed, r); len(w.unflushed) == 0 {
		w.done <- struct{}{}
	}
	return true
}

// wait must be called without the fetcher's mutex.
func (w *flushWait) wait(ctx context.Context) {
	if w.timer == nil {
		w.timer = time.NewTimer(maxFlushWait)
	} else {
		w.timer.Reset(maxFlushWait)
	}
	defer w.timer.Stop()
	select {
	case <-w.done:
	case w.timedOutAt = <-w.timer.C:
	case <-ctx.Done():
	}
}

func (w *flushWait) end() {
	clear(w.unflushed)
	select {
	case <-w.done:
	default:
	}
}

// flushWaitOf returns the wait of a round's loop, or nil unless the round carries the active partitions.
func (f *fetcher) flushWaitOf(r *fetchRound) *flushWait {
	switch {
	case r.plan.Lane == replica.Full:
		return &f.flushWait
	case r.plan.Lane == replica.Incremental && r.plan.Request.DeferInSession:
		return &f.sessionFlushWait
	default:
		return nil
	}
}

// beginFlushWait reports whether the caller must call awaitFlushes after it has applied the response.
func (f *fetcher) beginFlushWait(now time.Time, r *fetchRound, data [][]byte) bool {
	w := f.flushWaitOf(r)
	if w == nil || f.flushEveryAppend || len(data) == 0 || (f.syncsAreSlow() && !w.suitsSlowDisk(now)) {
		return false
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return w.begin(&r.plan, data)
}

func (f *fetcher) awaitFlushes(r *fetchRound) {
	w := f.flushWaitOf(r)
	w.wait(r.ctx)
	f.mu.Lock()
	defer f.mu.Unlock()
	w.end()
}

// gatherAcks precedes an ack request. One fsync of the journal completes the flushes of many replicas, and the acks of all
// but the first would otherwise wait a round trip for the next request.
func (f *fetcher) gatherAcks() {
	if f.syncsAreSlow() {
		for range ackYields {
			busy.Yield()
		}
	}
}
