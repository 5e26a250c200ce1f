package produce

import (
	"errors"
	"fmt"
	"sync"
)

// A failureCount counts failed records.
type failureCount struct {
	records int64
	unknown int64 // how many of those records may be in the log
	lastErr error // the latest failure of a record without a Receiver, if any
}

func (l failureCount) plus(other failureCount) failureCount {
	return failureCount{l.records + other.records, l.unknown + other.unknown, l.lastErr}
}

func (l failureCount) minus(other failureCount) failureCount {
	if l.records <= other.records {
		return failureCount{}
	}
	return failureCount{l.records - other.records, l.unknown - other.unknown, l.lastErr}
}

func (l failureCount) err() error {
	if l.records == 0 {
		return nil
	}
	err := fmt.Errorf("producers dropped %d records", l.records)
	if l.unknown > 0 {
		err = fmt.Errorf("%w (%w for %d of them)", err, ErrOutcomeUnknown, l.unknown)
	}
	if l.lastErr != nil {
		err = fmt.Errorf("%w; last failure: %w", err, l.lastErr)
	}
	return err
}

// A failureLedger counts failed records, and how many of them have been reported to the
// application. Both counts only increase, so overlapping calls each report all failures of their
// own period.
type failureLedger struct {
	mu               sync.Mutex // guards the fields below
	failed, reported failureCount
}

// add counts one record without a Receiver.
func (l *failureLedger) add(err error) {
	one := failureCount{records: 1, lastErr: err}
	if errors.Is(err, ErrOutcomeUnknown) {
		one.unknown = 1
	}
	l.addCount(one)
}

func (l *failureLedger) addCount(n failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = n.plus(l.failed)
}

// reportedSoFar returns the failures that have been reported so far.
func (l *failureLedger) reportedSoFar() failureCount {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reported
}

// report marks all failures as reported. It returns the failures since baseline, and those that are
// reported for the first time.
func (l *failureLedger) report(baseline failureCount) (since, first failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	since, first = l.failed.minus(baseline), l.failed.minus(l.reported)
	l.reported = l.failed
	return since, first
}

func (l *failureLedger) markReported(n failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported = l.reported.plus(n)
}

// WatchUnreported is [Producer.WatchUnreported] for all producers that use c.
func (c *Counts) WatchUnreported() func() error {
	before := c.unreported.reportedSoFar()
	return func() error {
		lost, _ := c.unreported.report(before)
		return lost.err()
	}
}

// WatchDropped is like [Counts.WatchUnreported], but also counts accepted records with a [Receiver]
// that fail after this call, unless their contexts have ended.
func (c *Counts) WatchDropped() func() error {
	before := c.unreported.reportedSoFar()
	earlier, _ := c.dropped.report(failureCount{})
	return func() error {
		lost, _ := c.unreported.report(before)
		notified, _ := c.dropped.report(earlier)
		return lost.plus(notified).err()
	}
}

// countDropped counts the failed records of b for [Counts.WatchDropped].
func (c *Counts) countDropped(b *batch, out outcome) {
	var n failureCount
	for i, e := range b.entries {
		sent := b.rejected[i] == nil
		if sent && out.err == nil || !sent && e.context == noContext { // acknowledged, or never accepted
			continue
		}
		_, unreported := e.done.(*failureLog) // a failureLog counts its records itself
		if unreported || e.context != noContext && b.contexts[e.context].ctx.Err() != nil {
			continue
		}
		if n.records += int64(e.records); sent && out.err.Unknown {
			n.unknown += int64(e.records)
		}
	}
	c.dropped.addCount(n)
}
