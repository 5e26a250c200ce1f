package history

import (
	"maps"

	"github.com/samsalog/samsa/log"
)

// logBounds holds the offsets that a log is known to have reached.
type logBounds struct {
	readEnd                 log.Offset               // one past the highest offset read
	ackedEnd, highWatermark map[log.Epoch]log.Offset // per epoch: one past the highest acknowledged offset, and the highest high watermark seen
}

func (r *logBounds) observeRead(at log.Offset) { r.readEnd = max(r.readEnd, at+1) }

func (r *logBounds) observeAck(epoch log.Epoch, at log.Offset) {
	r.ackedEnd[epoch] = max(r.ackedEnd[epoch], at+1)
}

func (h *History) boundsOf(l Log) *logBounds {
	if h.bounds[l] == nil {
		h.bounds[l] = &logBounds{ackedEnd: make(map[log.Epoch]log.Offset), highWatermark: make(map[log.Epoch]log.Offset)}
	}
	return h.bounds[l]
}

// A Query is one admin request about a log. Its response need not reflect events during the
// request, but must reflect all events before the request started.
type Query struct {
	h               *History
	before          logBounds
	committedBefore map[string]log.Offset
	log             Log
}

// A watermarkSample is a high watermark returned by a Query.
type watermarkSample struct {
	log           Log
	epoch         log.Epoch
	highWatermark log.Offset
	readEnd       log.Offset // one past the highest offset read before the query
}

// BeginQuery reports the start of an admin request about a log.
func (h *History) BeginQuery(l Log) *Query {
	r := h.boundsOf(l)
	before := logBounds{r.readEnd, maps.Clone(r.ackedEnd), maps.Clone(r.highWatermark)}
	q := &Query{h: h, log: l, before: before, committedBefore: make(map[string]log.Offset)}
	for name, logs := range h.groups {
		if g := logs[l]; g != nil {
			q.committedBefore[name] = g.committed
		}
	}
	return q
}

// HighWatermark reports the high watermark that a leader returned. A leader that does not know that
// it was deposed may return a stale value, but never less than its own epoch had reached before the
// query.
func (q *Query) HighWatermark(epoch log.Epoch, high log.Offset) error {
	q.h.watermarks = append(q.h.watermarks, watermarkSample{q.log, epoch, high, q.before.readEnd})
	r := q.h.boundsOf(q.log)
	r.highWatermark[epoch] = max(r.highWatermark[epoch], high)
	at := Position{q.log, high}
	if before := q.before.highWatermark[epoch]; high < before {
		return violationf(Rewound, at, "it is the high watermark of epoch %d, which was %d before", epoch, before)
	}
	if before := q.before.ackedEnd[epoch]; high < before {
		return violationf(AboveHighWatermark, at, "it is the high watermark of epoch %d, in which all below %d was acknowledged", epoch, before)
	}
	return nil
}

// Committed reports the committed offset that was returned for a group. next is the next offset
// that the group will read, or negative if the group has no commit.
func (q *Query) Committed(group string, next log.Offset) error {
	if floor := q.committedBefore[group]; max(next, 0) < floor {
		return violationf(Uncommitted, Position{q.log, next}, "group %s has committed up to %d", group, floor)
	}
	g := q.h.progressOf(group, q.log)
	if next > g.processedEnd {
		return violationf(Skipped, Position{q.log, next}, "group %s has committed what it has not processed: it is at %d", group, g.processedEnd)
	}
	g.committed = max(g.committed, next)
	return nil
}
