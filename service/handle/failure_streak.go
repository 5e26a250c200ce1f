package handle

import (
	"time"

	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	// minFailureStreak separates a handler that does not work from a transient error.
	minFailureStreak = time.Minute

	// maxFailureGap is the longest time between two failures of one streak. It exceeds the default backoff.
	maxFailureGap = 15 * time.Minute

	// failureStreakLinger is how long a streak is reported after its last failure if no record awaits a retry.
	failureStreakLinger = time.Minute
)

// A failureStreak is a series of failed attempts without a success between them.
type failureStreak struct{ first, last time.Time }

// failureStreaks holds a member's current streak in each route, so that the successes of one route do not hide
// the failures of another. The monitor guards it.
type failureStreaks map[diagnostics.RouteID]failureStreak

func (f failureStreaks) recordFailure(route diagnostics.RouteID, now time.Time) {
	streak := f[route]
	if now.Sub(streak.last) > maxFailureGap {
		streak.first = now
	}
	streak.last = now
	f[route] = streak
}

func (f failureStreaks) recordSuccess(route diagnostics.RouteID) {
	delete(f, route)
	delete(f, diagnostics.AnyRoute)
}

// longest returns the age of the oldest streak that continues, and whose failures span minFailureStreak, or 0.
// retrying reports whether a failed record awaits another attempt.
func (f failureStreaks) longest(now time.Time, retrying bool) (age time.Duration) {
	expiry := failureStreakLinger
	if retrying {
		expiry = maxFailureGap
	}
	for _, streak := range f {
		if streak.last.Sub(streak.first) >= minFailureStreak && now.Sub(streak.last) <= expiry {
			age = max(age, now.Sub(streak.first))
		}
	}
	return age
}
