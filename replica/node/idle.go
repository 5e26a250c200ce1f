package node

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// An idle broker has no timer except for work that is pending. Each background loop gets a tick after
// a replica or the metadata has changed, and requests further ones for its own deadlines. Long polls
// from this process are parked.

// idleState is the state with which a node sleeps and wakes. It is safe for concurrent use.
type idleState struct {
	tickers    tickers
	heartbeat  atomic.Pointer[idle.Poll]  // the broker's latest heartbeat
	idlePeriod atomic.Pointer[idlePeriod] // nil if nobody has asked since the last change

	changedSinceCheckpoint atomic.Bool
}

// tickers holds the tickers of the background loops.
type tickers struct {
	periodicTasks, slackAnnouncements *idle.Ticker

	// These loops examine the logs.
	highWatermarks, checkpoints, retention, compaction, orphans *idle.Ticker
}

func newTickers(cfg *Config) tickers {
	now := time.Now()
	return tickers{
		periodicTasks:      idle.NewTicker(now, max(min(cfg.ReplicaLag/2, time.Second), time.Millisecond)),
		slackAnnouncements: idle.NewTicker(now, max(cfg.HeartbeatInterval/2, time.Millisecond)),

		highWatermarks: idle.NewTicker(now, watermarkCheckpointInterval),
		checkpoints:    idle.NewTicker(now, logCheckpointInterval),
		retention:      idle.NewTicker(now.Add(firstCleanupDelay), retention.CleanupInterval),
		compaction:     idle.NewTicker(now.Add(firstCleanupDelay), retention.CleanupInterval),
		orphans:        idle.NewTicker(now, txn.UnjoinedCheckInterval),
	}
}

// requestLogMaintenance requests a round of each loop that examines the logs.
func (t *tickers) requestLogMaintenance() {
	t.highWatermarks.Request()
	t.checkpoints.Request()
	t.retention.Request()
	t.compaction.Request()
	t.orphans.Request()
}

// onEachTick calls do at each tick, until the node stops. do returns when it has more work, or zero.
func (c *sharedNodeState) onEachTick(ticker *idle.Ticker, do func() (next time.Time)) {
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			ticker.RequestAt(do())
		case <-c.ctx.Done():
			return
		}
	}
}

// nextTickIf returns the deadline that requests the next tick if pending is true, and otherwise none.
func nextTickIf(pending bool) time.Time {
	if pending {
		return time.Now()
	}
	return time.Time{}
}

// An idlePeriod lasts while the broker's heartbeat is parked and no replica changes.
type idlePeriod struct {
	ctx context.Context
	end context.CancelFunc
}

// WhileIdle returns a context that ends when a replica, the metadata or the controller changes, or
// when the broker's lease starts to run out. It returns nil unless the broker's heartbeat is parked.
// The broker parks the polls of clients and followers for that long.
func (n *Node) WhileIdle() context.Context {
	for {
		current := n.idlePeriod.Load()
		if current != nil && current.ctx.Err() == nil {
			return current.ctx
		}
		parked := n.heartbeat.Load().WhileParked()
		if parked == nil || parked.Err() != nil || n.diskStalled.isSet() {
			return nil
		}
		next := new(idlePeriod)
		if next.ctx, next.end = context.WithCancel(parked); !n.idlePeriod.CompareAndSwap(current, next) {
			next.end()
		}
	}
}

// noteChange wakes everything that depends on the state of the replicas. It follows each change.
func (s *idleState) noteChange() {
	if !s.changedSinceCheckpoint.Load() { // a store would make all partitions contend for one cache line
		s.changedSinceCheckpoint.Store(true)
	}
	s.tickers.requestLogMaintenance()
	if p := s.idlePeriod.Load(); p != nil {
		p.end()
		s.idlePeriod.CompareAndSwap(p, nil)
	}
}

// resumeHeartbeat has the broker send another heartbeat, which also ends the idle period.
func (s *idleState) resumeHeartbeat() { s.heartbeat.Load().Resume() }
