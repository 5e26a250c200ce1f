package history

import (
	"maps"

	"github.com/samsalog/samsa/log"
)

// logBounds holds the offsets that a log is known to have reached.
type logBounds struct {
	readEndOffset                 log.Offset               // one past the highest offset read
	ackedEndOffset, highWatermark map[log.Epoch]log.Offset // per epoch: one past the highest acknowledged offset, and the highest high watermark seen
}

func (r *logBounds) observeRead(at log.Offset) { r.readEndOffset = max(r.readEndOffset, at+1) }

func (r *logBounds) observeAck(epoch log.Epoch, at log.Offset) {
	r.ackedEndOffset[epoch] = max(r.ackedEndOffset[epoch], at+1)
}

func (h *History) boundsOf(l Log) *logBounds {
	if h.offsetBounds[l] == nil {
		h.offsetBounds[l] = &logBounds{ackedEndOffset: make(map[log.Epoch]log.Offset), highWatermark: make(map[log.Epoch]log.Offset)}
	}
	return h.offsetBounds[l]
}

// An OffsetQuery is one admin request about a log. Its response need not reflect events during the
// request, but must reflect all events before the request started.
type OffsetQuery struct {
	history          *History
	boundsAtStart    logBounds
	committedAtStart map[string]log.Offset
	log              Log
}

// A watermarkSample is a high watermark returned by an OffsetQuery.
type watermarkSample struct {
	log           Log
	epoch         log.Epoch
	highWatermark log.Offset
	readEndOffset log.Offset // one past the highest offset read before the query
}

// BeginOffsetQuery reports the start of an admin request about a log.
func (h *History) BeginOffsetQuery(l Log) *OffsetQuery {
	r := h.boundsOf(l)
	before := logBounds{r.readEndOffset, maps.Clone(r.ackedEndOffset), maps.Clone(r.highWatermark)}
	q := &OffsetQuery{history: h, log: l, boundsAtStart: before, committedAtStart: make(map[string]log.Offset)}
	for name, logs := range h.groups {
		if g := logs[l]; g != nil {
			q.committedAtStart[name] = g.committedOffset
		}
	}
	return q
}

// CheckHighWatermark reports the high watermark that a leader returned. A leader that does not know
// that it was deposed may return a stale value, but never less than its own epoch had reached
// before the query.
func (q *OffsetQuery) CheckHighWatermark(epoch log.Epoch, high log.Offset) error {
	q.history.highWatermarkSamples = append(q.history.highWatermarkSamples, watermarkSample{q.log, epoch, high, q.boundsAtStart.readEndOffset})
	r := q.history.boundsOf(q.log)
	r.highWatermark[epoch] = max(r.highWatermark[epoch], high)
	at := Position{q.log, high}
	if before := q.boundsAtStart.highWatermark[epoch]; high < before {
		return violationf(OffsetMovedBackwards, at, "it is the high watermark of epoch %d, which was %d before", epoch, before)
	}
	if before := q.boundsAtStart.ackedEndOffset[epoch]; high < before {
		return violationf(AboveHighWatermark, at, "it is the high watermark of epoch %d, in which all below %d was acknowledged", epoch, before)
	}
	return nil
}

// CheckCommittedOffset reports the committed offset that was returned for a group. next is the next
// offset that the group will read, or negative if the group has no commit.
func (q *OffsetQuery) CheckCommittedOffset(group string, next log.Offset) error {
	if floor := q.committedAtStart[group]; max(next, 0) < floor {
		return violationf(CommitUndone, Position{q.log, next}, "group %s has committed up to %d", group, floor)
	}
	g := q.history.progressOf(group, q.log)
	if next > g.processedEndOffset {
		return violationf(RecordsSkipped, Position{q.log, next}, "group %s has committed what it has not processed: it is at %d", group, g.processedEndOffset)
	}
	g.committedOffset = max(g.committedOffset, next)
	return nil
}
