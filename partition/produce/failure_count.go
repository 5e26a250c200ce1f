package produce

import (
	"cmp"
	"errors"
	"fmt"
	"sync"
)

// A failureCount counts failed records and callbacks.
type failureCount struct {
	records               int64
	unknownOutcomeRecords int64 // how many of those records may be in the log
	lastErr               error // the latest failure of a record without a Receiver, if any

	panics    int64 // of Receivers
	lastPanic error
}

func (l failureCount) plus(other failureCount) failureCount {
	return failureCount{
		l.records + other.records, l.unknownOutcomeRecords + other.unknownOutcomeRecords, cmp.Or(l.lastErr, other.lastErr),
		l.panics + other.panics, cmp.Or(l.lastPanic, other.lastPanic),
	}
}

func (l failureCount) minus(other failureCount) (rest failureCount) {
	if l.records > other.records {
		rest.records, rest.unknownOutcomeRecords, rest.lastErr = l.records-other.records, l.unknownOutcomeRecords-other.unknownOutcomeRecords, l.lastErr
	}
	if l.panics > other.panics {
		rest.panics, rest.lastPanic = l.panics-other.panics, l.lastPanic
	}
	return rest
}

func (l failureCount) err() error {
	if l.panics == 0 {
		return l.recordsErr()
	}
	return errors.Join(l.recordsErr(), fmt.Errorf("%d callbacks panicked; last failure: %w", l.panics, l.lastPanic))
}

func (l failureCount) recordsErr() error {
	if l.records == 0 {
		return nil
	}
	err := fmt.Errorf("producers dropped %d records", l.records)
	if l.unknownOutcomeRecords > 0 {
		err = fmt.Errorf("%w (%w for %d of them)", err, ErrOutcomeUnknown, l.unknownOutcomeRecords)
	}
	if l.lastErr != nil {
		err = fmt.Errorf("%w; last failure: %w", err, l.lastErr)
	}
	return err
}

// A failureTracker counts failed records, and how many of them have been reported to the
// application. Both counts only increase, so overlapping calls each report all failures of their
// own period.
type failureTracker struct {
	mu               sync.Mutex // guards the fields below
	failed, reported failureCount
}

// addFailedRecord counts one record without a Receiver.
func (l *failureTracker) addFailedRecord(err error) {
	one := failureCount{records: 1, lastErr: err}
	if errors.Is(err, ErrOutcomeUnknown) {
		one.unknownOutcomeRecords = 1
	}
	l.addFailures(one)
}

func (l *failureTracker) addFailures(n failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = n.plus(l.failed)
}

// reportedSoFar returns the failures that have been reported so far.
func (l *failureTracker) reportedSoFar() failureCount {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reported
}

// markAllReported marks all failures as reported. It returns the failures since baseline, and those
// that are reported for the first time.
func (l *failureTracker) markAllReported(baseline failureCount) (since, first failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	since, first = l.failed.minus(baseline), l.failed.minus(l.reported)
	l.reported = l.failed
	return since, first
}

func (l *failureTracker) markReported(n failureCount) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported = l.reported.plus(n)
}

// WatchFailuresWithoutCallback is [Producer.WatchFailuresWithoutCallback] for all producers that use c.
func (c *Counts) WatchFailuresWithoutCallback() func() error {
	before := c.failuresWithoutCallback.reportedSoFar()
	return func() error {
		lost, _ := c.failuresWithoutCallback.markAllReported(before)
		return lost.err()
	}
}

// WatchDroppedRecords is like [Counts.WatchFailuresWithoutCallback], but also counts accepted records with a [Receiver]
// that fail after this call, unless their contexts have ended.
func (c *Counts) WatchDroppedRecords() func() error {
	before := c.failuresWithoutCallback.reportedSoFar()
	earlier, _ := c.failuresWithCallback.markAllReported(failureCount{})
	return func() error {
		lost, _ := c.failuresWithoutCallback.markAllReported(before)
		notified, _ := c.failuresWithCallback.markAllReported(earlier)
		return lost.plus(notified).err()
	}
}

// countDroppedRecords counts the failed records of b for [Counts.WatchDroppedRecords].
func (c *Counts) countDroppedRecords(b *batch, out batchOutcome) {
	if out.err != nil && errors.Is(out.err, ErrConflict) {
		return // the caller asked for the records to be rejected in this case
	}
	var n failureCount
	for i, e := range b.callbackEntries {
		sent := b.rejectedEntryErrors[i] == nil
		if sent && out.err == nil || !sent && e.contextIndex == noContextIndex { // acknowledged, or never accepted
			continue
		}
		_, unreported := e.receiver.(*sendFailureLogger) // a sendFailureLogger counts its records itself
		if unreported || e.contextIndex != noContextIndex && b.recordContexts[e.contextIndex].ctx.Err() != nil {
			continue
		}
		if n.records += int64(e.recordCount); sent && out.err.Unknown {
			n.unknownOutcomeRecords += int64(e.recordCount)
		}
	}
	c.failuresWithCallback.addFailures(n)
}
