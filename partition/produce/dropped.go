package produce

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// A failureLog is the Receiver of records that were sent without one. It logs the first failure of
// a topic at once, and later ones as one total per minute.
type failureLog struct {
	logger *slog.Logger

	mu     sync.Mutex          // guards all below
	topics map[string]failures // those that were logged in the current interval
	timer  *time.Timer         // ends the interval; nil: none has begun
}

// failures are the failed sends to one topic that have not been logged yet.
type failures struct {
	records int
	last    error
}

// Receive implements [Receiver].
func (l *failureLog) Receive(_ Placed, err error) {
	if err == nil {
		return
	}
	topic := Other
	if e, ok := errors.AsType[*Error](err); ok {
		topic = fmt.Sprintf("%.300s", e.Topic)
	}
	l.mu.Lock()
	if l.timer == nil {
		l.topics, l.timer = make(map[string]failures), time.AfterFunc(warnAgain, l.flush)
	}
	f, logged := l.topics[topic]
	if !logged && len(l.topics) >= apart {
		topic = Other
		f, logged = l.topics[topic]
	}
	if logged {
		f = failures{f.records + 1, err}
	}
	l.topics[topic] = f
	l.mu.Unlock()
	if !logged {
		l.log(topic, failures{1, err})
	}
}

// flush logs the pending totals, and ends the interval.
func (l *failureLog) flush() {
	l.mu.Lock()
	topics := l.topics
	if l.timer != nil {
		l.timer.Stop()
	}
	l.topics, l.timer = nil, nil
	l.mu.Unlock()
	for topic, f := range topics {
		if f.records > 0 {
			l.log(topic, f)
		}
	}
}

func (l *failureLog) log(topic string, f failures) {
	l.logger.Error("send without a callback failed", "topic", topic, "records", f.records, "error", f.last)
}

// A dropCount counts records that a producer accepted and then gave up.
type dropCount struct{ records, unknown atomic.Int64 }

func (d *dropCount) add(records int32, unknown bool) {
	d.records.Add(int64(records))
	if unknown {
		d.unknown.Add(int64(records))
	}
}

func (d *dropCount) watch() func() error {
	records, unknown := d.records.Load(), d.unknown.Load()
	return func() error {
		unknown, records := d.unknown.Load()-unknown, d.records.Load()-records
		switch {
		case records == 0:
			return nil
		case unknown == 0:
			return fmt.Errorf("producers dropped %d records", records)
		}
		return fmt.Errorf("producers dropped %d records (%w for %d of them)", records, ErrOutcomeUnknown, unknown)
	}
}

// WatchDropped returns a function whose error says how many accepted records have failed since
// this call. A record that its sender cancelled counts only if it has no [Receiver].
func (c *Counts) WatchDropped() func() error { return c.dropped.watch() }

// WatchUnreported is [Counts.WatchDropped] for the records without a Receiver.
func (c *Counts) WatchUnreported() func() error { return c.unreported.watch() }

// countDropped counts the accepted records of b that have failed.
func (c *Counts) countDropped(b *batch, out outcome) {
	for i, e := range b.entries {
		sent := b.refused[i] == nil
		if sent && out.err == nil || !sent && e.context == forever { // acknowledged, or never accepted
			continue
		}
		unknown := sent && out.err.Unknown
		_, unreported := e.done.(*failureLog)
		if unreported {
			c.unreported.add(e.records, unknown)
		}
		if unreported || e.context == forever || b.contexts[e.context].ctx.Err() == nil {
			c.dropped.add(e.records, unknown)
		}
	}
}
