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

type outboxProbes struct{ sync.Map } // of OutboxProbe

// AddOutboxProbe includes a probe in the client's health checks, in place of any with the same key.
func (r *Router) AddOutboxProbe(key any, probe OutboxProbe) {
	r.Value[outboxProbes]().Store(key, probe)
}

// OutboxProbes returns the probes of [Router.AddOutboxProbe].
func (r *Router) OutboxProbes() (all []OutboxProbe) {
	for _, probe := range r.Value[outboxProbes]().Range {
		all = append(all, probe.(OutboxProbe))
	}
	return all
}
