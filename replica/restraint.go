package replica

import "time"

const (
	minBackoff = time.Millisecond // a faster response was not delayed by the leader
	maxBackoff = 100 * time.Millisecond
)

// backoff keeps a fetch loop from spinning on failures or on immediate empty responses.
type backoff struct {
	delay        time.Duration
	lastWasEmpty bool // the previous response was immediate and had no update
}

// next returns how long to wait before the next fetch, given the outcome and duration of the last
// one.
func (b *backoff) next(failed, hadUpdate bool, took time.Duration) time.Duration {
	switch {
	case !failed && (hadUpdate || took >= minBackoff):
		*b = backoff{}
	case !failed && !b.lastWasEmpty:
		b.lastWasEmpty = true // tolerate one, because an ack may have overtaken the fetch and made it stale
	default:
		b.delay = min(max(2*b.delay, minBackoff), maxBackoff)
		return b.delay
	}
	return 0
}
