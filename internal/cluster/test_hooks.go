package cluster

import "github.com/samsalog/samsa/internal/testhook"

var _ = testhook.RegisterRouterLookup(func(client any) any { return Of(client).Router })

// SetTestHooks makes the client's future producers, consumers and handlers report to hooks.
func (r *Router) SetTestHooks(hooks *testhook.Registry) { r.testHooks.Store(hooks) }

// TestHooks returns the registry of the client's test cluster, or nil. The router may be nil.
func (r *Router) TestHooks() *testhook.Registry {
	if r == nil {
		return nil
	}
	return r.testHooks.Load()
}
