package replica

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A LeaderConfig is the state of a leader at the start of its epoch. All fields must be set unless
// their comment says otherwise.
type LeaderConfig struct {
	ID        partition.ID
	Self      partition.BrokerID
	SelfEpoch partition.BrokerEpoch
	MinISR    int           // a value above the number of replicas means all replicas
	Synced    bool          // count only flushed records as replicated, instead of written ones
	Lag       time.Duration // how long a follower may lag before it leaves the ISR
	Unfetched time.Duration // how long a follower may leave records unfetched; at most Lag, and 0 means Lag
	State     partition.State
	Peers     []Peer // the other replicas

	Substitutes []partition.BrokerID // see [Substitutes]; may be empty

	Start, End, Flushed, HighWatermark log.Offset

	Removed log.Offset // tombstones below this offset may be missing from the log
}

// A Leader is the state machine of a leader replica for one leader epoch.
//
// A Leader is not safe for concurrent use.
type Leader struct {
	id               partition.ID
	self             partition.BrokerID
	selfEpoch        partition.BrokerEpoch
	acksRequireFlush bool
	maxLag           time.Duration
	maxFetchLag      time.Duration

	state  partition.State // the state with the highest partition epoch seen so far
	minISR int

	substitutes []partition.BrokerID // from the metadata; see [Substitutes]

	logStart               log.Offset
	tombstonesRemovedBelow log.Offset // tombstones below this offset may be missing
	logEnd                 log.Offset
	flushedOffset          log.Offset
	highWatermark          log.Offset // never decreases
	epochStartOffset       log.Offset // the log end when the epoch began

	followers            []followerProgress // sorted by ID, so that iteration is deterministic
	pendingISRProposal   *isrProposal       // nil if no proposal is in flight
	lastRejectedProposal *AlterISR          // the last rejected proposal, which is not repeated before the next Tick

	recordsDeletedBelow log.Offset // records below it are deleted; may be inside the batch at start

	handoverEnd *log.Offset // the log end at the first call of BeginHandover; nil before

	reusedFetchResult FetchVerdict // storage for Output.Fetch, reused for each fetch
}

// NewLeader returns the leader for the epoch of c.State. It starts without any follower progress,
// even if the same broker led the previous epoch. The caller must step [Flushed] next.
func NewLeader(now time.Time, c LeaderConfig) *Leader {
	l := &Leader{
		id: c.ID, self: c.Self, selfEpoch: c.SelfEpoch, acksRequireFlush: c.Synced, maxLag: c.Lag, maxFetchLag: cmp.Or(c.Unfetched, c.Lag),
		state: c.State, minISR: c.MinISR, substitutes: c.Substitutes,
		logStart: c.Start, tombstonesRemovedBelow: c.Removed, logEnd: c.End, epochStartOffset: c.End,
		flushedOffset: min(c.Flushed, c.End),
		followers:     buildFollowerProgress(&c.State, c.Self, nil, c.End),
	}
	// After an unclean election this replica's high watermark may exceed its own log end, so cap it
	// at the leader's own ack.
	l.highWatermark = max(min(c.HighWatermark, l.ownAckedOffset()), c.Start)
	l.updatePeers(c.Peers)
	for i := range l.followers {
		p := &l.followers[i]
		if p.inISR = slices.Contains(c.State.ISR, p.id); p.inISR {
			p.resetLagTimers(now, l.logEnd)
		}
	}
	return l
}

// Step processes one input and returns the actions that the caller must perform.
func (l *Leader) Step(now time.Time, in Input) Output {
	var out Output
	high := l.highWatermark
	switch in := in.(type) {
	case Appended:
		l.handleAppend(now, in.End)
	case Flushed:
		l.flushedOffset = max(l.flushedOffset, min(in.End, l.logEnd))
	case LogTrimmed:
		l.advanceLogStart(in.Start)
		l.recordsDeletedBelow = max(l.recordsDeletedBelow, in.Below)
		l.tombstonesRemovedBelow = max(l.tombstonesRemovedBelow, in.Removed)
	case Fetched:
		l.advanceLogStart(in.LogStart)
		out.Fetch = l.handleFetch(now, in)
		out.Propose = l.maybeProposeISRChange(now, false)
	case MetadataChanged:
		l.handleMetadata(now, in)
		out.Propose = l.maybeProposeISRChange(now, false)
	case ProposalResult:
		l.handleProposalResult(now, in)
		out.Propose = l.maybeProposeISRChange(now, false)
	case Tick:
		l.lastRejectedProposal = nil
		if out.Propose = l.resendLostISRProposal(); out.Propose == nil {
			out.Propose = l.maybeProposeISRChange(now, true)
		}
	}
	l.advanceHighWatermark(now)
	if l.highWatermark > high {
		out.HighWatermark, out.Moved = l.highWatermark, true
	}
	if out.Fetch != nil {
		l.fillResponseOffsets(out.Fetch, in.(Fetched).Partition)
	}
	return out
}

// advanceLogStart raises the log start, but not above the high watermark. A previous leader may
// have deleted records that this leader does not yet know to be committed.
func (l *Leader) advanceLogStart(start log.Offset) {
	l.logStart = max(l.logStart, min(start, l.highWatermark))
}

// firstUndeletedOffset returns the offset below which followers must delete their records.
func (l *Leader) firstUndeletedOffset() log.Offset {
	return max(l.logStart, min(l.recordsDeletedBelow, l.highWatermark))
}

// handleAppend records the new log end.
func (l *Leader) handleAppend(now time.Time, end log.Offset) {
	for i := range l.followers {
		l.followers[i].updateCaughtUpTimesBeforeAppend(now, l.logEnd)
	}
	l.logEnd = max(l.logEnd, end)
}

