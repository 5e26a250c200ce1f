package node

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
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

// resignAll ends the roles of all replicas, which wakes every waiting caller.
func (n *Node) resignAll() {
	for _, r := range n.allReplicas() {
		r.runAsOwner(func(time.Time) {
			r.Leave(partition.Resigned)
			r.retire()
		})
	}
}

// retire publishes that the replica no longer has a role.
func (r *Replica) retire() {
	r.Retire()
	r.notifyRoleChange()
}

// workerGroup tracks the goroutines that the node waits for when it stops. It also holds the node's
// counters.
type workerGroup struct {
	counters counters
	mu       sync.Mutex // guards closed
	closed   bool
	wg       sync.WaitGroup
}

// Go runs f in a new goroutine, or on the calling goroutine once the group is closed. The node's
// context is canceled by then, so f must check it before waiting for a replica that its caller may
// own.
func (w *workerGroup) Go(f func()) {
	w.mu.Lock()
	if w.closed {
		w.mu.Unlock()
		f()
		return
	}
	w.wg.Add(1)
	w.mu.Unlock()
	go func() {
		defer w.wg.Done()
		f()
	}()
}

func (w *workerGroup) close() {
	w.mu.Lock()
	w.closed = true
	w.mu.Unlock()
	w.wg.Wait()
}

// Stats is a snapshot of a node's counters.
type Stats struct {
	Replicas int      // partitions with a replica on this broker
	Leading  int      // partitions that this broker leads
	Parked   int      // wait-list entries of delayed requests and fetch sessions, across all replicas
	Work     *Work    // totals since the start; nil if there has been no traffic
	Disk     *DiskUse // measured after an earlier call; nil until the first measurement completes
}

// Stats returns the node's current counters.
func (n *Node) Stats() Stats {
	s := Stats{Work: n.workers.counters.snapshot(), Disk: n.diskUse()}
	for _, r := range n.allReplicas() {
		s.Replicas++
		if r.Role().Leads {
			s.Leading++
		}
		s.Parked += len(r.Waiting())
	}
	return s
}
