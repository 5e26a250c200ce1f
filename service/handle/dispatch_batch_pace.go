package handle

import (
	"math/bits"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
)

const (
	refillWait = 100 * time.Millisecond // for records that are known to be on their way

	// The pause after a failed call doubles with each failure in a row. The search for a bad record has few of those,
	// and an outage many.
	minBatchPause = 250 * time.Microsecond
	maxBatchPause = 10 * time.Second
)

// A batchPace decides when the next ordered batch starts. Its records wait in their windows, not in a worker.
type batchPace struct {
	timer        *time.Timer
	dueAt        time.Time     // of the latest decision
	pausedUntil  time.Time     // after a call without a success
	failedCalls  int           // of first attempts, since the last success
	failurePause time.Duration // after the latest of those
}

// isBatchDue reports whether a call may start. If that is only a matter of time, it arranges for a dispatch.
func (d *dispatcher) isBatchDue(now time.Time) bool {
	if !d.ordersBatches {
		return true
	}
	p := &d.pace
	if p.dueAt = p.pausedUntil; !p.dueAt.After(now) {
		p.dueAt = d.nextBatchAt(now)
	}
	switch wait := p.dueAt.Sub(now); {
	case wait <= 0:
		return true
	case p.timer != nil:
		p.timer.Reset(wait)
	default:
		p.timer = time.AfterFunc(wait, func() {
			d.mu.Lock()
			defer d.mu.Unlock()
			d.dispatch(time.Now())
		})
	}
	return false
}

// nextBatchAt returns when the runnable records have waited long enough, or the zero time if there are none.
func (d *dispatcher) nextBatchAt(now time.Time) (due time.Time) {
	shortWait := min(d.cfg.BatchWait, refillWait)
	var records, bytes int
	var refilledAt time.Time // a slow handler would otherwise get only the few records that are overdue
	for s := range d.runQueue.Values() {
		if !s.canStartAttempts() {
			continue
		}
		supply := s.window.Supply(now, d.cfg.BatchSize-records)
		d.scheduleWakeup(s, now) // Supply has taken the retries that were due
		records += supply.Records
		bytes += supply.Bytes - supply.Records*d.bytesPerRecord()
		if !s.dispatch.paused {
			refilledAt = times.Later(refilledAt, s.dispatch.resumedAt.Add(shortWait))
		}
		switch {
		case supply.Records == 0:
		case supply.IsUrgent || records >= d.cfg.BatchSize || bytes >= d.cfg.BatchBytes:
			return now
		case s.dispatch.paused: // it cannot read more
			due = times.Earlier(due, now)
		case supply.HasWaited:
			due = times.Earlier(due, supply.Since.Add(shortWait))
		default:
			due = times.Earlier(due, supply.Since.Add(d.cfg.BatchWait))
		}
	}
	if due.IsZero() {
		return due
	}
	return times.Later(due, refilledAt)
}

// searchDepth returns the number of failed calls in a row that one bad record can cause. More are an outage.
func (d *dispatcher) searchDepth() int { return bits.Len(uint(d.cfg.BatchSize)) + 1 }

// recordBatchSuccess follows a call with a success. The splits of an outage say nothing about the records.
func (d *dispatcher) recordBatchSuccess() {
	if d.pace.failedCalls > d.searchDepth() {
		for _, s := range d.partitions {
			s.window.ForgetBatchLimits()
		}
	}
	d.pace.failedCalls, d.pace.failurePause = 0, 0
}

// recordBatchFailure follows a call of first attempts that has failed with a plain error.
func (d *dispatcher) recordBatchFailure(now time.Time) {
	d.pace.failedCalls++
	d.pace.failurePause = min(max(2*d.pace.failurePause, minBatchPause), maxBatchPause)
	d.pauseBatches(now.Add(d.pace.failurePause))
}

func (d *dispatcher) pauseBatches(until time.Time) {
	d.pace.pausedUntil = times.Later(d.pace.pausedUntil, until)
}

func (d *dispatcher) remainingBatchPause(now time.Time) time.Duration {
	return max(d.pace.pausedUntil.Sub(now), 0)
}

// batchDueAt returns when the next ordered batch may start, as of the latest dispatch with an idle worker.
func (d *dispatcher) batchDueAt() time.Time { return d.pace.dueAt }
