package cluster

import (
	"context"
	"sync"
	"time"
)

// An OutboxBacklog describes the unpublished rows of a SQL outbox.
type OutboxBacklog struct {
	Name string
	Rows int64
	Age  time.Duration // of the oldest row
}

// An OutboxProbe reads backlogs from a database.
type OutboxProbe func(context.Context) ([]OutboxBacklog, error)

var outboxProbes sync.Map // by *Router, a *sync.Map of OutboxProbe by key

// AddOutboxProbe includes a probe in the client's health checks, in place of any with the same key.
func (r *Router) AddOutboxProbe(key any, probe OutboxProbe) {
	probes, loaded := outboxProbes.LoadOrStore(r, new(sync.Map))
	if !loaded {
		context.AfterFunc(r.ctx, func() { outboxProbes.Delete(r) })
	}
	probes.(*sync.Map).Store(key, probe)
}

// OutboxProbes returns the probes of [Router.AddOutboxProbe].
func (r *Router) OutboxProbes() (all []OutboxProbe) {
	if probes, ok := outboxProbes.Load(r); ok {
		for _, probe := range probes.(*sync.Map).Range {
			all = append(all, probe.(OutboxProbe))
		}
	}
	return all
}
