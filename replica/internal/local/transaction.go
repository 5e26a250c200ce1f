package local

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// This file has a partition's side of transactions. The rules are those of package txn.

// maxJoinAge is how long after a Join request its response may be used. It is far below
// [txn.MarkerMemory], so the log still knows any marker that has overtaken the response.
const maxJoinAge = txn.MarkerMemory / 15

// A Join is a coordinator's confirmation that the partition takes part in a transaction (rule T3).
type Join struct {
	Serial int64
	Asked  time.Time // when the request was sent
}

// An opener describes the request that has opened a transaction.
type opener struct {
	name     string
	deferred bool
}

// leaderTransactions is a leader's knowledge of transactions that is not in its log. It ends with the role.
type leaderTransactions struct {
	// decidedBelow is the offset below which all transactions have a final verdict, even if its marker
	// is not committed (rule T14). It can exceed the high watermark.
	decidedBelow atomic.Int64
	// revocableBelow is the end of the latest marker that counts only once it is committed. Only the
	// owner accesses it.
	revocableBelow log.Offset

	openers sync.Map // the opener of each transaction that has begun in this role, by producer ID
}

func (t *leaderTransactions) reset() {
	t.decidedBelow.Store(0)
	t.revocableBelow = 0
	t.openers.Clear()
}

// StableOffset returns the offset below which this replica knows all records, and the markers of their
// transactions, to be committed. It may be called from any goroutine.
func (r *Replica) StableOffset() log.Offset { return r.stableOffsetAt(r.HighWatermark()) }

// stableOffsetAt returns the stable offset for a high watermark that the replica has had.
func (r *Replica) stableOffsetAt(high log.Offset) log.Offset {
	stable := r.Log.Stable(high)
	if stable < high { // only decided records are deleted, even if a new leader cannot tell yet
		stable = max(stable, r.Log.FirstUndeletedOffset())
	}
	return min(stable, high)
}

// readableOffsetAt returns the stable offset that readers get (rule T14). The caller must have loaded
// high before, because a new role resets decidedBelow before it changes the log.
func (r *Replica) readableOffsetAt(high log.Offset) log.Offset {
	return max(r.stableOffsetAt(high), min(high, log.Offset(r.transactions.decidedBelow.Load())))
}

// admitTransactionalBatch returns OK if a transactional batch may go on to the sequence check. A
// batch that would open a transaction in the log needs a Join that no marker has overtaken (rule T3),
// unless it may defer that (rule T12).
func (r *Replica) admitTransactionalBatch(now time.Time, p *Producer) partition.Code {
	b := p.Batch
	t, known := r.Log.TransactionOf(b.ProducerID())
	open := known && t.First >= 0
	if known && (b.ProducerEpoch() < t.ProducerEpoch || open && b.ProducerEpoch() == t.ProducerEpoch) {
		return partition.OK // the sequence check refuses an old epoch
	}
	if _, duplicate, _ := r.Log.CheckProducer(b); duplicate {
		return partition.OK
	}
	switch {
	case p.DeferJoin && !open && (!known || b.ProducerEpoch() > t.ProducerEpoch):
		return partition.OK
	case p.Join == Join{}:
		// Each Join writes to the coordinator's log, so retries would use up the space for verdicts.
		if err := r.withSpace(p, b, func() error { return r.Log.CheckSpace(b) }); err != nil {
			return r.handleAppendError(err)
		}
		p.NeedsJoin = true
		return partition.TransactionCompleting
	case p.Join.Serial <= t.LastSerial, now.Sub(p.Join.Asked) > maxJoinAge:
		return partition.TransactionCompleting
	case open: // the coordinator has opened a later transaction, so it owes no marker for this one
		return r.abortOrphan(now, t)
	}
	return partition.OK
}

// rememberOpener is called for a batch that has just been appended at first. Only the batch that opens a
// transaction counts, because the transactional ID of a later one is not verified.
func (r *Replica) rememberOpener(p *Producer, first log.Offset) {
	if p.Transaction == "" {
		return
	}
	if t, _ := r.Log.TransactionOf(p.Batch.ProducerID()); t.First == first {
		r.transactions.openers.Store(t.ProducerID, opener{p.Transaction, p.Join == Join{}})
	}
}

// writeMarker appends the marker in p.Batch unless it is obsolete (rule T5). In both cases p then
// waits for the log's end, because an earlier copy of the marker may not be committed yet.
func (r *Replica) writeMarker(now time.Time, p *Producer, m log.Marker) partition.Code {
	t, known := r.Log.TransactionOf(m.ProducerID)
	// A coordinator that has lost records repeats serials, and no Join has checked that of a deferred batch.
	endsOpenEpoch := p.EndsEpoch && t.First >= 0 && t.ProducerEpoch == m.ProducerEpoch
	if known && (m.ProducerEpoch < t.ProducerEpoch || m.Serial <= t.LastSerial) && !endsOpenEpoch {
		r.awaitCommitOfLogEnd(p)
		return partition.OK
	}
	if known && t.First >= 0 && t.ProducerEpoch < m.ProducerEpoch { // the verdict is not meant for these batches
		if code := r.abortOrphan(now, t); code != partition.OK {
			return code
		}
	}
	return r.appendMarker(now, p, m.Commit && p.EndsEpoch)
}

