package produce

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/metrics"
)

// A failureLog is the Receiver of records that were sent without one. It logs the first failure of
// a topic at once, and later ones as one total per minute.
type failureLog struct {
	logger *slog.Logger
	own    failureLedger  // failures of this producer
	shared *failureLedger // failures of all producers with the same Counts

	mu     sync.Mutex                 // guards the fields below
	topics map[string]pendingFailures // topics already logged in the current interval
	timer  *time.Timer                // ends the interval; nil if none has begun
}

// pendingFailures summarizes the failed sends to one topic that have not been logged yet.
type pendingFailures struct {
	records int
	lastErr error
}

// Receive implements [Receiver].
func (l *failureLog) Receive(_ RecordMetadata, err error) {
	if err == nil {
		return
	}
	l.own.add(err)
	l.shared.add(err)
	topic := Other
	if e, ok := errors.AsType[*Error](err); ok {
		topic = fmt.Sprintf("%.300s", e.Topic)
	}
	l.mu.Lock()
	if l.timer == nil {
		l.topics, l.timer = make(map[string]pendingFailures), time.AfterFunc(logInterval, l.flush)
	}
	f, logged := l.topics[topic]
	if !logged && len(l.topics) >= metrics.MaxKeys {
		topic = Other
		f, logged = l.topics[topic]
	}
	if logged {
		f = pendingFailures{f.records + 1, err}
	}
	l.topics[topic] = f
	l.mu.Unlock()
	if !logged {
		l.log(topic, pendingFailures{1, err})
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

func (l *failureLog) log(topic string, f pendingFailures) {
	l.logger.Error("send without a callback failed", "topic", topic, "records", f.records, "error", f.lastErr)
}

// WatchUnreported returns a function to call after a flush. The function returns an error that
// counts the producer's failed records without a [Receiver], or nil if there are none. It excludes
// failures that had already been reported this way when WatchUnreported was called.
func (p *Producer) WatchUnreported() func() error {
	before := p.failures.own.reportedSoFar()
	return func() error {
		lost, first := p.failures.own.report(before)
		p.failures.shared.markReported(first)
		return lost.err()
	}
}
