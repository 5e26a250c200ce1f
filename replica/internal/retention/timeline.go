package retention

import (
	"time"

	"github.com/samsalog/samsa/internal/base/storedtime"
)

const (
	// GracePeriod is how long a step forward is distrusted, and how long unread records outlast the stop
	// or step in which they expired.
	GracePeriod = 24 * time.Hour
	// maxGracePerStop is how much of a gap's grace period one later stop can use up. No group can read during
	// a stop, but if stops did not count, a program that only runs briefly would keep its records for years.
	maxGracePerStop = GracePeriod / 8
	// gapMergeWindow bounds the number of gaps of a program that starts often.
	gapMergeWindow = time.Hour

	// While the clock is behind, its advance during a stop may be yet another error. It counts as running
	// time up to maxStopCredit, so that brief programs make progress.
	maxStopCredit = 24 * time.Hour

	// bootWindow is the time after a start in which a step forward is taken for the clock's first
	// synchronization.
	bootWindow = time.Hour

	// TimelineSaveInterval is the longest time by which a storage time can be later than the saved timeline.
	TimelineSaveInterval = 10 * time.Minute
)

// A Timeline follows a broker's wall clock through steps and stops. When two times disagree, it cannot
// tell which was wrong, so it lets a record age only as far as both allow. Copies are independent.
type Timeline struct {
	Reading
	// Gaps are the stops and steps whose grace period is running, oldest first.
	Gaps []Gap
	// Storage times from RedateFrom on were recorded while the clock was behind, and may be too early.
	// They must be raised to RedateTo, when it was corrected.
	RedateFrom, RedateTo time.Time

	behindSince  time.Time     // Latest when the clock fell behind; zero if it is not behind
	distrusted   time.Duration // the sum of the recent steps
	distrustLeft time.Duration // the time until they are trusted
	uptime       time.Duration // of this process
}

// A Gap is a time in which no group could read, because the broker was stopped or the clock skipped it.
type Gap struct {
	From, To  Reading
	graceLeft time.Duration
	extended  time.Duration // how much the gaps merged into this one have prolonged its grace period
}

// NewTimeline returns the timeline of a new directory.
func NewTimeline(wall time.Time) Timeline { return Timeline{Reading: steady(wall)} }

// Resume continues a saved timeline in a process that starts at wall. The zero Timeline stands for a stop
// of unknown length.
func (t *Timeline) Resume(wall time.Time) {
	before, stop := t.Reading, wall.Sub(t.Wall)
	if t.Wall = wall; t.Behind() && stop > 0 && stop <= storedtime.MaxPlausibleStop {
		t.Latest = t.Latest.Add(min(stop, maxStopCredit))
	}
	t.followWall()
	passed := max(t.Latest.Sub(before.Latest), 0)
	t.countDownDistrust(passed)
	t.countDownGaps(min(passed, maxGracePerStop))
	t.uptime = 0
	switch {
	case stop < -ClockTolerance && stop+t.distrusted >= -ClockTolerance: // it undoes the distrusted steps
		t.distrusted = max(stop+t.distrusted, 0)
	case stop < -ClockTolerance: // the step that corrects this needs no distrust
		t.distrusted, t.distrustLeft = stop, GracePeriod
	case stop > ClockTolerance:
		if stop > storedtime.MaxPlausibleStop && !before.Wall.IsZero() {
			t.distrusted, t.distrustLeft = t.distrusted+stop, GracePeriod
		}
		t.distrusted = max(t.distrusted, 0)
		t.addGap(before)
	}
	t.updateTrusted()
}

// Advance accounts for elapsed running time, after which the clock shows wall. It returns the step that
// the clock has made meanwhile, or 0.
func (t *Timeline) Advance(elapsed time.Duration, wall time.Time) (step time.Duration) {
	defer t.updateTrusted()
	t.Reading, t.uptime = t.Add(elapsed), t.uptime+elapsed
	t.countDownDistrust(elapsed)
	t.countDownGaps(elapsed)
	before := t.Reading
	step, t.Wall = wall.Sub(t.Wall), wall
	if step > ClockTolerance && t.uptime < bootWindow && t.behindSince.IsZero() {
		t.behindSince = t.Latest.Add(-t.uptime)
	}
	t.followWall()
	if step.Abs() <= ClockTolerance {
		return 0
	}
	if step.Abs() > t.distrusted.Abs() { // not at each step, or a machine that sleeps every night would never trust its clock
		t.distrustLeft = GracePeriod
	}
	if t.distrusted += step; t.distrusted.Abs() <= ClockTolerance {
		t.distrusted = 0
	}
	if step > 0 && t.distrusted > 0 {
		t.addGap(before)
	}
	return step
}

// Observe accounts for a storage time that a replica holds. It is later than Latest if the saved timeline
// was stale or lost.
func (t *Timeline) Observe(stored time.Time) {
	lead := stored.Sub(t.Latest)
	if lead <= ClockTolerance {
		return
	}
	if !t.Behind() || lead > TimelineSaveInterval { // otherwise it is running time that a crash has lost
		t.Since = stored
	}
	t.Latest = stored
	t.followWall()
}

// UntilTrusted returns the running time after which Trusted leaps to Wall, or 0 if they are equal.
func (t *Timeline) UntilTrusted() time.Duration {
	if t.distrusted <= 0 {
		return 0
	}
	return t.distrustLeft
}

// WithoutRecentSteps returns the time that the clock would show without the steps that are still in doubt.
func (t *Timeline) WithoutRecentSteps() time.Time { return t.Wall.Add(-t.distrusted) }

func (t *Timeline) updateTrusted() { t.Trusted = t.Wall.Add(-max(t.distrusted, 0)) }

// followWall moves Latest to Wall, unless that is behind.
func (t *Timeline) followWall() {
	if t.Behind() {
		if t.behindSince.IsZero() {
			t.Latest = t.Latest.Add(time.Millisecond) // separates the new storage times from the old ones
			t.behindSince = t.Latest
		}
		return
	}
	if t.Wall.Sub(t.Latest) > ClockTolerance {
		if t.Since = t.Wall; !t.behindSince.IsZero() {
			t.RedateFrom, t.RedateTo = t.behindSince, t.Wall
		}
	}
	t.Latest, t.behindSince = t.Wall, time.Time{}
}

func (t *Timeline) countDownDistrust(d time.Duration) {
	if t.distrustLeft -= d; t.distrustLeft <= 0 {
		t.distrusted, t.distrustLeft = 0, 0
	}
}

// countDownGaps lets d of the grace periods pass.
func (t *Timeline) countDownGaps(d time.Duration) {
	var running []Gap // a new slice, because copies of t share the old one
	for _, g := range t.Gaps {
		if g.graceLeft -= d; g.graceLeft > 0 {
			running = append(running, g)
		}
	}
	t.Gaps = running
}

// addGap starts the grace period of a gap that ends now. It must follow countDownGaps.
func (t *Timeline) addGap(from Reading) {
	g := Gap{From: from, To: t.Reading, graceLeft: GracePeriod}
	g.To.Trusted = t.Wall
	if n := len(t.Gaps); n > 0 {
		last := t.Gaps[n-1]
		if extended := last.extended + GracePeriod - last.graceLeft; extended <= gapMergeWindow {
			g.From, g.extended, t.Gaps = last.From, extended, t.Gaps[:n-1]
		}
	}
	t.Gaps = append(t.Gaps, g)
}
