package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
)

// A FetchKind identifies one of the three fetch loops that a broker runs for each leader. Every
// followed partition belongs to either the Full or the Incremental loop. See [FetchScheduler].
type FetchKind uint8

const (
	// Full fetches list all their partitions in every request. They carry the active partitions,
	// unless those are many, and those that the follower has just started to fetch.
	Full FetchKind = iota
	// Incremental fetches list only the partitions that are not yet in the leader's fetch session.
	// The leader watches the others and reports those that change.
	Incremental
	// Ack requests run alongside the other two kinds. They report flushed offsets and fetch no
	// records.
	Ack

	numFetchKinds
)

// String returns the kind's name in diagnostics: "hot" for Full, "cold" for Incremental and
// "beside" for Ack.
func (k FetchKind) String() string {
	switch k {
	case Full:
		return "hot"
	case Incremental:
		return "cold"
	default:
		return "beside"
	}
}

const (
	// partitionIdleTimeout is how long a partition must go without updates to move to incremental
	// fetches.
	partitionIdleTimeout = 500 * time.Millisecond
	// minUpdatesForFullFetch is the number of updates within partitionIdleTimeout that moves a
	// partition back to full fetches. A single record causes two updates: its data and its commit.
	minUpdatesForFullFetch = 4

	// In incremental fetches, a record costs two more requests. Between processes, that exceeds the cost of listing its
	// partition in maxIdleRequests full fetches. So a partition with updates has as long as those take, up to
	// remoteIdleTimeout, in the place of partitionIdleTimeout.
	maxIdleRequests   = 128
	remoteIdleTimeout = 10 * time.Second
)

// A fetchClock is a moment in the fetches from one leader.
type fetchClock struct {
	time.Time
	requests           int64 // sent so far
	remote             bool
	prefersIncremental bool // even for active partitions; see rules 8 and 9 of FetchScheduler
}

// isQuietSince reports whether an earlier update still counts, although partitionIdleTimeout may have passed.
func (c fetchClock) isQuietSince(update fetchClock) bool {
	return c.remote && c.Sub(update.Time) < remoteIdleTimeout && c.requests-update.requests < maxIdleRequests
}

// partitionActivityTracker chooses a partition's fetch kind from how often it has updates. The
// thresholds for the two directions are far apart, so that partitions do not flap. The zero value
// is Full with no updates.
type partitionActivityTracker struct {
	kind    FetchKind
	since   fetchClock // Full: time of the last update; Incremental: time of the first counted update
	updates int        // number of updates counted from since
}

// currentFetchKind returns the partition's current fetch kind.
func (p *partitionActivityTracker) currentFetchKind() FetchKind { return p.kind }

// switchTo sets the partition's fetch kind and restarts the tracking. Updates that have caused the move count as one.
func (p *partitionActivityTracker) switchTo(now fetchClock, kind FetchKind) {
	wasActive := p.kind == Incremental && p.updates >= minUpdatesForFullFetch
	*p = partitionActivityTracker{kind: kind, since: now}
	if wasActive {
		p.updates = 1
	}
}

// recordUpdate records that a response had an update for the partition.
func (p *partitionActivityTracker) recordUpdate(now fetchClock) {
	switch {
	case p.kind == Full, p.updates == 0, now.Sub(p.since.Time) > partitionIdleTimeout && !now.isQuietSince(p.since):
		p.since, p.updates = now, 1
	default:
		p.updates++
	}
}

// preferredFetchKind returns the fetch kind that suits the partition's recent activity.
func (p *partitionActivityTracker) preferredFetchKind(now fetchClock) FetchKind {
	switch {
	case now.prefersIncremental:
		return Incremental
	case p.kind == Full && p.updates > 0 && now.isQuietSince(p.since):
		return Full
	case p.kind == Full && now.Sub(p.since.Time) >= partitionIdleTimeout, p.kind == Incremental && p.updates < minUpdatesForFullFetch:
		return Incremental
	default:
		return Full
	}
}

// CanFetchIncrementally reports whether it is enough for the leader to respond only when the
// partition changes. start is the leader's log start. The result is false in these cases:
//
//   - The follower is waiting for a write, backing off, suspended or stopped, and will need to send
//     a request later.
//   - It has not yet deleted the records that the leader has deleted.
//   - It is not in the ISR. It must keep fetching in order to join, because the leader considers a
//     follower caught up only for a limited time.
func (f *Follower) CanFetchIncrementally(now time.Time, start log.Offset) bool {
	return !f.writePending && !f.fencedByNewerEpoch && f.fetchStoppedErr == nil && !now.Before(f.backoffUntil) &&
		f.reportedLogStart() >= start && slices.Contains(f.state.ISR, f.self)
}
