package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// handleFetchResponse processes the leader's fetch response. The order is part of the protocol:
// first errors, then divergence, either of which ends the processing, and then records, high
// watermark and log start.
func (f *Follower) handleFetchResponse(now time.Time, in Answered) Output {
	if f.writePending || f.fencedByNewerEpoch || f.fetchStoppedErr != nil || in.Sequence != f.lastFetchSequence ||
		in.Request.Epoch != f.state.Epoch || in.Request.Fetch != f.logEnd || in.Request.LastEpoch != f.lastEpoch {
		return Output{} // the response is to an outdated request
	}
	f.diverged = false
	switch in.Answer.Code {
	case partition.OK:
	case partition.FencedEpoch:
		// The leader has a newer epoch, which this broker will learn from the metadata.
		f.fencedByNewerEpoch = true
		return Output{Suspend: true}
	case partition.OutOfRange:
		return f.handleOutOfRange(now, in.Answer)
	case partition.SnapshotRequired:
		if in.Answer.Start < 0 || in.Answer.Removed <= f.tombstonesRemovedBelow {
			return Output{Delay: f.backOff(now)} // the response is inconsistent with the request
		}
		return f.resetLog(in.Answer)
	default:
		return Output{Delay: f.backOff(now)} // a metadata update should resolve the error
	}
	if in.Answer.Diverging {
		return f.handleDivergence(now, in)
	}
	data := f.trimDataBelowLogEnd(in.Data)
	end, err := f.validateBatches(data)
	if err != nil {
		return Output{Fault: err, Delay: f.backOff(now)}
	}
	var out Output
	if len(data) > 0 {
		out.Append, out.Lower = data, f.loweredTombstoneRemovalOffset(in.Answer)
		f.writePending = true // the log may reject the write, so handleLogWritten resets the backoff
	} else {
		f.backoff = 0
	}
	f.highWatermark = min(max(in.Answer.HighWatermark, f.logStart), end)
	if in.Answer.Start > f.reportedLogStart() && in.Answer.Start <= f.highWatermark {
		out.Start = new(in.Answer.Start)
	}
	out.CaughtUp = in.Answer.CaughtUp
	f.caughtUp = f.caughtUp || out.CaughtUp
	return out
}

// loweredTombstoneRemovalOffset returns the value to which the log's removed offset must be lowered
// before the response's records are appended, or nil if it stays unchanged.
//
// A rebuilt replica inherited the offset from its leader at the time, whose log no longer had the
// records that the tombstones below it delete. The current leader may have compacted less, and may
// still have such records along with their tombstones. This replica has yet to see those
// tombstones.
func (f *Follower) loweredTombstoneRemovalOffset(a FetchAnswer) *log.Offset {
	if seen := max(a.Removed, f.logEnd); seen < f.tombstonesRemovedBelow {
		return new(seen)
	}
	return nil
}

// trimDataBelowLogEnd returns the part of the fetched data that lies beyond the log end. The
// leader's compaction may have replaced several batches with one empty filler batch. If this log
// ends in the middle of that filler, only the rest of the filler is returned.
func (f *Follower) trimDataBelowLogEnd(data []byte) []byte {
	b, rest, err := log.SplitBatch(data)
	if err != nil || b.First() >= f.logEnd || b.Check() != nil {
		return data // validateBatches reports any problem
	}
	if left, ok := b.Rest(f.logEnd); ok {
		return slices.Concat(left, rest)
	}
	return data
}

// validateBatches checks that the batches are intact and continue the log, and returns the log end
// after appending them. Offsets must be contiguous, because compaction leaves no gaps in this
// release.
func (f *Follower) validateBatches(data []byte) (log.Offset, error) {
	end, epoch := f.logEnd, f.lastEpoch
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

// handleDivergence truncates the log to the point where it diverges from the leader's, or at least
// closer to it: several rounds are normal after elections in quick succession (KIP-279). The rest
// of the response is ignored (KAFKA-14704).
func (f *Follower) handleDivergence(now time.Time, in Answered) Output {
	offset := min(in.Answer.DivergingEnd, f.logEnd)
	switch {
	case !in.OwnKnown:
	case in.OwnEpoch != in.Answer.DivergingEpoch:
		offset = min(in.OwnEnd, f.logEnd) // the end of the last local epoch that the leader may also have
	default:
		offset = min(offset, in.OwnEnd)
	}
	return f.truncate(now, offset, in.Answer)
}

// handleOutOfRange handles a log whose end lies outside the leader's log.
func (f *Follower) handleOutOfRange(now time.Time, a FetchAnswer) Output {
	switch {
	case a.End < f.logEnd:
		return f.truncate(now, a.End, a) // possible only after an unclean election
	case a.Start > f.logEnd:
		return f.resetLog(a)
	default:
		return Output{Delay: f.backOff(now)}
	}
}

// truncate requests a truncation at offset. It does so even if the log already ends there, to
// remove epochs in which no records were written.
//
// The leader cannot verify records below its own log start. If only such records would remain, the
// follower resets its log to the leader's log start instead. A replica in the ISR or the ELR keeps
// these records, because they were committed.
func (f *Follower) truncate(now time.Time, offset log.Offset, a FetchAnswer) Output {
	if offset < 0 || a.Start < 0 {
		return Output{Delay: f.backOff(now), Fault: &BadAnswerError{ID: f.id, Offset: f.logEnd, Reason: "negative offset"}}
	}
	f.diverged, f.divergedAt = true, offset
	if offset < f.logStart || f.logStart < a.Start && offset <= a.Start && !f.inISROrELR() {
		return f.resetLog(a)
	}
	out := Output{Truncate: &offset, Lossy: offset < f.highWatermark}
	f.writePending = true
	f.highWatermark = min(f.highWatermark, offset)
	return out
}

// resetLog discards the whole log and restarts it at the leader's log start. A replica in the ISR
// or the ELR must first leave them, because otherwise one of its acks, or a proposal, could vouch
// for records that are gone; see discard.go. For any other replica the reset is safe, because the
// leader itself keeps all records that its acks and proposals cover, except those that it has
// deleted or compacted away.
func (f *Follower) resetLog(a FetchAnswer) Output {
	start := a.Start
	if f.inISROrELR() {
		f.fetchStoppedErr = &RefetchError{ID: f.id, End: f.logEnd, Start: start}
		return Output{Fail: f.fetchStoppedErr}
	}
	f.writePending = true
	f.highWatermark = start
	f.caughtUp = false
	return Output{Reset: &start, Removed: a.Removed}
}
