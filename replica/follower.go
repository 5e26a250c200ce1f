package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A FollowerConfig is the state of a follower at the start of a leader epoch. All fields must be
// set.
type FollowerConfig struct {
	ID    partition.ID
	Self  partition.BrokerID
	State partition.State

	Start, End, Flushed, HighWatermark log.Offset

	Removed log.Offset // tombstones below this offset may be missing from the log

	LastEpoch log.Epoch // the latest epoch in the log's list of epochs, or NoEpoch
}

// Bounds of the exponential backoff after an unusable response or a rejected write. A metadata change
// ends the backoff, because it resolves most of the causes.
const (
	minFollowerBackoff = 5 * time.Millisecond
	maxFollowerBackoff = 250 * time.Millisecond
)

// A Follower is the state machine of a follower replica for one leader epoch. At the start of the
// epoch it neither truncates the log nor changes the high watermark. Only a response from the
// leader does that (KIP-101).
//
// A Follower is not safe for concurrent use.
type Follower struct {
	id    partition.ID
	self  partition.BrokerID
	state partition.State // the state with the highest partition epoch seen so far

	logStart               log.Offset
	recordsDeletedBelow    log.Offset // records below it are deleted, as far as batch boundaries allow
	tombstonesRemovedBelow log.Offset // tombstones below this offset may be missing
	logEnd                 log.Offset
	flushedOffset          log.Offset
	highWatermark          log.Offset // may decrease, because a new leader's may be lower
	lastEpoch              log.Epoch  // the latest epoch in the log's list of epochs; it may have no batch yet

	lastAckedOffset    log.Offset    // the flushed offset sent in the latest request
	lastFetchSequence  int64         // sequence number of the latest request for records; 0 if none was sent
	backoff            time.Duration // the last backoff; zero after a successful write or a usable response without records
	backoffUntil       time.Time     // no fetch is sent before this time
	writePending       bool          // a disk write is pending, so LogWritten is the next input
	fencedByNewerEpoch bool          // the leader has reported a newer leader epoch
	fetchStoppedErr    error         // the reason why fetching has stopped, or nil

	diverged   bool // the last response showed that the leader lacks the records from divergedAt on
	divergedAt log.Offset

	caughtUp bool // the leader has sent FetchAnswer.CaughtUp since the log was last reset
}

// NewFollower returns the follower for the leader and epoch of c.State.
func NewFollower(c FollowerConfig) *Follower {
	return &Follower{
		id: c.ID, self: c.Self, state: c.State,
		logStart: c.Start, tombstonesRemovedBelow: c.Removed, logEnd: c.End, flushedOffset: min(c.Flushed, c.End),
		highWatermark: min(max(c.HighWatermark, c.Start), c.End),
		lastEpoch:     c.LastEpoch, lastAckedOffset: unknownOffset,
	}
}

// Request returns this partition's part of the fetch with the given sequence number, which must be
// higher than in all earlier calls. It returns false if the follower must not fetch now. The
// follower accepts only the response to its latest request for records.
func (f *Follower) Request(now time.Time, sequence int64, maxBytes int32) (FetchPartition, bool) {
	if f.writePending || f.fencedByNewerEpoch || f.fetchStoppedErr != nil || now.Before(f.backoffUntil) ||
		f.state.Leader == partition.NoBroker || f.state.Leader == f.self {
		return FetchPartition{}, false
	}
	f.lastAckedOffset = f.flushedOffset
	if maxBytes > 0 {
		f.lastFetchSequence = sequence
	}
	return FetchPartition{
		ID: f.id, Epoch: f.state.Epoch, Fetch: f.logEnd, LastEpoch: f.lastEpoch,
		Ack: f.flushedOffset, Start: f.reportedLogStart(), MaxBytes: maxBytes, HighWatermark: f.highWatermark, Removed: f.tombstonesRemovedBelow,
		CaughtUp: f.caughtUp,
	}, true
}

