package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// unknownOffset marks a follower offset that the leader has no valid report of in this epoch.
const unknownOffset log.Offset = -1

// progress is the leader's view of one follower during the current leader epoch.
type progress struct {
	id            partition.BrokerID
	metadataEpoch partition.BrokerEpoch // the follower's broker epoch in the metadata, or 0 if it has none
	active        bool                  // Peer.Active from the metadata

	hasFetched    bool                  // the follower has fetched in this leader epoch
	brokerEpoch   partition.BrokerEpoch // broker epoch of the latest fetch; sequence is that fetch's number
	sequence      int64
	ack           log.Offset // acknowledged offset in the latest fetch, or unknownOffset
	logStart      log.Offset // log start in the latest fetch; 0 if ack is unknown
	notifiedStart log.Offset // the leader's log start as last sent to the follower; at least logStart

	ackTarget  log.Offset // offset that ack must reach to count as caught up; advances only when reached
	caughtUpAt time.Time  // when ack last reached ackTarget; zero if it has yet to

	fetchOffset     log.Offset // offset of the latest fetch, or unknownOffset; all records below it were received
	fetchTarget     log.Offset // like ackTarget, for fetchOffset
	fetchCaughtUpAt time.Time  // like caughtUpAt, for fetchOffset

	inISR    bool // member of the committed ISR
	proposed bool // member of the ISR in the pending proposal
}

// inMaximalISR reports whether the follower is in the committed or the proposed ISR.
func (p *progress) inMaximalISR() bool { return p.inISR || p.proposed }

// isNewerFetch reports whether a fetch was sent after all fetches received from the follower so
// far.
func (p *progress) isNewerFetch(broker partition.BrokerEpoch, sequence int64) bool {
	return !p.hasFetched || broker > p.brokerEpoch || broker == p.brokerEpoch && sequence > p.sequence
}

// recordSequence records the identity of the latest fetch. If the follower has restarted, its
// progress is reset, because the acks of an earlier incarnation prove nothing about the new one.
func (p *progress) recordSequence(broker partition.BrokerEpoch, sequence int64) {
	if p.hasFetched && broker != p.brokerEpoch {
		p.reset()
	}
	p.hasFetched, p.brokerEpoch, p.sequence = true, broker, sequence
}

// reset discards the offsets that the follower has reported.
func (p *progress) reset() {
	p.ack, p.fetchOffset, p.logStart, p.notifiedStart = unknownOffset, unknownOffset, 0, 0
	if !p.inISR {
		p.caughtUpAt = time.Time{}
	}
}

// recordAck records the follower's acknowledged offset, given the leader's log end. The target
// stays fixed until it is reached, because several fetches happen during one flush: compared with
// the current log end, a healthy follower under load would never count as caught up.
func (p *progress) recordAck(now time.Time, ack, end log.Offset) {
	p.ack = ack
	if ack >= p.ackTarget {
		p.ackTarget, p.caughtUpAt = end, now
	}
}

// recordFetchOffset records the offset that the follower fetches from. Tracking it separately from
// the ack distinguishes a follower with a slow disk, which receives records long before it flushes
// them, from one with a broken connection, which receives none.
func (p *progress) recordFetchOffset(now time.Time, from, end log.Offset) {
	p.fetchOffset = from
	if from >= p.fetchTarget {
		p.fetchTarget, p.fetchCaughtUpAt = end, now
	}
}

// resetLagTimers restarts the measurement of the follower's lag when it joins or leaves the ISR.
func (p *progress) resetLagTimers(now time.Time, end log.Offset) {
	p.ackTarget, p.caughtUpAt = end, now
	p.fetchTarget, p.fetchCaughtUpAt = end, now
}

// beforeAppend is called before the log grows beyond end. A follower that had all records counts as
// caught up until now, however long ago it last fetched.
func (p *progress) beforeAppend(now time.Time, end log.Offset) {
	if p.caughtUpAt.IsZero() {
		return
	}
	if p.ack >= end {
		p.caughtUpAt = now
	}
	if p.fetchOffset >= end {
		p.fetchCaughtUpAt = now
	}
}

// recentlyCaughtUp reports whether the follower is within both lag limits, the one for acks and the
// one for fetches.
func (l *Leader) recentlyCaughtUp(p *progress, now time.Time) bool {
	return !p.caughtUpAt.IsZero() && now.Sub(p.caughtUpAt) <= l.maxLag && (p.fetchOffset >= l.end || now.Sub(p.fetchCaughtUpAt) <= l.maxFetchLag)
}

// eligibleForISR reports whether the follower is active and has sent a valid ack from the
// incarnation that the metadata shows (KIP-903).
func (p *progress) eligibleForISR() bool {
	return p.active && p.hasFetched && p.ack != unknownOffset && p.brokerEpoch == p.metadataEpoch
}

// member returns the follower's entry for an ISR proposal. An existing ISR member that has not
// fetched yet gets UnknownBrokerEpoch, so the controller relies on its own metadata.
func (p *progress) member() partition.Member {
	if !p.hasFetched {
		return partition.Member{ID: p.id, Epoch: partition.UnknownBrokerEpoch}
	}
	return partition.Member{ID: p.id, Epoch: p.brokerEpoch}
}

// buildProgress returns the progress of every follower in s, sorted by ID. It reuses the entries in
// old for followers that are already tracked.
func buildProgress(s *partition.State, self partition.BrokerID, old []progress, end log.Offset) []progress {
	list := make([]progress, 0, len(s.Replicas))
	for _, id := range s.Replicas {
		if id == self {
			continue
		}
		if i := slices.IndexFunc(old, func(p progress) bool { return p.id == id }); i >= 0 {
			list = append(list, old[i])
			continue
		}
		list = append(list, progress{id: id, ack: unknownOffset, fetchOffset: unknownOffset, ackTarget: end, fetchTarget: end})
	}
	slices.SortFunc(list, func(a, b progress) int { return int(a.id) - int(b.id) })
	return list
}
