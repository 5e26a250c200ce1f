package node

import (
	"context"
	"errors"
	"time"

	"github.com/samsalog/samsa/partition/pace"
	"github.com/samsalog/samsa/replica"
)

// After a fetch times out, the next ones ask for less data, and eventually get a longer timeout. A
// follower therefore catches up over any link that is faster than the write rate. Package pace
// implements the rule.

// recordThroughput adapts the pace to the size and latency of a response.
func (f *fetcher) recordThroughput(lane replica.Lane, data [][]byte, took time.Duration) {
	if lane == replica.Beside {
		return // acks carry no records
	}
	size := 0
	for _, d := range data {
		size += len(d)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	slow := f.pace.Slow()
	f.pace.Arrived(size, took)
	if slow && !f.pace.Slow() {
		f.logger.Info("fetches recovered", "broker", f.leader)
	}
}

// handleFetchError adapts the pace if a call timed out. A dead link says nothing about the right
// request size, so the leader must first respond to a ping. That also shows that the late response
// no longer occupies the link.
func (f *fetcher) handleFetchError(lane replica.Lane, err error) {
	c := &f.loops[lane]
	f.mu.Lock()
	if errors.Is(err, ErrUnreachable) {
		f.pace = pace.New(maxFetchBytes, f.cfg.CallTimeout) // the leader may come back on a different link
	}
	timedOut := c.timedOut && !c.interrupted && lane != replica.Beside
	if timedOut {
		c.renewContext(f.ctx)
	}
	ctx := c.ctx
	f.mu.Unlock()
	if !timedOut || !f.pingLeader(ctx) {
		return
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pace != c.pace {
		return // the other loop also timed out, and has already adapted the pace
	}
	slow := f.pace.Slow()
	f.pace.TimedOut()
	if !slow {
		f.logger.Warn("fetch timed out; the next ones ask for less", "broker", f.leader,
			"bytes", f.pace.Bytes(), "limit", f.pace.Limit())
	}
}

// pingLeader pings the leader until it responds. It returns false if a ping fails other than by a
// timeout, or if ctx is canceled.
func (f *fetcher) pingLeader(ctx context.Context) bool {
	for ctx.Err() == nil {
		pingCtx, cancel := context.WithTimeout(ctx, f.cfg.CallTimeout)
		_, err := f.core.call(pingCtx, f.leader, Message{Kind: KindPing})
		cancel()
		switch {
		case err == nil:
			return true
		case !errors.Is(err, context.DeadlineExceeded):
			return false
		}
	}
	return false
}