// appendMarker appends the marker in p.Batch, and makes p wait for its commit. A final marker is one that
// readers may pass at once (rule T14).
func (r *Replica) appendMarker(now time.Time, p *Producer, final bool) partition.Code {
	b := p.Batch
	first, err := r.Log.Append(r.Leader.Epoch(), b)
	if err != nil {
		return r.handleAppendError(err)
	}
	r.host.Appended(b, Appended{First: first, End: r.Log.End()})
	r.transactions.openers.Delete(b.ProducerID())
	if r.advanceReaders(final) && p.UntilReadable {
		p.End, p.Batch = r.Log.End(), nil
		p.Done(partition.OK)
	} else {
		r.awaitCommitOfLogEnd(p)
	}
	r.Step(now, replica.Appended{End: p.End})
	r.FlushInline(now)
	return partition.OK
}

// advanceReaders lets readers pass the marker at the log's end if it is final, and reports whether it did.
// All earlier markers must be final or committed too, which is unknown for those of earlier leaders.
func (r *Replica) advanceReaders(final bool) bool {
	t, decided := &r.transactions, r.Log.End()
	if !final {
		t.revocableBelow = decided
	}
	if r.HighWatermark() < max(t.revocableBelow, r.Role().Begin) {
		return false
	}
	if open := r.Log.OpenTransactions(); len(open) > 0 {
		decided = open[0].First
	}
	t.decidedBelow.Store(int64(decided))
	return true
}

// OverdueTransactions returns the open transactions about which the leader must ask their
// coordinators (rules T9 and T13). One without a committed batch blocks no reader yet, so the question must not
// get it aborted (rule T16). It may be called from any goroutine.
func (r *Replica) OverdueTransactions(now time.Time) []log.ProducerTransaction {
	high := r.HighWatermark()
	return slices.DeleteFunc(r.Log.OpenTransactions(), func(t log.ProducerTransaction) bool {
		return t.First >= high || now.Sub(t.Opened).Abs() < txn.UnjoinedCheckInterval // the clock may have been set back
	})
}

// OrphanRequest returns the question about an overdue transaction. It may be called from any goroutine.
func (r *Replica) OrphanRequest(now time.Time, t log.ProducerTransaction) txn.ResolveRequest {
	req := txn.ResolveRequest{
		ProducerID: t.ProducerID, Participant: txn.Participant{Partition: r.ID},
		MayBeUnjoined: true, Epoch: t.ProducerEpoch, AgeMs: now.Sub(t.Opened).Abs().Milliseconds(),
	}
	if o, ok := r.transactions.openers.Load(t.ProducerID); ok {
		req.Name = o.(opener).name
	}
	return req
}

// AbortOrphan aborts a transaction whose coordinator owes no marker for it. The transaction must
// have been open, in the role in, before the coordinator was asked. AbortOrphan does nothing if the
// transaction or the role has ended since. The owner calls it.
func (r *Replica) AbortOrphan(now time.Time, in *Role, asked log.ProducerTransaction) {
	t, known := r.Log.TransactionOf(asked.ProducerID)
	if r.Leader != nil && r.Role() == in && known && t.First == asked.First {
		_ = r.abortOrphan(now, t) // after a failure, the transaction is still overdue at the next check
	}
}

// abortOrphan appends an abort marker for an open transaction. The marker repeats the log's last
// serial, so that it makes none of the coordinator's markers obsolete.
func (r *Replica) abortOrphan(now time.Time, t log.ProducerTransaction) partition.Code {
	abort := log.Marker{ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch, Serial: t.LastSerial}
	report := r.host.OrphanAborted
	if r.isLikelyUnjoined(t) {
		report = r.host.UnjoinedAborted
	}
	code := r.appendMarker(now, &Producer{Batch: abort.Batch(now.UnixMilli()), Done: func(code partition.Code) {
		if code == partition.OK {
			report(t)
		}
	}}, false)
	if code == partition.OK && r.Leader == nil {
		return partition.NotLeader // the inline flush has failed
	}
	if code == partition.OK {
		r.ScheduleFlush()
	}
	return code
}

// isLikelyUnjoined reports whether an orphan has deferred its Join or, if it began under another leader,
// whether the partition has lost no records since.
func (r *Replica) isLikelyUnjoined(t log.ProducerTransaction) bool {
	if o, ok := r.transactions.openers.Load(t.ProducerID); ok {
		return o.(opener).deferred
	}
	began, _ := r.Log.EpochAt(t.First)
	return r.State.LossyEpoch <= began
}
