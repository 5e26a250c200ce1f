package backlog

import (
	"slices"
	"time"
)

// A retry is stored as a time of the wall clock, but stands for a delay. If that clock was years ahead, the
// retry must not wait for years. A scheduled job keeps its time, because the application has chosen that.

const (
	// maxClockSkew is how far the clock of an earlier owner may have been ahead without counting as wrong.
	maxClockSkew = time.Hour
	// maxIgnoredStep is the largest step backward of the owner's own clock that may delay a retry.
	maxIgnoredStep = time.Minute
)

// IsFromTheFuture reports whether the retries that an earlier owner stored at writtenAt are due at once, because
// one of the two clocks is wrong. If their delays began anew instead, they would never end in a program that
// restarts often.
func IsFromTheFuture(writtenAt, now int64) bool { return writtenAt > now+maxClockSkew.Milliseconds() }

// WasSetBack reports whether the clock has stepped backward between two of its readings.
func WasSetBack(previous, now int64) bool { return previous > now+maxIgnoredStep.Milliseconds() }

// plausibleState applies [IsFromTheFuture] to the state in an entry.
func (r *Replay) plausibleState(s State, writtenAt int64) State {
	if IsFromTheFuture(writtenAt, r.now) {
		s.RetryAt = min(s.RetryAt, r.now)
	}
	return s
}

// FollowClock must precede each use of the index at a new time. If the clock has been set back, each retry
// keeps the delay that it had left at the previous call.
func (x *Index) FollowClock(now int64) {
	previous := x.now
	if x.now = now; !WasSetBack(previous, now) {
		return
	}
	shift := func(at *int64) {
		if *at != 0 {
			*at = max(*at-(previous-now), 1)
		}
	}
	for _, j := range slices.Concat(x.ordered.jobs, x.due.jobs) {
		shift(&j.retryAt)
	}
	for at, s := range x.schedule.states {
		shift(&s.RetryAt)
		x.schedule.states[at] = s
	}
	shift(&x.lastRetryAt)
	shift(&x.ration.fullAt)
	for i := range x.shortages {
		shift(&x.shortages[i].fullAt)
	}
	x.timers.init() // the lower bound may have created ties
}
