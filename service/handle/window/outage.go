package window

import "time"

const (
	firstOutagePause = time.Second
	maxOutagePause   = time.Minute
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
	if t.firstFailures++; t.firstFailures%(Limit/2) == 0 {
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
