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
	own    lossLedger  // of this producer
	shared *lossLedger // of all producers with the same Counts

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
	l.own.add(err)
	l.shared.add(err)
	topic := Other
	if e, ok := errors.AsType[*Error](err); ok {
		topic = fmt.Sprintf("%.300s", e.Topic)
	}
	l.mu.Lock()
	if l.timer == nil {
		l.topics, l.timer = make(map[string]failures), time.AfterFunc(warnAgain, l.flush)
	}
	f, logged := l.topics[topic]
	if !logged && len(l.topics) >= metrics.MaxKeys {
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

// WatchUnreported returns a function for the end of a flush. Its error counts the failed records
// without a [Receiver] that no earlier such function of the producer had reported at this call.
func (p *Producer) WatchUnreported() func() error {
	before := p.failures.own.position()
	return func() error {
		lost, first := p.failures.own.report(before)
		p.failures.shared.markReported(first)
		return lost.err()
	}
}
