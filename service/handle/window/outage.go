package window

import "time"

const (
	failuresPerPause = 1000
	firstOutagePause = time.Second
	maxOutagePause   = 10 * time.Second
)

// An outageThrottle slows down the reading of a partition in which every record fails. Moving failed
// records to the wait log makes room for more, so without it, an outage of a downstream service would
// have the whole backlog attempted and copied at full speed. Any success resets it.
type outageThrottle struct {
	firstFailures int // records whose first attempt has failed
	pause         time.Duration
	pausedUntil   time.Time
}

func (t *outageThrottle) recordFirstFailure(now time.Time) {
	if t.firstFailures++; t.firstFailures%failuresPerPause == 0 {
		t.pause = min(max(2*t.pause, firstOutagePause), maxOutagePause)
		t.pausedUntil = now.Add(t.pause)
	}
}

// Throttled reports whether the caller should stop reading the partition for a while, although the
// window may not be full, because many records are waiting and none has succeeded.
func (w *Window) Throttled(now time.Time) bool {
	if w.waitLog.index == nil || !now.Before(w.outage.pausedUntil) {
		return false
	}
	jobs, _ := w.waitLog.index.Ordered()
	return jobs+len(w.unfinishedItems) >= Limit/4
}

// mayBeInOutage reports whether so many records are waiting that a failing key may be the victim of an
// outage, although other keys succeed. Its records then keep all their attempts, unless the wait log
// is filling up.
func (w *Window) mayBeInOutage() bool {
	x := w.waitLog.index
	if x == nil || x.HalfFull() {
		return false
	}
	jobs, _ := x.Ordered()
	return jobs >= Limit/2
}
