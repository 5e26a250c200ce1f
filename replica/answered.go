package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// answered takes a leader's answer. The order is part of the protocol: errors, then
// divergence, which ends it, then records, high watermark, log start.
func (f *Follower) answered(now time.Time, in Answered) Output {
	if f.waiting || f.suspended || f.failed != nil || in.Sequence != f.asked ||
		in.Request.Epoch != f.state.Epoch || in.Request.Fetch != f.end || in.Request.LastEpoch != f.lastEpoch {
		return Output{} // it answers a question that is no longer asked
	}
	f.diverges = false
	switch in.Answer.Code {
	case partition.OK:
	case partition.FencedEpoch:
		// The leader knows a newer epoch. So will the metadata here.
		f.suspended = true
		return Output{Suspend: true}
	case partition.OutOfRange:
		return f.outOfRange(now, in.Answer)
	case partition.SnapshotRequired:
		if in.Answer.Start < 0 || in.Answer.Removed <= f.removed {
			return Output{Delay: f.wait(now)} // it does not fit the question
		}
		return f.restart(in.Answer)
	default:
		return Output{Delay: f.wait(now)} // the metadata will settle it
	}
	if in.Answer.Diverging {
		return f.diverged(now, in)
	}
	data := f.behind(in.Data)
	end, err := f.follows(data)
	if err != nil {
		return Output{Fault: err, Delay: f.wait(now)}
	}
	var out Output
	if len(data) > 0 {
		out.Append, out.Lower = data, f.lower(in.Answer)
		f.waiting = true
	}
	f.delay = 0
	f.high = min(max(in.Answer.HighWatermark, f.start), end)
	if in.Answer.Start > f.begins() && in.Answer.Start <= f.high {
		out.Start = new(in.Answer.Start)
	}
	return out
}

// lower returns the value that Removed must have before the records of an answer are appended.
// nil means that Removed stays as it is. A rebuilt copy took Removed from the leader of that
// time, because the records that the tombstones below it delete were gone from that leader's
// log. The leader that the copy follows now may have removed less. It may still have records
// that it removes later, and the tombstones that delete them. The copy has yet to see those
// tombstones.
func (f *Follower) lower(a FetchAnswer) *log.Offset {
	if seen := max(a.Removed, f.end); seen < f.removed {
		return new(seen)
	}
	return nil
}

// behind returns the part of an answer that lies behind this log's end. The leader's compaction
// may have made one filler of several batches. If this log ends or begins between those
// batches, the rest of the filler counts.
func (f *Follower) behind(data []byte) []byte {
	b, rest, err := log.SplitBatch(data)
	if err != nil || b.First() >= f.end || b.Check() != nil {
		return data // it is judged with the others
	}
	if left, ok := b.Rest(f.end); ok {
		return slices.Concat(left, rest)
	}
	return data
}

// follows checks that batches come next after this log, and returns where it then
// ends. Compaction leaves no gaps in this release.
func (f *Follower) follows(data []byte) (log.Offset, error) {
	end, epoch := f.end, f.lastEpoch
	bad := func(err error, format string, args ...any) (log.Offset, error) {
		return 0, &BadAnswerError{ID: f.id, Offset: end, Reason: fmt.Sprintf(format, args...), Err: err}
	}
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err == nil {
			err = b.Check()
		}
		switch {
		case err != nil:
			return bad(err, "no batch")
		case b.First() != end:
			return bad(nil, "batch of offset %d", b.First())
		case b.Next() <= end:
			return bad(nil, "batch without an end")
		case b.Epoch() < epoch || b.Epoch() > f.state.Epoch || b.Epoch() < 0:
			return bad(nil, "batch of epoch %d between %d and %d", b.Epoch(), epoch, f.state.Epoch)
		}
		end, epoch, data = b.Next(), b.Epoch(), rest
	}
	return end, nil
}

// diverged cuts the log where it parts from the leader's, or at least closer to
// there: several rounds are normal after fast elections (KIP-279). Nothing else of
// the answer counts (KAFKA-14704).
func (f *Follower) diverged(now time.Time, in Answered) Output {
	cut := min(in.Answer.DivergingEnd, f.end)
	switch {
	case !in.OwnKnown:
	case in.OwnEpoch != in.Answer.DivergingEpoch:
		cut = min(in.OwnEnd, f.end) // where this log's last epoch that the leader may know ends
	default:
		cut = min(cut, in.OwnEnd)
	}
	return f.truncate(now, cut, in.Answer)
}

// outOfRange deals with a log that is nowhere within the leader's.
func (f *Follower) outOfRange(now time.Time, a FetchAnswer) Output {
	switch {
	case a.End < f.end:
		return f.truncate(now, a.End, a) // only an unclean election leads here
	case a.Start > f.end:
		return f.restart(a)
	default:
		return Output{Delay: f.wait(now)}
	}
}

// truncate cuts the log, also where it ends there already: the epochs of leaders
// without data go with it.
//
// The leader cannot compare records that lie before its own log start. If a cut would leave only
// such records, the follower begins its log again at the leader's log start. A complete replica
// keeps these records, because they were committed.
func (f *Follower) truncate(now time.Time, cut log.Offset, a FetchAnswer) Output {
	if cut < 0 || a.Start < 0 {
		return Output{Delay: f.wait(now), Fault: &BadAnswerError{ID: f.id, Offset: f.end, Reason: "negative offset"}}
	}
	f.diverges, f.cut = true, cut
	if cut < f.start || f.start < a.Start && cut <= a.Start && !f.complete() {
		return f.restart(a)
	}
	out := Output{Truncate: &cut, Lossy: cut < f.high}
	f.waiting = true
	f.high = min(f.high, cut)
	return out
}

// restart gives up the whole log and goes on where the leader's log starts. A replica that
// counts as complete must first leave ISR and ELR. Otherwise one of its acks or a proposal
// could speak for records that are gone; see discard.go. Any other replica has told this leader
// nothing that counts. A leader keeps all records that it has acks for or proposes on, except
// those below its log start and those that it has compacted away.
func (f *Follower) restart(a FetchAnswer) Output {
	start := a.Start
	if f.complete() {
		f.failed = &RefetchError{ID: f.id, End: f.end, Start: start}
		return Output{Fail: f.failed}
	}
	f.waiting = true
	f.high = start
	return Output{Reset: &start, Removed: a.Removed}
}
