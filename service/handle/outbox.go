package handle

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/limits"
)

// The output of a successful handler enters the runner's outbox under the same lock under which its
// window marks the record as finished. From then until a transaction has committed that output, the
// partition has uncommitted output, and these rules apply to it:
//
//   - Its position is committed only in a transaction, together with all output that the position
//     reflects. So are the tombstones of its finished jobs, because they take effect without a commit.
//   - If it is dropped, so are the outbox and all other partitions with uncommitted output, because a
//     batch ties the output of several partitions together. They start again from the group's
//     commits, which the coordinator withholds while a transaction may still change them.

// These bound the size of the output for the next transaction above which no handler starts. The runner's
// memoryShare chooses between them. Low disk space can demand less; see [limits.TransactionBytes].
const (
	minOutboxBytes = 1 << 20
	maxOutboxBytes = 8 << 20
)

// capacityPollInterval is how soon a finished call that waits for the outbox notices a stop or a revocation.
const capacityPollInterval = time.Second

// An outbox holds the uncommitted output of a runner. Its methods in this file require the
// monitor. Those in outbox_transaction.go serve the outputCommitter, and acquire it.
type outbox struct {
	*member
	mu         *monitor
	dispatcher *dispatcher   // continues when a backlog ends
	mover      *waitLogMover // writes the entries that positions rely on
	trigger    trigger       // wakes the outputCommitter
	urgent     trigger       // ends its pause for hot keys
	share      memoryShare

	dropPartition func(*partitionState)
	beginReload   func(samsa.TopicPartition)

	uncommittedOutput
	denial denialPause
	closed bool                          // no further transaction will run
	marked map[samsa.TopicPartition]bool // with state, the partitions that have been in a transaction
	sentTo outputTopics
}

// uncommittedOutput is the content of an outbox.
type uncommittedOutput struct {
	records    []samsa.Record    // the output for the next transaction
	runs       keylessRuns       // of records
	reports    []samsa.Record    // of finished jobs; they precede records, in which a job may send its successor
	addressed  []samsa.Record    // further output, whose partitions are set
	bytes      int               // the memory of all output, and of the changed values
	updates    int               // the changes of values, of which the last one per key is written
	partitions []*partitionState // the partitions that it came from
	barrier    outputBarrier     // for the handlers that read it
	current    *transaction      // the transaction that is being committed, or nil

	lastErr error // the latest failure of current
	stalled bool  // current fails persistently, so no handler starts

	diskLimitBytes int // the output for which the brokers had space in the previous transaction; 0 before the first
}

func (o *outbox) isEmpty() bool { return o.current == nil && len(o.partitions) == 0 }

// failure returns the latest error of the current transaction, or nil.
func (o *outbox) failure() error { return o.lastErr }

// isBacklogged reports whether new handlers must wait for a transaction, or for a permission.
func (o *outbox) isBacklogged() bool {
	return o.stalled || o.denial.resume != nil || o.mustStaySmall() || o.bytes >= minOutboxBytes && o.bytes >= o.share.of(maxOutboxBytes)
}

// mustStaySmall reports whether the next transaction has all the output for which the disks have space.
func (o *outbox) mustStaySmall() bool {
	return o.bytes >= max(o.diskLimitBytes, limits.MinTransactionBytes)
}

// awaitCapacity keeps the result of a finished call for a later transaction while mustStaySmall is true. Pausing
// the dispatcher is not enough, because many calls may be running. It releases the monitor while it waits.
func (o *outbox) awaitCapacity(s *partitionState) {
	done := func() bool {
		isLeaving := s.ownership != owned || o.dispatcher.isStopping()
		return !o.mustStaySmall() || o.closed || s.ctx.Err() != nil || o.stalled && isLeaving
	}
	for !done() {
		o.urgent.fire()
		o.mu.await(capacityPollInterval, done)
	}
}

// accept adds the output of a successful handler call to the outbox, unless one of its partitions has
// been dropped. The caller must complete the records before it releases the monitor.
func (o *outbox) accept(output *outputChunk, attempts ...attempt) (accepted bool) {
	if slices.ContainsFunc(attempts, func(a attempt) bool { return a.partition.isGone() }) {
		return false
	}
	if o.isEmpty() {
		o.trigger.fire()
	}
	before := len(o.records)
	o.records, o.bytes = output.appendTo(o.records), o.bytes+output.bytes
	o.barrier.add(o.records[before:])
	o.runs.add(o.records[before:])
	o.sendOrder.Accept(o.records[before:])
	for _, a := range attempts {
		s := a.partition
		first := s.commits.addOutput()
		if first {
			o.partitions = append(o.partitions, s)
			s.window.HoldTombstones()
		}
	}
	return true
}

// addReport adds the report of a job whose partition accept has taken.
func (o *outbox) addReport(report samsa.Record) {
	o.reports = append(o.reports, report)
	o.bytes += recordOverheadBytes + recordSize(&report)
}

// discard empties the outbox, and drops the partitions with uncommitted output. It reloads those that
// the member keeps, except for leaving, which may be nil.
func (o *outbox) discard(leaving *partitionState) {
	dropped, barrier := o.partitions, o.barrier
	defer barrier.release() // after the contexts of the waiting handlers are canceled
	if t := o.current; t != nil {
		defer t.barrier.release()
		for _, s := range t.partitions {
			if !slices.Contains(dropped, s) {
				dropped = append(dropped, s)
			}
		}
	}
	o.uncommittedOutput = uncommittedOutput{}
	var kept []samsa.TopicPartition
	for _, s := range dropped {
		s.commits.discardOutput()
		if s.ownership != owned {
			continue
		}
		o.setOwnership(s, handingOver) // no attempt may start while the others are dropped
		if s != leaving && !o.dispatcher.isStopping() {
			kept = append(kept, s.tp)
		}
	}
	for _, s := range dropped {
		o.dropPartition(s)
	}
	for _, tp := range kept {
		o.beginReload(tp)
		o.trigger.fire()
	}
}

// awaitOutput waits until the given partitions have no uncommitted output, for at most timeout. It
// reports whether that is so.
func (o *outbox) awaitOutput(timeout time.Duration, states ...*partitionState) (committed bool) {
	done := func() bool {
		return !slices.ContainsFunc(states, func(s *partitionState) bool { return s.commits.hasUncommittedOutput() })
	}
	o.urgent.fire()
	o.mu.await(timeout, func() bool { return done() || o.stalled || o.closed })
	return done()
}

// commitOrDiscard gives the output of partitions that the member is leaving some time to commit.
func (o *outbox) commitOrDiscard(timeout time.Duration, leaving []*partitionState) {
	if !o.awaitOutput(timeout, leaving...) {
		o.cfg.Logger.Warn("last commit of output failed; its records may be handled again", "group", o.cfg.Group, "error", o.lastErr)
		o.discard(nil)
	}
}

// close records that no further transaction will run, so that awaitOutput does not wait for one.
func (o *outbox) close() { o.closed = true }