// Step processes one input and returns the actions that the caller must perform.
func (f *Follower) Step(now time.Time, in Input) Output {
	var out Output
	high, start := f.highWatermark, f.reportedLogStart()
	switch in := in.(type) {
	case Answered:
		out = f.handleFetchResponse(now, in)
	case LogWritten:
		out = f.handleLogWritten(now, in)
	case Flushed:
		f.flushedOffset = max(f.flushedOffset, min(in.End, f.logEnd))
	case MetadataChanged:
		out = f.handleMetadata(in)
	case LogTrimmed:
		f.logStart = max(f.logStart, min(in.Start, f.logEnd))
		f.recordsDeletedBelow = max(f.recordsDeletedBelow, in.Below)
		f.highWatermark = max(f.highWatermark, f.logStart)
		f.tombstonesRemovedBelow = max(f.tombstonesRemovedBelow, in.Removed)
	}
	if f.highWatermark != high {
		out.HighWatermark, out.Moved = f.highWatermark, true
	}
	switch in.(type) {
	case Flushed, LogWritten:
		out.Ack = f.flushedOffset > f.lastAckedOffset && f.lastAckedOffset != unknownOffset
	case LogTrimmed:
		out.Ack = f.reportedLogStart() > start && f.lastAckedOffset != unknownOffset
	}
	return out
}

// reportedLogStart returns the log start that the follower reports to the leader. It may be inside
// the first batch.
func (f *Follower) reportedLogStart() log.Offset { return max(f.logStart, f.recordsDeletedBelow) }

// handleLogWritten adopts the state of the log after a write.
func (f *Follower) handleLogWritten(now time.Time, in LogWritten) Output {
	var out Output
	if f.writePending && in.End == f.logEnd && in.LastEpoch == f.lastEpoch && in.Removed == f.tombstonesRemovedBelow {
		// The log rejected the write, or the truncation removed nothing. An immediate retry would
		// have the same result.
		out.Fault = &UnchangedError{ID: f.id, Offset: in.End}
		out.Delay = f.backOff(now)
	} else if f.writePending {
		f.backoff = 0
	}
	f.writePending, f.recordsDeletedBelow = false, min(f.recordsDeletedBelow, in.End)
	f.logStart, f.logEnd, f.lastEpoch, f.tombstonesRemovedBelow = in.Start, in.End, in.LastEpoch, in.Removed
	f.flushedOffset = min(in.Flushed, in.End)
	f.lastAckedOffset = min(f.lastAckedOffset, f.flushedOffset)
	f.highWatermark = min(max(f.highWatermark, f.logStart), f.logEnd)
	return out
}

// handleMetadata applies newer metadata of the same leader epoch.
func (f *Follower) handleMetadata(in MetadataChanged) Output {
	if in.State.Epoch != f.state.Epoch || in.State.PartitionEpoch < f.state.PartitionEpoch {
		return Output{}
	}
	was := slices.Contains(f.state.ISR, f.self)
	f.state = in.State
	f.backoff, f.backoffUntil = 0, time.Time{}
	if !f.inISROrELR() {
		f.fetchStoppedErr = nil
	}
	return Output{Left: was && !slices.Contains(f.state.ISR, f.self)}
}

// inISROrELR reports whether the controller relies on this replica to hold all committed records.
func (f *Follower) inISROrELR() bool {
	return slices.Contains(f.state.ISR, f.self) || slices.Contains(f.state.ELR, f.self)
}

// backOff starts the next backoff period and returns its length.
func (f *Follower) backOff(now time.Time) time.Duration {
	f.backoff = min(max(2*f.backoff, minFollowerBackoff), maxFollowerBackoff)
	f.backoffUntil = now.Add(f.backoff)
	return f.backoff
}

// Epoch returns the leader epoch.
func (f *Follower) Epoch() log.Epoch { return f.state.Epoch }

// HighWatermark returns the offset below which this replica knows all records to be committed.
func (f *Follower) HighWatermark() log.Offset { return f.highWatermark }

// DivergenceOffset returns the offset from which the leader lacks this log's records, if that was
// the reason for the last Truncate or Reset.
func (f *Follower) DivergenceOffset() (log.Offset, bool) { return f.divergedAt, f.diverged }

// Failed returns the reason why the follower has stopped fetching, or nil. See [Output.Fail].
func (f *Follower) Failed() error { return f.fetchStoppedErr }
