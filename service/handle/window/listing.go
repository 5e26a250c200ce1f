package window

import (
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// VisitOpen calls visit for each unfinished record that the commit lists outside the wait log, by offset.
// It returns the first offset that has not been read.
func (c Commit) VisitOpen(visit func(samsa.Offset, backlog.State)) (unread samsa.Offset) {
	for _, e := range c.state.Unfinished {
		visit(e.Offset, backlog.State{Attempts: e.FailedAttempts, RetryAt: backlog.Millis(e.NextAttemptAt)})
	}
	return c.state.NextOffset
}

// VisitAttempted calls visit for each record in memory that is running or has a LastError, unless it has
// been canceled. started is zero if it is not running, and job is nil if it is not in the wait log.
func (w *Window) VisitAttempted(visit func(it *Item, offset samsa.Offset, started time.Time, job *backlog.Job)) {
	for it := range w.items() {
		switch {
		case it.finished:
		case it.running && !it.awaitsTurn:
			visit(it, it.offset, time.UnixMilli(it.startedAt), it.job)
		case it.LastError != "":
			visit(it, it.offset, time.Time{}, it.job)
		}
	}
}
