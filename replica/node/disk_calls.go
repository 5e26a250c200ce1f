package node

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
)

// diskCalls tracks the pending calls of one disk. Every read and write passes through it, so a call
// allocates nothing and reads only the monotonic clock. It is safe for concurrent use.
type diskCalls struct {
	polls  *idle.Ticker // each call requests a tick
	origin time.Time    // all times below are durations since origin

	mu                  sync.Mutex      // guards the fields below; held only briefly
	starts              []time.Duration // by slot; noCall for a free one. The last is never free
	maxLatencySincePoll time.Duration   // longest call completed since the last poll
	recentMaxLatency    time.Duration   // longest call completed within about recentLatencyWindow
	recentMaxLatencyAt  time.Duration   // when that call completed
	progressAt          time.Duration   // when a call last completed, or the node began to stop
	stopping            bool            // the node is waiting for its goroutines to exit
}

const noCall time.Duration = -1

func newDiskCalls(pollInterval time.Duration) *diskCalls {
	now := time.Now()
	return &diskCalls{polls: idle.NewTicker(now, pollInterval), origin: now}
}

// beginCall records the start of a call. The caller must pass the result to endCall.
func (c *diskCalls) beginCall() (slot int) {
	now := max(time.Since(c.origin), 0)
	c.mu.Lock()
	for slot < len(c.starts) && c.starts[slot] != noCall {
		slot++
	}
	if slot == len(c.starts) {
		c.starts = append(c.starts, now)
	} else {
		c.starts[slot] = now
	}
	c.mu.Unlock()
	c.polls.Request()
	return slot
}

func (c *diskCalls) endCall(slot int) {
	now := time.Since(c.origin)
	c.mu.Lock()
	took := now - c.starts[slot]
	c.starts[slot] = noCall
	for n := len(c.starts); n > 0 && c.starts[n-1] == noCall; n-- {
		c.starts = c.starts[:n-1]
	}
	c.progressAt, c.maxLatencySincePoll = now, max(c.maxLatencySincePoll, took)
	if took >= c.recentMaxLatency || now-c.recentMaxLatencyAt > recentLatencyWindow {
		c.recentMaxLatency, c.recentMaxLatencyAt = took, now
	}
	c.mu.Unlock()
	c.polls.Request()
}

// pollLatencies returns the age of the oldest pending call, and the duration of the longest call
// completed since the previous poll.
func (c *diskCalls) pollLatencies(now time.Time) (pending, slowest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	slowest, c.maxLatencySincePoll = c.maxLatencySincePoll, 0
	return c.oldestPendingCallAgeLocked(now), slowest
}

// oldestPendingCallAge returns the age of the oldest pending call, or 0 if there is none.
func (c *diskCalls) oldestPendingCallAge(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.oldestPendingCallAgeLocked(now)
}

func (c *diskCalls) oldestPendingCallAgeLocked(now time.Time) (longest time.Duration) {
	for _, start := range c.starts {
		if start != noCall {
			longest = max(longest, now.Sub(c.origin)-start)
		}
	}
	return longest
}

func (c *diskCalls) hasPendingCalls() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.starts) > 0
}

// recentLatencyWindow is how long a slow call is taken to predict the next ones.
const recentLatencyWindow = 10 * time.Second

// latency estimates how long a call currently takes.
func (c *diskCalls) latency(now time.Time) time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now.Sub(c.origin)-c.recentMaxLatencyAt > recentLatencyWindow {
		return c.oldestPendingCallAgeLocked(now)
	}
	return max(c.recentMaxLatency, c.oldestPendingCallAgeLocked(now))
}

// setStopping records whether the node is waiting for its goroutines to exit.
func (c *diskCalls) setStopping(on bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopping, c.progressAt = on, time.Since(c.origin)
}

// blockedStopTimeout is how long a stopping node waits for goroutines that make no calls to its disk.
// Brokers in one process read and write each other's logs, so those may be blocked on another disk.
const blockedStopTimeout = 10 * time.Second

// stopIsBlocked reports whether the node has been stopping for timeout without completing a call.
func (c *diskCalls) stopIsBlocked(timeout time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stopping && time.Since(c.origin)-c.progressAt >= timeout
}

// awaitUnlessHung waits until done is closed. It returns false if ctx is canceled first, if a call has
// been pending for timeout, or if the node's stop is blocked.
func (c *diskCalls) awaitUnlessHung(ctx context.Context, done <-chan struct{}, timeout time.Duration, slack func() time.Duration) bool {
	for {
		remaining := timeout - c.oldestPendingCallAge(time.Now())
		if remaining <= 0 || c.stopIsBlocked(blockedStopTimeout+slack()) {
			return chans.IsClosed(done)
		}
		select {
		case <-done:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(min(remaining, time.Second)):
		}
	}
}

// AwaitDisk waits until done is closed. It returns false if ctx is canceled first, or if a disk
// call has been pending for timeout. While the node stops, it also returns false once the node's
// goroutines have been blocked for 10 s, which the disk of another broker in this process can cause.
func (m *brokerMembership) AwaitDisk(ctx context.Context, done <-chan struct{}, timeout time.Duration) bool {
	return m.disk.awaitUnlessHung(ctx, done, timeout, m.processSlack)
}
