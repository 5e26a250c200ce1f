package local

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A Producer is a produce request with one batch. After the append it waits until the batch is as
// durable as Acks requires.
type Producer struct {
	Epoch log.Epoch // the leader epoch in the request; Produce sets it to the current one
	Acks  partition.Acks
	Batch log.Batch // nil once the batch has been appended
	Early bool      // the batch is out of order and waits in the reorder buffer
	First log.Offset
	End   log.Offset
	// ExpectedEnd, unless it is nil, is the log end at which the batch must be appended. If the log
	// ends elsewhere, Produce appends nothing, sets First and End to the actual end, and the request
	// waits until that is committed.
	ExpectedEnd *log.Offset
	// Unsequenced lets the batch have any sequence. It still counts as a duplicate of a recent batch with the same.
	Unsequenced bool
	// Join is the coordinator's response for a transactional batch, or zero if it has not been asked.
	// If Produce refuses the batch for lack of one, it sets NeedsJoin.
	Join      Join
	NeedsJoin bool
	// Transaction is the transactional ID of the request, and DeferJoin its flag (rule T12 of package txn).
	Transaction string
	DeferJoin   bool
	// NewWork and Purpose are those of the request. Buffered means that the log has agreed to append without a disk call.
	NewWork  bool
	Purpose  partition.Purpose
	Buffered bool
	// EndsEpoch and UntilReadable are those of a marker's txn.MarkRequest.
	EndsEpoch     bool
	UntilReadable bool
	// MayResume lets the batch have any sequence if the log may have forgotten its producer. For Since,
	// see [log.Log.MayHaveForgotten].
	MayResume bool
	Since     time.Time
	// AppendTime is the timestamp that the leader has given to the records, or 0 if it kept theirs.
	AppendTime int64
	// Done is called with the result. If Early is set, OK means that the batch can be retried. Done
	// must not block or call the replica.
	Done func(partition.Code)
}

// waitingProducers holds the produce requests that are waiting at a leader.
type waitingProducers struct {
	awaitingCommit []*Producer // waiting for the high watermark, sorted by End
	awaitingFlush  []*Producer // waiting only for the leader's flush, sorted by End
	outOfOrder     replica.ReorderBuffer[*Producer]
}

// Produce appends a producer's batch or a coordinator's marker. The owner calls it, and completes
// waiting requests afterwards. Every error code except StorageFailed guarantees that nothing was written.
func (r *Replica) Produce(now time.Time, p *Producer) partition.Code {
	if r.Leader == nil {
		return partition.NotLeader // also after a disk failure
	}
	if code := r.Leader.Admit(p.Epoch, p.Acks); code != partition.OK {
		return code
	}
	p.Epoch = r.Leader.Epoch()
	switch {
	case p.ExpectedEnd != nil && *p.ExpectedEnd != r.Log.End():
		r.awaitCommitOfLogEnd(p)
		return partition.OK
	case p.ExpectedEnd != nil && len(r.Log.OpenTransactions()) > 0:
		// The sender cannot have read the undecided records. Their marker will move the end, and a
		// retry then gets the conflict.
		return partition.NotAvailable
	case len(p.Batch) >= log.BatchOverhead && p.Batch.Transactional():
		if m, ok := p.Batch.Marker(); ok {
			return r.writeMarker(now, p, m)
		}
		if code := r.admitTransactionalBatch(now, p); code != partition.OK {
			return code
		}
	}
	at, appendTime, err := r.appendWithTimestamps(now, p)
	if err != nil {
		code := r.handleAppendError(err)
		if code == partition.OutOfSequence || code == partition.UnknownProducer {
			p.Early = r.waitingProducers.outOfOrder.Wait(p.Batch, p)
		}
		return code
	}
	p.First, p.End, p.AppendTime = at.First, at.End, appendTime
	if next, ok := r.waitingProducers.outOfOrder.Next(p.Batch); ok {
		next.Done(partition.OK)
	}
	if !at.Known {
		r.host.Appended(p.Batch, at)
		r.rememberOpener(p, at.First)
	}
	p.Batch = nil // the caller may reuse the buffer
	switch {
	case p.Acks == partition.AcksAll:
		r.waitingProducers.awaitingCommit = p.insertInto(r.waitingProducers.awaitingCommit)
	case r.WaitsAfterAppend(p.Acks):
		r.waitingProducers.awaitingFlush = p.insertInto(r.waitingProducers.awaitingFlush)
	}
	if !at.Known {
		r.Step(now, replica.Appended{End: p.End})
		r.FlushInline(now)
	}
	return partition.OK
}

