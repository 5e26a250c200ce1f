package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// handleFetch validates a follower's fetch and updates its progress. The order of the checks is
// part of the protocol: only a fetch that passes all of them moves the ack.
func (l *Leader) handleFetch(now time.Time, in Fetched) *FetchVerdict {
	l.reusedFetchResult = FetchVerdict{}
	v := &l.reusedFetchResult
	p := l.follower(in.From)
	switch {
	case in.Partition.Epoch < l.state.Epoch:
		v.Code = partition.FencedEpoch
		return v
	case in.Partition.Epoch > l.state.Epoch:
		v.Code = partition.UnknownEpoch
		return v
	case p == nil:
		v.Code = partition.UnknownEpoch // this broker's metadata may be out of date
		return v
	case in.BrokerEpoch < p.registeredBrokerEpoch:
		v.Code = partition.StaleBroker
		return v
	case !p.isNewerFetch(in.BrokerEpoch, in.Sequence):
		v.Stale = true // the follower may have truncated its log since it sent this fetch
		return v
	}
	p.recordFetchSequence(in.BrokerEpoch, in.Sequence)
	l.checkDivergence(v, in)
	if v.Code != partition.OK || v.Diverging {
		p.reset() // KAFKA-13141: the follower is about to truncate, which invalidates its ack
		return v
	}
	v.Read = in.Partition.MaxBytes != 0
	ack := in.Partition.Fetch
	if l.acksRequireFlush {
		ack = min(ack, in.Partition.Ack)
	}
	p.recordAck(now, ack, l.logEnd)
	p.recordFetchOffset(now, in.Partition.Fetch, l.logEnd)
	if in.Partition.Throttled && in.Partition.Fetch < l.logEnd && !p.inMaximalISR() {
		p.resetLagTimers(time.Time{}, l.logEnd) // it is not about to join the ISR, so producers must not wait for it
	}
	p.highWatermark = in.Partition.HighWatermark
	p.logStart = in.Partition.Start
	p.lastSentLogStart = max(p.lastSentLogStart, p.logStart)
	if v.Read && p.lastSentLogStart < l.firstUndeletedOffset() {
		v.News, p.lastSentLogStart = true, l.firstUndeletedOffset()
	}
	p.labelledBehind = in.Partition.Behind
	v.CaughtUp = v.Read && l.confirmsCatchUp(in.Partition)
	v.News = v.News || v.CaughtUp
	return v
}

// confirmsCatchUp reports whether a follower whose log matches the leader's is waiting to hear that it
// has all committed records, and has them (rule R13). It need not have flushed them yet, so that the
// result can change only with a new fetch for records.
func (l *Leader) confirmsCatchUp(req FetchPartition) bool {
	return req.Behind && !req.CaughtUp && req.Fetch >= max(l.highWatermark, l.epochStartOffset)
}

// MayDeferHighWatermark reports whether a follower can do without a new high watermark until its fetch returns records
// or expires. It needs the value only if it is elected, and then advances it by itself, provided that MinISR members
// remain. v is the verdict on req.
func (l *Leader) MayDeferHighWatermark(from partition.BrokerID, req *FetchPartition, v *FetchVerdict) bool {
	hasOtherUpdate := req.Behind || req.Start < v.Start
	return !hasOtherUpdate && l.exceedsMinISR() && slices.Contains(l.state.ISR, from)
}

// checkDivergence checks that the follower's log is a prefix of the leader's, and sets an error
// code or the point of divergence in v if it is not.
func (l *Leader) checkDivergence(v *FetchVerdict, in Fetched) {
	fetch, last := in.Partition.Fetch, in.Partition.LastEpoch
	switch {
	case fetch < l.logStart:
		v.Code = partition.OutOfRange
	case tombstonesGone(fetch, in.Partition.Removed, l.tombstonesRemovedBelow):
		// The follower may hold records whose tombstones were compacted away before it saw them.
		v.Code = partition.SnapshotRequired
	case last == log.NoEpoch:
		// An empty log cannot diverge, but it must start within the leader's log.
		if fetch > l.logEnd {
			v.Code = partition.OutOfRange
		}
	case !in.Known:
		v.Code = partition.OutOfRange
	case in.LogEpoch < last || in.LogEnd < fetch:
		v.Diverging, v.DivergingEpoch, v.DivergingEnd = true, in.LogEpoch, in.LogEnd
	case fetch > l.logEnd:
		v.Code = partition.OutOfRange // cannot happen if the follower got all its records from validated fetches
	}
}

// fillResponseOffsets copies the leader's current offsets into v. It runs at the end of the step,
// so that the offsets are as recent as possible but still precede the read.
func (l *Leader) fillResponseOffsets(v *FetchVerdict, req FetchPartition) {
	v.HighWatermark, v.Start, v.End, v.Removed = l.highWatermark, l.logStart, l.logEnd, l.tombstonesRemovedBelow
	if v.Code == partition.OK && !v.Diverging {
		v.Start = l.firstUndeletedOffset()
	}
	if v.Stale {
		// The logs have not been compared, so the leader's high watermark could expose records that
		// the follower may still truncate. Echo the follower's own offsets instead.
		v.HighWatermark, v.Start, v.Removed = req.HighWatermark, req.Start, req.Removed
	}
	v.News = v.News || v.Read && req.HighWatermark < l.highWatermark
}
