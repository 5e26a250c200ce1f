package handle

import (
	"slices"
	"time"

	"github.com/samsalog/samsa"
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

// maxOutboxBytes is the size of the output for the next transaction above which no handler starts.
const maxOutboxBytes = 8 << 20

// An outbox holds the uncommitted output of a runner. It is guarded by runner.mu.
type outbox struct {
	records    []samsa.Record    // the output for the next transaction
	bytes      int               // their memory
	partitions []*partitionState // the partitions that it came from
	barrier    outputBarrier     // for the handlers that read it
	current    *transaction      // the transaction that is being committed, or nil

	lastErr error // the latest failure of current
	stalled bool  // current fails persistently, so no handler starts
	closed  bool  // no further transaction will run
}

// A transaction is the content of an outbox at one moment. It is repeated until it commits.
type transaction struct {
	records    []samsa.Record
	partitions []*partitionState
	positions  []samsa.Position // of partitions
	tombstones []samsa.Record
	waitLogs   []*waitLog // those of tombstones
	barrier    outputBarrier
}

// hasVerdict reports whether v is the verdict on one of t's positions. The caller must hold the monitor.
func (t *transaction) hasVerdict(v verdict) bool {
	return slices.ContainsFunc(t.partitions, func(s *partitionState) bool { return s.commits.transactionVerdict() == v })
}

func (o *outbox) isEmpty() bool { return o.current == nil && len(o.partitions) == 0 }

// pausesDispatch reports whether new handlers must wait for a transaction.
func (o *outbox) pausesDispatch() bool { return o.stalled || o.bytes >= maxOutboxBytes }

// acceptOutput adds the output of a successful handler call to the outbox, unless one of its partitions
// has been dropped. The caller must hold r.mu, and complete the records before it releases that.
func (r *runner) acceptOutput(output *outputChunk, attempts ...attempt) (accepted bool) {
	if slices.ContainsFunc(attempts, func(a attempt) bool { return a.partition.isGone() }) {
		return false
	}
	o := &r.outbox
	if o.isEmpty() {
		r.wakeOutputCommitter()
	}
	before := len(o.records)
	o.records, o.bytes = output.appendTo(o.records), o.bytes+output.bytes
	o.barrier.add(o.records[before:])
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

func (r *runner) wakeOutputCommitter() {
	select {
	case r.outputTrigger <- struct{}{}:
	default:
	}
}

// beginTransaction moves the content of the outbox to a transaction, together with the positions that
// reflect it. It returns nil if the outbox is empty. The caller must hold r.commitLock and r.mu.
func (r *runner) beginTransaction(now time.Time) *transaction {
	o := &r.outbox
	if len(o.partitions) == 0 {
		return nil
	}
	t := &transaction{records: o.records, partitions: o.partitions, barrier: o.barrier}
	o.barrier = outputBarrier{}
	for _, s := range o.partitions {
		r.moveWaitingRecords(s, now, false)
		latest := s.snapshot(now)
		s.commits.beginTransaction(latest)
		t.positions = append(t.positions, latest.position)
		if tombstones := s.window.TakeTombstones(); len(tombstones) > 0 {
			s.wait.log.address(tombstones)
			t.tombstones, t.waitLogs = append(t.tombstones, tombstones...), append(t.waitLogs, s.wait.log)
		}
	}
	o.records, o.bytes, o.partitions, o.current = nil, 0, nil, t
	r.dispatchToWorkers(now)
	return t
}

// completeTransaction records that t has committed. The caller must hold r.mu.
func (r *runner) completeTransaction(t *transaction, now time.Time) {
	o := &r.outbox
	if o.current != t {
		return
	}
	o.current, o.lastErr, o.stalled = nil, nil, false
	t.barrier.release()
	for _, s := range t.partitions {
		s.commits.completeTransaction()
		if !s.commits.hasUncommittedOutput() {
			s.window.ReleaseTombstones()
			r.moveWaitingRecords(s, now, false)
		}
	}
	r.dispatchToWorkers(now)
	r.progress.Broadcast()
}

// discardOutput empties the outbox, and drops the partitions with uncommitted output. It reloads those that
// the member keeps, except for leaving, which may be nil. The caller must hold r.mu.
func (r *runner) discardOutput(leaving *partitionState) {
	dropped, barrier := r.outbox.partitions, r.outbox.barrier
	defer barrier.release() // after the contexts of the waiting handlers are canceled
	if t := r.outbox.current; t != nil {
		defer t.barrier.release()
		for _, s := range t.partitions {
			if !slices.Contains(dropped, s) {
				dropped = append(dropped, s)
			}
		}
	}
	r.outbox = outbox{closed: r.outbox.closed}
	var kept []samsa.TopicPartition
	for _, s := range dropped {
		s.commits.discardOutput()
		if s.ownership != owned {
			continue
		}
		r.setOwnership(s, handingOver) // no attempt may start while the others are dropped
		if s != leaving && !r.stopping {
			kept = append(kept, s.tp)
		}
	}
	for _, s := range dropped {
		r.dropPartition(s)
	}
	for _, tp := range kept {
		r.beginReload(tp)
	}
}

// awaitOutput waits until the given partitions have no uncommitted output, for at most timeout. It
// reports whether that is so. The caller must hold r.mu.
func (r *runner) awaitOutput(timeout time.Duration, states ...*partitionState) (committed bool) {
	done := func() bool {
		return !slices.ContainsFunc(states, func(s *partitionState) bool { return s.commits.hasUncommittedOutput() })
	}
	r.awaitProgress(timeout, func() bool { return done() || r.outbox.stalled || r.outbox.closed })
	return done()
}

// commitOrDiscardOutput gives the output of partitions that the member is leaving some time to commit.
// The caller must hold r.mu.
func (r *runner) commitOrDiscardOutput(timeout time.Duration, leaving []*partitionState) {
	if !r.awaitOutput(timeout, leaving...) {
		r.cfg.Logger.Warn("last commit of output failed; its records may be handled again", "group", r.cfg.Group, "error", r.outbox.lastErr)
		r.discardOutput(nil)
	}
}
