package handle

import (
	"context"
	"sync/atomic"

	"github.com/samsalog/samsa/service/internal/diagnostics"
)

// A routeContext implements [diagnostics.Call]. It keeps only the first and the last route that
// the call enters. Those distinguish the routes of nested muxes, and yield a bounded number of IDs
// however often a handler calls a mux.
type routeContext struct {
	context.Context
	first, last atomic.Uint32
	sentBack    bool
}

func (c *routeContext) Value(key any) any {
	if _, ok := key.(diagnostics.CallKey); ok {
		return c
	}
	return c.Context.Value(key)
}

func (c *routeContext) EnterRoute(id diagnostics.RouteID) {
	c.first.CompareAndSwap(uint32(diagnostics.AnyRoute), uint32(id))
	c.last.Store(uint32(id))
}

func (c *routeContext) WasSentBack() bool { return c.sentBack }

// route returns the route that has handled the record, or AnyRoute if the call has entered none.
func (c *routeContext) route() diagnostics.RouteID {
	return diagnostics.NestedRouteID(diagnostics.RouteID(c.first.Load()), diagnostics.RouteID(c.last.Load()))
}

// callContexts holds the contexts of a call with one record in a single allocation.
type callContexts struct {
	parent  routeContext
	handler attemptContext
}
