package service

import (
	"cmp"
	"context"
	"time"

	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const successorWarningInterval = time.Minute // per topic

// warnOfDroppedSuccessor logs if req is a repeat of the job that ctx handles.
//
// Neither an error nor an implied Replace would be right, because a program may rely on the ID to end
// a cycle, as a crawler does with a page that links to itself.
func (a *App) warnOfDroppedSuccessor(ctx context.Context, req scheduler.Request) {
	if req.ID == "" || req.Replace || req.RejectRepeat {
		return
	}
	running, _ := handle.Current(ctx)
	if c := currentCall(ctx); c != nil {
		running = c.record // has the topic of the input
	}
	if running.Topic != req.Record.Topic || scheduler.IDOf(running.Headers) != req.ID {
		return
	}
	if a.now().Sub(running.Time) >= cmp.Or(req.Window, scheduler.DefaultWindow) {
		return // the ID is free again
	}
	entry, _ := a.topics.Load(running.Topic)
	declared, _ := entry.(*declaredTopic)
	last := declared.successorWarnedAt.Load()
	due := last == nil || time.Since(*last) >= successorWarningInterval
	if due && declared.successorWarnedAt.CompareAndSwap(last, new(time.Now())) {
		a.logger.Warn("successor of a job is dropped as a repeat, because it has the same ID",
			"topic", running.Topic, "id", req.ID, "remedy", "send the successor with service.Replace()")
	}
}
