package backlog

import "time"

const (
	lastAttemptBurst     = 300 // last attempts that may start at once
	lastAttemptsPerRound = 150 // last attempts that may fail in the time that all attempts of one job take
)

// A lastAttemptRation is a token bucket that limits how fast jobs become dead letters. A job needs a
// token for its last attempt, and a success returns two. During an outage, most jobs therefore wait
// before their last attempt while a few probe the downstream service. Afterwards, the rate doubles
// with each round.
type lastAttemptRation struct {
	interval int64 // milliseconds per token; 0 means no limit
	fullAt   int64 // when the bucket will be full again
}

// newLastAttemptRation returns the ration for jobs that wait for lastBackoff before their last
// attempt. With exponential backoff, all waits together take about twice as long.
// fullAt comes from the previous owner, whose clock or backoff may differ.
func newLastAttemptRation(lastBackoff time.Duration, now, fullAt int64) lastAttemptRation {
	interval := max(lastBackoff.Milliseconds(), 0) * 2 / lastAttemptsPerRound
	return lastAttemptRation{interval, min(fullAt, now+lastAttemptBurst*interval)}
}

// availableAt returns the time from which there is a token.
func (r *lastAttemptRation) availableAt() int64 { return r.fullAt - (lastAttemptBurst-1)*r.interval }

func (r *lastAttemptRation) take(now int64) { r.fullAt = max(r.fullAt, now) + r.interval }

func (r *lastAttemptRation) refund(tokens int64) { r.fullAt -= tokens * r.interval }
