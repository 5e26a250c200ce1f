package node

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/replica"
)

// runClock drives the periodic work of all partitions from a single ticker: lag checks, retries of
// lost proposals, background flushes for topics that acknowledge before syncing, session expiry,
// and retries after a full disk.
func (n *Node) runClock() {
	ticker := time.NewTicker(max(min(n.cfg.ReplicaLag/2, time.Second), time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-n.ctx.Done():
			return
		case <-ticker.C:
		}
		for _, r := range n.env.tickList.take() {
			r.tickScheduled.Store(false)
			r.submit(tickOp{})
			r.FlushDirty()
		}
		now := time.Now()
		n.checkDiskSpaceFreed()
		n.logOfflinePartitions(now)
		n.followerSessions.expireIdle(now.Add(-n.cfg.SessionTimeout))
		n.consumerSessions.expireIdle(now.Add(-sessionIdleTimeout))
		n.runScheduledRetry()
		n.markDirty(n.takeRebuildRetries()...)
	}
}

// tickList holds the replicas that need attention at the next clock tick, because a follower is
// lagging, a message must be resent or a flush is due. Idle replicas are not listed, so they add no
// cost to a tick.
type tickList struct {
	mu   sync.Mutex // guards list
	list []*Replica
}

func (d *tickList) add(replicas ...*Replica) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.list = append(d.list, replicas...)
}

// take returns and clears the list. A replica that needs another tick must be added again.
func (d *tickList) take() []*Replica {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := d.list
	d.list = nil
	return list
}

// scheduleTick adds the replica to the tick list, unless it is already there.
func (r *Replica) scheduleTick() {
	if !r.tickScheduled.Load() && !r.tickScheduled.Swap(true) {
		r.env.tickList.add(r)
	}
}

// tickOp lets a leader check its timeouts: a follower may be lagging, or a message may need to be
// resent.
type tickOp struct{}

func (tickOp) perform(r *Replica, now time.Time) {
	if r.Leader != nil && r.Leader.NeedsTick() {
		r.Step(now, replica.Tick{})
	}
}
