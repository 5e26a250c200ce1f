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
	commits    []pendingCommit
	tombstones []samsa.Record
	waitLogs   []*waitLog // those of tombstones
	barrier    outputBarrier
}

// An outputState says where the uncommitted output of a partition is.
type outputState struct{ inOutbox, inTransaction bool }

func (s *partitionState) hasUncommittedOutput() bool {
	return s.output.inOutbox || s.output.inTransaction
}

func (o *outbox) isEmpty() bool { return o.current == nil && len(o.partitions) == 0 }

// pausesDispatch reports whether new handlers must wait for a transaction.
func (o *outbox) pausesDispatch() bool { return o.stalled || o.bytes >= maxOutboxBytes }

// acceptOutput adds the output of a successful handler call to the outbox, unless one of its partitions
// has been dropped. The caller must hold r.mu, and complete the records before it releases that.
func (r *runner) acceptOutput(output *outputChunk, attempts ...attempt) (accepted bool) {
	if slices.ContainsFunc(attempts, func(a attempt) bool { return a.partition.noLongerAssigned }) {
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
		if s := a.partition; !s.output.inOutbox {
			s.output.inOutbox, o.partitions = true, append(o.partitions, s)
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
	t := &transaction{records: o.records, barrier: o.barrier}
	o.barrier = outputBarrier{}
	for _, s := range o.partitions {
		s.output = outputState{inTransaction: true}
		s.wait.heldCommit = nil // it is older, and must not follow
		r.moveWaitingRecords(s, now, false)
		t.commits = append(t.commits, pendingCommit{s, s.window.Position(now), s.window.Version(), s.window.PendingWrites()})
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
	for _, d := range t.commits {
		s := d.partition
		s.committedPositionVersion, s.committedOffset = d.positionVersion, d.position.Offset
		if s.output.inTransaction = false; !s.output.inOutbox {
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
		for _, d := range t.commits {
			if !d.partition.output.inOutbox {
				dropped = append(dropped, d.partition)
			}
		}
	}
	r.outbox = outbox{closed: r.outbox.closed}
	var kept []samsa.TopicPartition
	for _, s := range dropped {
		if s != leaving && !s.revoking && !r.stopping {
			kept = append(kept, s.tp)
		}
		s.output, s.revoking = outputState{}, true // no attempt may start while the others are dropped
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
	done := func() bool { return !slices.ContainsFunc(states, (*partitionState).hasUncommittedOutput) }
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
