package handle

import (
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/service/handle/window"
	"github.com/samsalog/samsa/service/internal/diagnostics"
)

const (
	slowCallThreshold   = time.Minute // applies without Config.Timeout
	slowCallLogInterval = 10 * time.Minute
	failureLogInterval  = time.Minute
	maxTrackedFailures  = 8 // per partition; other records take their places when they fail again
)

// logLimits has a limiter for each message that could otherwise appear once per record.
type logLimits struct{ failures, slowCalls, backoffPanics logLimiter }

// A logLimiter allows the first message immediately, and then one per interval.
type logLimiter struct {
	mu         sync.Mutex // guards the fields below
	next       time.Time
	suppressed int
}

// allow reports whether to log a message, and if so, how many were suppressed since the last one.
func (l *logLimiter) allow(interval time.Duration) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.Before(l.next) {
		l.suppressed++
		return 0, false
	}
	l.next = now.Add(interval)
	suppressed, l.suppressed = l.suppressed, 0
	return suppressed, true
}

func (r *runner) logFailure(it *window.Item, res attemptResult) {
	if suppressed, ok := r.logLimits.failures.allow(failureLogInterval); ok {
		r.cfg.Logger.Warn("handler failed; its record will be retried", "group", r.cfg.Group, "topic", it.Record.Topic, "partition", it.Record.Partition,
			"offset", it.Record.Offset, "attempt", it.Attempt, "retry_in", res.retryDelay, "error", res.errText, "suppressed", suppressed)
	}
}

func (r *runner) logSlowCall() {
	slow := r.diagnose().Slow
	if slow.Running == 0 {
		return
	}
	if _, ok := r.logLimits.slowCalls.allow(slowCallLogInterval); ok {
		r.cfg.Logger.Warn("handler has not returned", "group", r.cfg.Group, "topic", slow.Topic, "partition", slow.Partition, "offset", slow.Offset,
			"running", slow.Running.Truncate(time.Second))
	}
}

// openFailures holds the latest failure of some of a partition's unfinished records.
type openFailures []diagnostics.Failure

// update applies the result of an attempt.
func (f *openFailures) update(it *window.Item, res *attemptResult) {
	if res.failed && !res.reportable && res.errText == "" { // the attempt says nothing about the record
		return
	}
	if len(*f) > 0 {
		*f = slices.DeleteFunc(*f, func(old diagnostics.Failure) bool { return old.Record == identify(it) })
	}
	if res.reportable && !res.letterWritten && len(*f) < maxTrackedFailures {
		*f = append(*f, diagnostics.Failure{Record: identify(it), Attempt: it.Attempt, Error: res.errText})
	}
}

func identify(it *window.Item) diagnostics.Record {
	return diagnostics.Record{Topic: it.Record.Topic, Partition: it.Record.Partition, Offset: it.Record.Offset}
}

// diagnose returns the member's worst failure and its longest slow call.
func (r *runner) diagnose() (report diagnostics.Report) {
	threshold := slowCallThreshold
	if r.cfg.Timeout > 0 {
		threshold = max(r.cfg.Timeout, r.cfg.Timeout+handlerCancelTimeout) // the sum may overflow
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	addSlowCall := func(s *partitionState) {
		if it, running := s.window.LongestAttempt(now); running >= threshold {
			report.Merge(diagnostics.Report{Slow: diagnostics.SlowCall{Record: identify(it), Running: running}})
		}
	}
	for _, s := range r.partitions {
		addSlowCall(s)
		for _, failure := range s.failures.open {
			report.Merge(diagnostics.Report{Failure: failure})
		}
	}
	for _, dropped := range r.stalePartitions { // their handlers still occupy workers
		for _, s := range dropped {
			addSlowCall(s)
		}
	}
	return report
}
