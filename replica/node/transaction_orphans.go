package node

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
)

// coordinatorTimeout limits a ResolveTransaction request.
const coordinatorTimeout = 5 * txn.MaxWait

// An openTransaction identifies a transaction in a leader's log.
type openTransaction struct {
	role  *local.Role
	first log.Offset
}

// An orphanCheck is the latest ResolveTransaction request for an open transaction.
type orphanCheck struct {
	sentAt time.Time
	done   atomic.Bool
	joined bool // valid once done
}

// next returns when to examine the transaction again.
func (c *orphanCheck) next(now time.Time) time.Time {
	switch {
	case !c.done.Load():
		return now.Add(time.Nanosecond) // at the next tick
	case c.joined:
		return c.sentAt.Add(txn.OrphanCheckInterval)
	}
	return c.sentAt
}

// runOrphanCheckLoop asks the coordinators about the transactions that stay open (rules T9 and T13).
func (n *Node) runOrphanCheckLoop() {
	if n.transactionCoordinators == nil {
		return
	}
	var running sync.WaitGroup
	defer running.Wait()
	var checks map[openTransaction]*orphanCheck
	n.onEachTick(n.tickers.orphans, func() (next time.Time) {
		now, previous := time.Now(), checks
		checks = make(map[openTransaction]*orphanCheck, len(previous))
		for _, r := range n.allReplicas() {
			role, open := r.Role(), 0
			if role.Leads {
				open = len(r.Log.OpenTransactions())
			}
			if open == 0 {
				continue
			}
			overdue := r.OverdueTransactions(now)
			if len(overdue) < open {
				next = now
			}
			for _, t := range overdue {
				key := openTransaction{role, t.First}
				c := previous[key]
				if c == nil || !c.next(now).After(now) {
					c = &orphanCheck{sentAt: now}
					running.Go(func() {
						c.joined = n.abortIfOrphaned(r, role, t)
						c.done.Store(true)
					})
				}
				checks[key], next = c, times.Earlier(next, c.next(now))
			}
		}
		return next
	})
}

// abortIfOrphaned aborts a leader's open transaction if no marker is owed for it. It reports whether the
// coordinator has the partition as a participant.
func (n *Node) abortIfOrphaned(r *Replica, role *local.Role, t log.ProducerTransaction) (joined bool) {
	ctx, cancel := context.WithTimeout(n.ctx, coordinatorTimeout)
	defer cancel()
	resp, err := n.transactionCoordinators.ResolveTransaction(ctx, r.OrphanRequest(time.Now(), t))
	if err != nil || resp.Code != partition.OK {
		return false
	}
	if !resp.Owed {
		r.submitOp(blockingOp(func(now time.Time) { r.AbortOrphan(now, role, t) }))
	}
	return resp.Owed
}
