package node

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
)

// This file lets a read of the latest committed state ignore the transactions without a verdict
// (rule T19 of package txn).

const (
	// maxVerdictRequests limits the concurrent requests of one check.
	maxVerdictRequests = 16
	// undecidedScanBytes limits one read of the log.
	undecidedScanBytes = 1 << 20
)

// CommittedEnd returns an offset from which no record below high was committed before the call, in a
// partition that this broker leads. It waits until readers can reach that offset without the end of
// a transaction, and returns NotAvailable if that takes seconds.
func (n *Node) CommittedEnd(ctx context.Context, id partition.ID, epoch log.Epoch, high log.Offset) (log.Offset, partition.Code) {
	r, role, code := n.servingReplica(ctx, id, epoch)
	if code != partition.OK {
		return 0, code
	}
	ctx, cancel := context.WithTimeout(ctx, maxLookupWait)
	defer cancel()
	end, err := n.awaitCommittedEnd(ctx, r, role, high)
	if err != nil {
		return 0, partition.NotAvailable
	}
	return end, partition.OK
}

// awaitCommittedEnd returns high once that is stable, or the first offset of the open transactions
// once a check has shown that nothing from there to high is committed.
func (n *Node) awaitCommittedEnd(ctx context.Context, r *Replica, role *local.Role, high log.Offset) (log.Offset, error) {
	if r.StableOffset() >= high && r.Role() == role {
		return high, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	found := make(chan log.Offset, 1)
	timer := time.AfterFunc(r.verdictCheckDelay(), func() {
		if first, ok := n.undecidedCheckerOf(r, role).await(ctx, high); ok {
			found <- first
			cancel()
		}
	})
	defer timer.Stop()
	leader := LeaderLog{replica: r, epoch: role.Epoch}
	err := leader.wait(ctx, high, false)
	select {
	case first := <-found:
		return first, nil
	default:
		return high, err
	}
}

// verdictCheckDelay returns the time until the oldest open transaction is worth a check. It is positive.
func (r *Replica) verdictCheckDelay() time.Duration {
	var age time.Duration
	if open := r.Log.OpenTransactions(); len(open) > 0 {
		age = time.Since(open[0].Opened).Abs() // the clock may have been set back
	}
	return max(txn.VerdictCheckInterval-age, time.Nanosecond)
}

// An undecidedRange begins with the oldest open transaction, and has no committed record.
type undecidedRange struct{ first, end log.Offset }

// An undecidedChecker finds the [undecidedRange] of a leader in one role. It runs one check at a time,
// which serves all reads that had arrived when it began. It is safe for concurrent use.
type undecidedChecker struct {
	node    *Node
	replica *Replica
	role    *local.Role
	started atomic.Int64 // the number of checks

	lock      chan struct{}  // guards the fields below
	result    undecidedRange // of the latest check
	notBefore time.Time      // of the next check

	// The log is scanned only once for as long as these transactions stay open.
	scannedOpen []log.ProducerTransaction
	scannedEnd  log.Offset
}

func (n *Node) undecidedCheckerOf(r *Replica, role *local.Role) *undecidedChecker {
	for {
		c := r.undecidedChecker.Load()
		if c != nil && c.role == role {
			return c
		}
		next := &undecidedChecker{node: n, replica: r, role: role, lock: make(chan struct{}, 1)}
		if r.undecidedChecker.CompareAndSwap(c, next) {
			return next
		}
	}
}

// await repeats the check until its range reaches high, and returns the start of that range. It returns
// false if ctx ends first.
func (c *undecidedChecker) await(ctx context.Context, high log.Offset) (first log.Offset, ok bool) {
	earlier := c.started.Load()
	for ctx.Err() == nil {
		select {
		case c.lock <- struct{}{}:
		case <-ctx.Done():
			return 0, false
		}
		if c.started.Load() == earlier || c.result.end < high {
			c.runCheck(ctx, high)
		}
		result, isFresh := c.result, c.started.Load() > earlier
		<-c.lock
		if isFresh && result.end >= high {
			return min(result.first, high), true
		}
	}
	return 0, false
}

// runCheck updates c.result, unless ctx ends during the backoff. The caller must hold the lock.
func (c *undecidedChecker) runCheck(ctx context.Context, high log.Offset) {
	if backoff := time.Until(c.notBefore); backoff > 0 && !sleep.For(ctx, backoff) {
		return
	}
	c.started.Add(1)
	c.result = c.check(ctx, high)
	if c.result.end < high && ctx.Err() == nil {
		c.notBefore = time.Now().Add(txn.VerdictCheckInterval)
	}
}

// check returns a range in which no record was committed before the call. It gives up, and returns
// the zero range, if that could not reach needed.
func (c *undecidedChecker) check(ctx context.Context, needed log.Offset) undecidedRange {
	r := c.replica
	high := r.HighWatermark() // first, so that each transaction below it is in the list or has a marker
	open := slices.DeleteFunc(r.Log.OpenTransactions(), func(t log.ProducerTransaction) bool { return t.First >= high })
	if len(open) == 0 {
		return undecidedRange{}
	}
	end := c.scan(ctx, open, high)
	if end < needed {
		return undecidedRange{}
	}
	end, ok := c.node.limitToUndecided(ctx, r, c.role, open, end)
	if !ok {
		return undecidedRange{}
	}
	return undecidedRange{first: open[0].First, end: end}
}

// limitToUndecided lowers end to the first offset of each transaction in open that may have committed before the
// call. It returns false if the leader cannot tell.
func (n *Node) limitToUndecided(ctx context.Context, r *Replica, role *local.Role, open []log.ProducerTransaction, end log.Offset) (_ log.Offset, ok bool) {
	mayHaveCommitted := make([]bool, len(open))
	parallel.ForEach(len(open), maxVerdictRequests, func(i int) {
		mayHaveCommitted[i] = n.mayBeCommitting(ctx, open[i])
	})
	// A coordinator forgets a commit once its markers are committed. Only a leader that is confirmed
	// after the response is sure to have those. Nor can it have aborted such a commit as an orphan.
	awaitConfirmation := n.ConfirmLeader(ctx, r.ID, role.Epoch)
	if awaitConfirmation() != partition.OK {
		return 0, false
	}
	for i, t := range open {
		if mayHaveCommitted[i] || !r.isStillOpen(t) {
			end = min(end, t.First)
		}
	}
	return end, r.Role() == role // as a follower, the replica may have truncated its log
}

// scan returns the offset of the first committed batch behind the open transactions, or else high. After
// a failed read, it returns the offset that it has reached. Readers report the damage.
func (c *undecidedChecker) scan(ctx context.Context, open []log.ProducerTransaction, high log.Offset) log.Offset {
	r := c.replica
	hasEnded := func(t log.ProducerTransaction) bool { return !slices.Contains(open, t) }
	if len(c.scannedOpen) == 0 || slices.ContainsFunc(c.scannedOpen, hasEnded) {
		c.scannedEnd = open[0].First
	}
	c.scannedOpen = open
	for more := true; more && c.scannedEnd < high && r.env.beginLogSearch(ctx); {
		batches, err := r.Log.Read(c.scannedEnd, high, undecidedScanBytes)
		r.env.endLogSearch()
		if err != nil || len(batches) == 0 {
			break
		}
		c.scannedEnd, more = skipUncommitted(r.Log, open, c.scannedEnd, batches)
	}
	return c.scannedEnd
}

// skipUncommitted advances from over the leading batches that are markers, aborted, or part of an open
// transaction. It reports whether all of them are.
func skipUncommitted(l *log.Log, open []log.ProducerTransaction, from log.Offset, batches []byte) (next log.Offset, all bool) {
	for len(batches) > 0 {
		b, rest, err := log.SplitBatch(batches)
		if err != nil {
			return from, false
		}
		isOpen := b.Transactional() && slices.ContainsFunc(open, func(t log.ProducerTransaction) bool {
			return t.ProducerID == b.ProducerID() && t.First <= b.First()
		})
		if !isOpen && !isHidden(l, b) {
			return from, false
		}
		from, batches = b.Next(), rest
	}
	return from, true
}

// isHidden reports whether a batch is known to have no record for readers.
func isHidden(l *log.Log, b log.Batch) bool {
	visible := log.Batch(l.HideAbortedAndMarkers(b))
	return len(visible) > 0 && visible.Count() == 0
}

func (r *Replica) isStillOpen(t log.ProducerTransaction) bool {
	current, _ := r.Log.TransactionOf(t.ProducerID)
	return current.First == t.First
}

// mayBeCommitting returns false only if the transaction's coordinator has confirmed that it owes no
// commit marker.
func (n *Node) mayBeCommitting(ctx context.Context, t log.ProducerTransaction) bool {
	if n.transactionCoordinators == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, txn.MaxWait)
	defer cancel()
	resp, err := n.transactionCoordinators.CheckVerdict(ctx, txn.VerdictRequest{Producer: txn.Identity{ID: t.ProducerID, Epoch: t.ProducerEpoch}})
	return err != nil || resp.Code != partition.OK || resp.Committing
}
