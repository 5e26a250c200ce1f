package service

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/group/deploy"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/service/internal/rename"
)

// maxInboxDrain is how long the main group of a process may outlast its input group in a stop.
const maxInboxDrain = 2 * time.Second

// withDescriptor returns the context for a group of the process.
func (p *processPlan) withDescriptor(ctx context.Context) context.Context {
	return context.WithValue(ctx, deploy.ProcessKey{}, deploy.Descriptor{
		Name:   p.name,
		Kind:   deploy.Process,
		Inputs: slices.Sorted(maps.Keys(p.inputs)),
		State:  p.stateName,
		Expiry: p.idleTime,
	})
}

// mainContext returns the context for the main group. If the process has replaced a handler, it ends a
// little later than ctx. A stop under traffic would otherwise leave the last copies in the inbox, and
// every rollback would pause.
func (p *processPlan) mainContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx = p.withDescriptor(ctx)
	status, _ := rename.StatusOf(ctx, p.app.client, p.name) // the group reports any error
	if !slices.ContainsFunc(status.Sources, func(topic string) bool { return p.inputs[topic] != nil }) {
		return context.WithCancel(ctx)
	}
	drain := min(p.app.defaultStopGrace(0)/3, maxInboxDrain)
	mainCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() {
		sleep.For(mainCtx, drain)
		cancel()
	})
	return mainCtx, cancel
}
