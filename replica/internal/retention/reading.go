package retention

import (
	"slices"
	"time"
)

// ClockTolerance is the largest step, stop or difference between clocks that is ignored.
const ClockTolerance = time.Minute

// A Reading is the position of a [Timeline] at one instant. While the clock is right, its first three
// times are equal.
type Reading struct {
	Wall    time.Time
	Trusted time.Time // Wall without its recent steps forward
	// Latest is the storage time of a record that arrives now. It follows Wall forward, and advances with
	// the running time while Wall is behind.
	Latest time.Time
	// Since is where the last leap of Latest ended. The time from there to Latest has really passed.
	Since time.Time

	// Unverified means that the clock has jumped, and has yet to be compared with those of the other
	// brokers. Until then, no storage times are recorded.
	Unverified bool
}

// steady returns the reading of a clock that is right.
func steady(now time.Time) Reading {
	now = now.Round(0)
	return Reading{Wall: now, Trusted: now, Latest: now, Since: now}
}

// Add returns the reading after d of running time without a step.
func (r Reading) Add(d time.Duration) Reading {
	r.Wall, r.Trusted, r.Latest = r.Wall.Add(d), r.Trusted.Add(d), r.Latest.Add(d)
	return r
}

// Behind reports whether the wall clock shows an earlier time than it has shown before.
func (r Reading) Behind() bool { return r.Latest.Sub(r.Wall) > ClockTolerance }

// Age returns the age of a storage time: by the trusted clock, or by running time if that is more.
func (r Reading) Age(stored time.Time) time.Duration {
	return max(r.Trusted.Sub(stored), min(r.Latest.Sub(stored), r.Latest.Sub(r.Since)))
}

// For returns the time to use as the present when storage times are compared with an age limit:
// For(limit).Sub(stored) >= limit exactly if Age(stored) >= limit.
func (r Reading) For(limit time.Duration) time.Time {
	if r.Latest.Sub(r.Since) >= limit {
		return r.Latest
	}
	return r.Trusted
}

// UntilLeap returns the running time after which For(limit) leaps from Trusted to Latest, or 0 if it
// will not.
func (r Reading) UntilLeap(limit time.Duration) time.Duration {
	if limit == Never || r.For(limit).Equal(r.Latest) {
		return 0
	}
	return limit - r.Latest.Sub(r.Since)
}

// Export converts a storage time in Unix milliseconds to the wall clock, which is all that brokers have
// in common. 0 stands for none.
func (r Reading) Export(stored int64) int64 {
	if stored == 0 || r.Unverified {
		return stored
	}
	return r.Wall.Add(-r.Age(time.UnixMilli(stored))).UnixMilli()
}

// Import converts the result of another broker's Export to a storage time.
func (r Reading) Import(exported int64) int64 {
	switch {
	case exported == 0 || r.Unverified && r.Behind():
		return 0
	case r.Unverified:
		return exported
	}
	return min(exported+r.Latest.Sub(r.Wall).Milliseconds(), r.Latest.UnixMilli())
}

// Correction returns the time to add to a broker's clock to get the median of its cluster. peers says how
// far each of the other clocks is ahead of it. A tie goes to the clock that is closer to expected, the
// correction with which the broker's time would not jump.
func Correction(peers []time.Duration, expected time.Duration) time.Duration {
	all := append(slices.Clone(peers), 0)
	slices.Sort(all)
	median, upper := all[(len(all)-1)/2], all[len(all)/2]
	if (upper - expected).Abs() < (median - expected).Abs() {
		median = upper
	}
	if median.Abs() <= ClockTolerance {
		return 0
	}
	return median
}
