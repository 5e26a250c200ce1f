package service

import (
	"cmp"
	"context"
	"time"

	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/service/internal/scheduler"
)

const successorWarningInterval = time.Minute // per topic

// prepareSuccessor lets req reuse the ID of a job that ctx handles, if it has a due time.
//
// Without a due time, req stays a repeat, because a program may rely on the ID to end a cycle, as a
// crawler does with a page that links to itself. That gets a warning. With UniqueUntilHandled, the job's end
// frees the ID for its successor.
func (a *App) prepareSuccessor(ctx context.Context, req *scheduler.Request) {
	if req.ID == "" || req.Replace || req.RejectRepeat {
		return
	}
	delivered, running := runningJob(ctx, req.Record.Topic, req.ID)
	switch {
	case !running:
	case req.UniqueFor != "": // for any other group, the job may not have ended
		req.Successor = a.inHandler(ctx) && scheduler.ReporterOf(ctx).Covers(req.Record.Topic)
	case hasDueTime(*req) || req.HasDelay:
		req.Follows = delivered
	case a.now().Sub(delivered) < cmp.Or(req.Window, scheduler.DefaultWindow): // the ID is still in use
		a.warnOfDroppedSuccessor(req.Record.Topic, req.ID)
	}
}

// runningJob returns the time at which a job was delivered, if ctx handles it.
func runningJob(ctx context.Context, topic, id string) (delivered time.Time, ok bool) {
	if delivered, ok := scheduler.BatchJob(ctx, topic, id); ok {
		return delivered, true
	}
	rec, _ := handle.Current(ctx)
	if c := currentCall(ctx); c != nil {
		rec = c.record // has the topic of the input
	}
	return rec.Time, rec.Topic == topic && scheduler.IDOf(rec.Headers) == id
}

func (a *App) warnOfDroppedSuccessor(topic, id string) {
	entry, _ := a.topics.Load(topic)
	declared, _ := entry.(*declaredTopic)
	if declared.successorLog.Allow(successorWarningInterval) {
		a.logger.Warn("successor of a job is dropped as a repeat, because it has the same ID and no due time",
			"topic", topic, "id", id, "remedy", "if it should run, send it with service.After or service.Replace")
	}
}
