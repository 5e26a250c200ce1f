package replica

import "time"

// FetchActions lists the actions that the caller must perform. Both arrays are indexed by
// [FetchKind].
type FetchActions struct {
	// Start marks the stopped loops that must be started.
	Start [numFetchKinds]bool
	// End marks the running loops whose request or backoff must be interrupted, so that their next
	// round starts immediately.
	End [numFetchKinds]bool
}

// fetchLoop is the state of the loop for one fetch kind.
type fetchLoop struct {
	running     bool
	interrupted bool // the request, or the backoff after it, was interrupted during the current round
	backoff
}

// fetchLoops tracks the loops that the caller of a [FetchScheduler] runs. It is indexed by
// [FetchKind].
type fetchLoops [numFetchKinds]fetchLoop

// start requests that a loop be started, unless it is running.
func (l *fetchLoops) start(actions *FetchActions, kind FetchKind) {
	if !l[kind].running {
		l[kind].running = true
		actions.Start[kind] = true
	}
}

// wake makes a loop begin its next round immediately, so that it picks up a change to its
// partitions.
func (l *fetchLoops) wake(actions *FetchActions, kind FetchKind) {
	if l[kind].running && !actions.Start[kind] {
		l[kind].interrupted = true
		actions.End[kind] = true
	}
	l.start(actions, kind)
}

// beginRound clears the interruption of a loop's previous round.
func (l *fetchLoops) beginRound(kind FetchKind) { l[kind].interrupted = false }

// stop records that a loop has stopped, and resets its backoff.
func (l *fetchLoops) stop(kind FetchKind) { l[kind] = fetchLoop{} }

const (
	minFetchLoopBackoff = time.Millisecond // also the time below which a response counts as immediate
	maxFetchLoopBackoff = 100 * time.Millisecond
)

// backoff keeps a fetch loop from spinning on failures or on immediate empty responses.
type backoff struct {
	delay                time.Duration
	lastResponseWasEmpty bool // the previous response was immediate and had no update
}

// nextDelay returns how long to wait before the next fetch, given the outcome and duration of the
// last one.
func (b *backoff) nextDelay(failed, hadUpdate bool, took time.Duration) time.Duration {
	switch {
	case !failed && (hadUpdate || took >= minFetchLoopBackoff):
		*b = backoff{}
	case !failed && !b.lastResponseWasEmpty:
		b.lastResponseWasEmpty = true // tolerate one, because an ack may have overtaken the fetch and made it stale
	default:
		b.delay = min(max(2*b.delay, minFetchLoopBackoff), maxFetchLoopBackoff)
		return b.delay
	}
	return 0
}
