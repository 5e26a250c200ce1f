package replica

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// handleFetch validates a follower's fetch and updates its progress. The order of the checks is
// part of the protocol: only a fetch that passes all of them moves the ack.
func (l *Leader) handleFetch(now time.Time, in Fetched) *FetchVerdict {
	l.verdict = FetchVerdict{}
	v := &l.verdict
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
	case in.BrokerEpoch < p.metadataEpoch:
		v.Code = partition.StaleBroker
		return v
	case !p.isNewerFetch(in.BrokerEpoch, in.Sequence):
		v.Stale = true // the follower may have truncated its log since it sent this fetch
		return v
	}
	p.recordSequence(in.BrokerEpoch, in.Sequence)
	l.checkDivergence(v, in)
	if v.Code != partition.OK || v.Diverging {
		p.reset() // KAFKA-13141: the follower is about to truncate, which invalidates its ack
		return v
	}
	v.Read = in.Partition.MaxBytes != 0
	ack := in.Partition.Fetch
	if l.synced {
		ack = min(ack, in.Partition.Ack)
	}
	p.recordAck(now, ack, l.end)
	p.recordFetchOffset(now, in.Partition.Fetch, l.end)
	p.logStart = in.Partition.Start
	p.notifiedStart = max(p.notifiedStart, p.logStart)
	if v.Read && p.notifiedStart < l.firstLive() {
		v.News, p.notifiedStart = true, l.firstLive()
	}
	return v
}

// checkDivergence checks that the follower's log is a prefix of the leader's, and sets an error
// code or the point of divergence in v if it is not.
func (l *Leader) checkDivergence(v *FetchVerdict, in Fetched) {
	fetch, last := in.Partition.Fetch, in.Partition.LastEpoch
	switch {
	case fetch < l.start:
		v.Code = partition.OutOfRange
	case TombstonesGone(fetch, in.Partition.Removed, l.removedBelow):
		// The follower may hold records whose tombstones were compacted away before it saw them.
		v.Code = partition.SnapshotRequired
	case last == log.NoEpoch:
		// An empty log cannot diverge, but it must start within the leader's log.
		if fetch > l.end {
			v.Code = partition.OutOfRange
		}
	case !in.Known:
		v.Code = partition.OutOfRange
	case in.LogEpoch < last || in.LogEnd < fetch:
		v.Diverging, v.DivergingEpoch, v.DivergingEnd = true, in.LogEpoch, in.LogEnd
	case fetch > l.end:
		v.Code = partition.OutOfRange // cannot happen if the follower got its records only through verdicts
	}
}

// fillOffsets copies the leader's current offsets into v. It runs at the end of the step, so that
// the offsets are as recent as possible but still precede the read.
func (l *Leader) fillOffsets(v *FetchVerdict, req FetchPartition) {
	v.HighWatermark, v.Start, v.End, v.Removed = l.highWatermark, l.start, l.end, l.removedBelow
	if v.Code == partition.OK && !v.Diverging {
		v.Start = l.firstLive()
	}
	if v.Stale {
		// The logs have not been compared, so the leader's high watermark could expose records that
		// the follower may still truncate. Echo the follower's own offsets instead.
		v.HighWatermark, v.Start, v.Removed = req.HighWatermark, req.Start, req.Removed
	}
	v.News = v.News || v.Read && req.HighWatermark < l.highWatermark
}
