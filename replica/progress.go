package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// unknownOffset marks a follower offset that the leader has no valid report of in this epoch.
const unknownOffset log.Offset = -1

// followerProgress is the leader's view of one follower during the current leader epoch.
type followerProgress struct {
	id                    partition.BrokerID
	registeredBrokerEpoch partition.BrokerEpoch // the follower's broker epoch in the metadata, or 0 if it has none
	brokerActive          bool                  // Peer.Active from the metadata

	hasFetched        bool                  // the follower has fetched in this leader epoch
	brokerEpoch       partition.BrokerEpoch // broker epoch of the latest fetch; lastFetchSequence is that fetch's number
	lastFetchSequence int64
	ackedOffset       log.Offset // acknowledged offset in the latest fetch, or unknownOffset
	logStart          log.Offset // log start in the latest fetch; 0 if ackedOffset is unknown
	lastSentLogStart  log.Offset // the leader's log start as last sent to the follower; at least logStart
	highWatermark     log.Offset // high watermark in the latest fetch; 0 if ackedOffset is unknown

	catchUpAckOffset log.Offset // offset that ackedOffset must reach to count as caught up; advances only when reached
	caughtUpAt       time.Time  // when ackedOffset last reached catchUpAckOffset; zero if it has yet to

	fetchOffset        log.Offset // offset of the latest fetch, or unknownOffset; all records below it were received
	catchUpFetchOffset log.Offset // like catchUpAckOffset, for fetchOffset
	fetchCaughtUpAt    time.Time  // like caughtUpAt, for fetchOffset

	labelledBehind bool // FetchPartition.Behind in the latest fetch

	inISR         bool // member of the committed ISR
	inProposedISR bool // member of the ISR in the pending proposal
}

// inMaximalISR reports whether the follower is in the committed or the proposed ISR.
func (p *followerProgress) inMaximalISR() bool { return p.inISR || p.inProposedISR }

// isNewerFetch reports whether a fetch was sent after all fetches received from the follower so
// far.
func (p *followerProgress) isNewerFetch(broker partition.BrokerEpoch, sequence int64) bool {
	return !p.hasFetched || broker > p.brokerEpoch || broker == p.brokerEpoch && sequence > p.lastFetchSequence
}

// recordFetchSequence records the identity of the latest fetch. If the follower has restarted, its
// progress is reset, because the acks of an earlier incarnation prove nothing about the new one.
func (p *followerProgress) recordFetchSequence(broker partition.BrokerEpoch, sequence int64) {
	if p.hasFetched && broker != p.brokerEpoch {
		p.reset()
	}
	p.hasFetched, p.brokerEpoch, p.lastFetchSequence = true, broker, sequence
}

// reset discards the offsets that the follower has reported.
func (p *followerProgress) reset() {
	p.ackedOffset, p.fetchOffset, p.logStart, p.lastSentLogStart = unknownOffset, unknownOffset, 0, 0
	p.highWatermark = 0
	if !p.inISR {
		p.caughtUpAt = time.Time{}
	}
}

// recordAck records the follower's acknowledged offset, given the leader's log end. The target
// stays fixed until it is reached, because several fetches happen during one flush: compared with
// the current log end, a healthy follower under load would never count as caught up.
func (p *followerProgress) recordAck(now time.Time, ack, end log.Offset) {
	p.ackedOffset = ack
	if ack >= p.catchUpAckOffset {
		p.catchUpAckOffset, p.caughtUpAt = end, now
	}
}

// recordFetchOffset records the offset that the follower fetches from. Tracking it separately from
// the ack distinguishes a follower with a slow disk, which receives records long before it flushes
// them, from one with a broken connection, which receives none.
func (p *followerProgress) recordFetchOffset(now time.Time, from, end log.Offset) {
	p.fetchOffset = from
	if from >= p.catchUpFetchOffset {
		p.catchUpFetchOffset, p.fetchCaughtUpAt = end, now
	}
}

// resetLagTimers restarts the measurement of the follower's lag when it joins or leaves the ISR.
func (p *followerProgress) resetLagTimers(now time.Time, end log.Offset) {
	p.catchUpAckOffset, p.caughtUpAt = end, now
	p.catchUpFetchOffset, p.fetchCaughtUpAt = end, now
}

// updateCaughtUpTimesBeforeAppend is called before the log grows beyond end. A follower that had
// all records counts as caught up until now, however long ago it last fetched.
func (p *followerProgress) updateCaughtUpTimesBeforeAppend(now time.Time, end log.Offset) {
	if p.caughtUpAt.IsZero() {
		return
	}
	if p.ackedOffset >= end {
		p.caughtUpAt = now
	}
	if p.fetchOffset >= end {
		p.fetchCaughtUpAt = now
	}
}

// recentlyCaughtUp reports whether the follower is within both lag limits, the one for acks and the
// one for fetches.
func (l *Leader) recentlyCaughtUp(p *followerProgress, now time.Time) bool {
	return !p.caughtUpAt.IsZero() && now.Sub(p.caughtUpAt) <= l.maxLag && (p.fetchOffset >= l.logEnd || now.Sub(p.fetchCaughtUpAt) <= l.maxFetchLag)
}

// eligibleForISR reports whether the follower is active and has sent a valid ack.
func (p *followerProgress) eligibleForISR() bool {
	return p.brokerActive && p.hasValidAck()
}

// hasValidAck reports whether the follower has sent an ack from the incarnation that the metadata
// shows (KIP-903).
func (p *followerProgress) hasValidAck() bool {
	return p.hasFetched && p.ackedOffset != unknownOffset && p.brokerEpoch == p.registeredBrokerEpoch
}

// asISRMember returns the follower's entry for an ISR proposal. An existing ISR member that has not
// fetched yet gets UnknownBrokerEpoch, so the controller relies on its own metadata.
func (p *followerProgress) asISRMember() partition.Member {
	if !p.hasFetched {
		return partition.Member{ID: p.id, Epoch: partition.UnknownBrokerEpoch}
	}
	return partition.Member{ID: p.id, Epoch: p.brokerEpoch}
}

// buildFollowerProgress returns the progress of every follower in s, sorted by ID. It reuses the
// entries in old for followers that are already tracked.
func buildFollowerProgress(s *partition.State, self partition.BrokerID, old []followerProgress, end log.Offset) []followerProgress {
	list := make([]followerProgress, 0, len(s.Replicas))
	for _, id := range s.Replicas {
		if id == self {
			continue
		}
		if i := slices.IndexFunc(old, func(p followerProgress) bool { return p.id == id }); i >= 0 {
			list = append(list, old[i])
			continue
		}
		list = append(list, followerProgress{id: id, ackedOffset: unknownOffset, fetchOffset: unknownOffset, catchUpAckOffset: end, catchUpFetchOffset: end})
	}
	slices.SortFunc(list, func(a, b followerProgress) int { return int(a.id) - int(b.id) })
	return list
}