// handleAppendError reacts to a failed or full disk, and returns the code for the producer.
func (r *Replica) handleAppendError(err error) partition.Code {
	if errors.Is(err, ErrFollowerFull) {
		return partition.DiskFull
	}
	code := replica.WriteCode(err)
	switch code {
	case partition.StorageFailed:
		r.Fail(err)
	case partition.DiskFull:
		r.host.DiskFull(false)
	default:
	}
	return code
}

// awaitCommitOfLogEnd makes p wait until the log is committed up to its present end.
func (r *Replica) awaitCommitOfLogEnd(p *Producer) {
	p.First, p.End, p.AppendTime, p.Batch = r.Log.End(), r.Log.End(), 0, nil
	r.waitingProducers.awaitingCommit = p.insertInto(r.waitingProducers.awaitingCommit)
}

// WaitsAfterAppend reports whether a producer with these acks has to wait for a commit or a flush
// after the append.
func (r *Replica) WaitsAfterAppend(acks partition.Acks) bool {
	return acks == partition.AcksAll || acks == partition.AcksLeader && r.Topic.Durability == partition.Synced
}

// insertInto inserts p into waiters, which is sorted by End.
func (p *Producer) insertInto(waiters []*Producer) []*Producer {
	i := len(waiters)
	for i > 0 && waiters[i-1].End > p.End { // only a retried batch can end before those already waiting
		i--
	}
	return slices.Insert(waiters, i, p)
}

// Withdraw removes a producer that has stopped waiting.
func (r *Replica) Withdraw(p *Producer) {
	same := func(other *Producer) bool { return other == p }
	r.waitingProducers.awaitingCommit = slices.DeleteFunc(r.waitingProducers.awaitingCommit, same)
	r.waitingProducers.awaitingFlush = slices.DeleteFunc(r.waitingProducers.awaitingFlush, same)
	r.waitingProducers.outOfOrder.Leave(p)
}

// HasProducers reports whether any producer is waiting for a commit or a flush.
func (r *Replica) HasProducers() bool {
	return len(r.waitingProducers.awaitingCommit)+len(r.waitingProducers.awaitingFlush) > 0
}

// AnswerProducers completes the producers whose batch is below the high watermark, or below the
// flushed offset if they wait only for the leader. The host calls it after each input.
func (r *Replica) AnswerProducers() {
	if r.Leader == nil {
		return
	}
	if len(r.waitingProducers.awaitingCommit) > 0 {
		r.waitingProducers.awaitingCommit = completeProducersUpTo(r.waitingProducers.awaitingCommit, r.HighWatermark(), r.Leader.CommitCode())
	}
	if len(r.waitingProducers.awaitingFlush) > 0 {
		r.waitingProducers.awaitingFlush = completeProducersUpTo(r.waitingProducers.awaitingFlush, r.Log.Flushed(), partition.OK)
	}
}

// failProducers completes all waiting producers with code. Those in the reorder buffer get
// NotLeader, because their batches were not written.
func (r *Replica) failProducers(code partition.Code) {
	r.waitingProducers.awaitingCommit = completeProducersUpTo(r.waitingProducers.awaitingCommit, math.MaxInt64, code)
	r.waitingProducers.awaitingFlush = completeProducersUpTo(r.waitingProducers.awaitingFlush, math.MaxInt64, code)
	for _, p := range r.waitingProducers.outOfOrder.All() {
		p.Done(partition.NotLeader)
	}
}

// completeProducersUpTo completes the producers whose batches end at or before end, and returns the
// others.
func completeProducersUpTo(waiters []*Producer, end log.Offset, code partition.Code) []*Producer {
	n := 0
	for n < len(waiters) && waiters[n].End <= end {
		waiters[n].Done(code)
		n++
	}
	return slices.Delete(waiters, 0, n)
}
