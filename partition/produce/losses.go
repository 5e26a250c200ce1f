package produce

import (
	"errors"
	"fmt"
	"sync"
)

// A loss counts failed records.
type loss struct {
	records int64
	unknown int64 // of the records, those that may be in the log
	last    error // the latest failure of a record without a Receiver, if any
}

func (l loss) plus(other loss) loss {
	return loss{l.records + other.records, l.unknown + other.unknown, l.last}
}

func (l loss) minus(other loss) loss {
	if l.records <= other.records {
		return loss{}
	}
	return loss{l.records - other.records, l.unknown - other.unknown, l.last}
}

func (l loss) err() error {
	if l.records == 0 {
		return nil
	}
	err := fmt.Errorf("producers dropped %d records", l.records)
	if l.unknown > 0 {
		err = fmt.Errorf("%w (%w for %d of them)", err, ErrOutcomeUnknown, l.unknown)
	}
	if l.last != nil {
		err = fmt.Errorf("%w; last failure: %w", err, l.last)
	}
	return err
}

// A lossLedger counts failed records, and how many of them a call has returned to the application.
// Both counts only rise, so calls that overlap each report the failures of the whole period.
type lossLedger struct {
	mu               sync.Mutex // guards the fields below
	failed, reported loss
}

// add counts one record without a Receiver.
func (l *lossLedger) add(err error) {
	one := loss{records: 1, last: err}
	if errors.Is(err, ErrOutcomeUnknown) {
		one.unknown = 1
	}
	l.addLoss(one)
}

func (l *lossLedger) addLoss(n loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failed = n.plus(l.failed)
}

// position returns the failures that have been reported so far.
func (l *lossLedger) position() loss {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.reported
}

// report marks all failures as reported. It returns those after a position, and those that no call
// had reported yet.
func (l *lossLedger) report(position loss) (since, first loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	since, first = l.failed.minus(position), l.failed.minus(l.reported)
	l.reported = l.failed
	return since, first
}

func (l *lossLedger) markReported(n loss) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reported = l.reported.plus(n)
}

// WatchUnreported is [Producer.WatchUnreported] for all producers that use c.
func (c *Counts) WatchUnreported() func() error {
	before := c.unreported.position()
	return func() error {
		lost, _ := c.unreported.report(before)
		return lost.err()
	}
}

// WatchDropped is [Counts.WatchUnreported], and also counts the accepted records with a [Receiver]
// that fail after this call, unless their sender has cancelled them.
func (c *Counts) WatchDropped() func() error {
	before := c.unreported.position()
	earlier, _ := c.dropped.report(loss{})
	return func() error {
		lost, _ := c.unreported.report(before)
		notified, _ := c.dropped.report(earlier)
		return lost.plus(notified).err()
	}
}

// countDropped counts the failed records of b for [Counts.WatchDropped].
func (c *Counts) countDropped(b *batch, out outcome) {
	var n loss
	for i, e := range b.entries {
		sent := b.refused[i] == nil
		if sent && out.err == nil || !sent && e.context == forever { // acknowledged, or never accepted
			continue
		}
		_, unreported := e.done.(*failureLog) // it counts its records itself
		if unreported || e.context != forever && b.contexts[e.context].ctx.Err() != nil {
			continue
		}
		if n.records += int64(e.records); sent && out.err.Unknown {
			n.unknown += int64(e.records)
		}
	}
	c.dropped.addLoss(n)
}
