package connectivity

import "time"

// A Fetch is a follower's request for records. Full and incremental fetches run side by side, so one kind may
// succeed while the other fails.
type Fetch struct {
	Sent          time.Time
	IsIncremental bool
	TimedOut      bool
}

// traffic tracks whether the real requests on a suspect link fail too (N9).
type traffic struct {
	lastSuspicion          time.Time // of any kind of request
	lastFetchFailed        bool
	lastFullFailure        time.Time
	lastIncrementalFailure time.Time
	stalledUntil           time.Time // even if some fetches succeed

	// losesFetches means that a retry has timed out. An outage does not cause that, because after a timeout a
	// follower retries only once the leader has responded to a ping.
	losesFetches bool
}

func (t *traffic) isStalled(now time.Time) bool {
	return t.lastFetchFailed || now.Before(t.stalledUntil)
}

// recordFetchFailure records that a fetch has failed. If it was sent within retryWindow after the previous
// failure of its kind, and others have succeeded since then, the link loses only some fetches. It is then stalled
// until the next retry would have failed, whose timeout may be twice as long.
func (t *traffic) recordFetchFailure(now time.Time, f Fetch, retryWindow time.Duration) {
	lastFailure := &t.lastFullFailure
	if f.IsIncremental {
		lastFailure = &t.lastIncrementalFailure
	}
	isRetry := f.Sent.Sub(*lastFailure) <= retryWindow
	if isRetry && (!t.lastFetchFailed || now.Before(t.stalledUntil)) {
		t.extendStall(now.Add(retryWindow + 2*now.Sub(f.Sent)))
	}
	if isRetry && f.TimedOut {
		t.losesFetches = true
	}
	t.lastFetchFailed = true
	*lastFailure = now
}

func (t *traffic) extendStall(until time.Time) {
	if until.After(t.stalledUntil) {
		t.stalledUntil = until
	}
}