// advanceHighWatermark raises the high watermark to the lowest ack among the maximal ISR and the
// followers that are about to join it.
func (l *Leader) advanceHighWatermark(now time.Time) {
	if !l.hasMinISR() {
		return
	}
	lowest := l.ownAckedOffset()
	for i := range l.followers {
		p := &l.followers[i]
		// A follower about to join the ISR also holds back the high watermark. Otherwise it
		// could never catch up, because the high watermark moves with every append.
		if p.inMaximalISR() || p.eligibleForISR() && l.recentlyCaughtUp(p, now) {
			lowest = min(lowest, p.ackedOffset)
		}
	}
	l.highWatermark = max(l.highWatermark, lowest)
}

// ownAckedOffset returns the offset up to which the leader's own log counts as replicated.
func (l *Leader) ownAckedOffset() log.Offset {
	if l.acksRequireFlush {
		return l.flushedOffset
	}
	return l.logEnd
}

// hasMinISR reports whether the committed ISR is large enough for the high watermark to advance. It
// also requires an empty ELR. The ELR has members only while the controller sees fewer than MinISR
// replicas, and the response to a proposal may arrive before the metadata that carries a new
// MinISR. Advancing in that state would leave the ELR members without committed records.
func (l *Leader) hasMinISR() bool {
	return len(l.state.ISR) >= l.effectiveMinISR() && len(l.state.ELR) == 0 && len(l.state.LastKnownELR) == 0
}

// exceedsMinISR reports whether MinISR members remain in the ISR if one leaves.
func (l *Leader) exceedsMinISR() bool { return len(l.state.ISR) > l.effectiveMinISR() }

func (l *Leader) effectiveMinISR() int { return min(l.minISR, len(l.state.Replicas)) }

func (l *Leader) follower(id partition.BrokerID) *followerProgress {
	for i := range l.followers {
		if l.followers[i].id == id {
			return &l.followers[i]
		}
	}
	return nil
}

// SetSynced changes [LeaderConfig.Synced] at the end of a restore. The caller must step [Flushed]
// next.
func (l *Leader) SetSynced(synced bool) { l.acksRequireFlush = synced }

// Epoch returns the leader epoch.
func (l *Leader) Epoch() log.Epoch { return l.state.Epoch }

// HighWatermark returns the offset below which this replica knows all records to be committed.
func (l *Leader) HighWatermark() log.Offset { return l.highWatermark }

// CanAppend returns OK, or the code with which a write with these acks must be rejected before it
// is appended.
func (l *Leader) CanAppend(acks partition.Acks) partition.Code {
	if acks == partition.AcksAll && (!l.hasMinISR() || l.handoverBlocksWrites()) {
		return partition.NotEnoughReplicas
	}
	if l.handoverBlocksWrites() {
		return partition.NotLeader // the successor will accept it, so the Kafka listener must retry acks=0
	}
	return partition.OK
}

// CommitCode returns the response code for a write that the high watermark has just passed.
func (l *Leader) CommitCode() partition.Code {
	members := 1
	for i := range l.followers {
		if l.followers[i].inMaximalISR() {
			members++
		}
	}
	if members < l.effectiveMinISR() {
		return partition.NotEnoughAfterAppend
	}
	return partition.OK
}

// RemovedCode returns OK if every replica that could be elected has deleted the records below
// start, as the leader already has. Otherwise the code says why such a replica may still have them.
func (l *Leader) RemovedCode(start log.Offset) partition.Code {
	if !l.hasMinISR() {
		return partition.NotEnoughReplicas
	}
	for i := range l.followers {
		if p := &l.followers[i]; p.inMaximalISR() && p.logStart < start {
			return partition.NotAvailable
		}
	}
	return partition.OK
}

// ISR returns the committed ISR. The caller must not modify it.
func (l *Leader) ISR() []partition.BrokerID { return l.state.ISR }

// MaximalISR returns the committed ISR plus the replicas proposed for it, sorted by ID.
func (l *Leader) MaximalISR() []partition.BrokerID {
	ids := make([]partition.BrokerID, 0, 1+len(l.followers))
	ids = append(ids, l.self)
	for i := range l.followers {
		if l.followers[i].inMaximalISR() {
			ids = append(ids, l.followers[i].id)
		}
	}
	slices.Sort(ids)
	return ids
}

// NeedsTick reports whether the passage of time alone can change the leader's state. An idle
// partition whose followers are all caught up needs no ticks.
func (l *Leader) NeedsTick() bool {
	if l.lastRejectedProposal != nil || l.pendingISRProposal != nil && l.pendingISRProposal.responseLost || l.state.Recovering && l.pendingISRProposal == nil {
		return true
	}
	for i := range l.followers {
		p := &l.followers[i]
		if p.ackedOffset < l.logEnd && (p.inISR || !p.caughtUpAt.IsZero()) {
			return true
		}
	}
	return false
}

// A FollowerInfo describes the replication progress of one follower.
type FollowerInfo struct {
	ID     partition.BrokerID
	Ack    log.Offset // the acknowledged offset, or -1 if it is unknown in this epoch
	Caught time.Time  // when the follower last caught up; zero if it has yet to
	InISR  bool
}

// Followers returns the progress of each follower, sorted by ID.
func (l *Leader) Followers() []FollowerInfo {
	list := make([]FollowerInfo, len(l.followers))
	for i, p := range l.followers {
		list[i] = FollowerInfo{ID: p.id, Ack: p.ackedOffset, Caught: p.caughtUpAt, InISR: p.inISR}
	}
	return list
}
