package diagnostics

import "github.com/cespare/xxhash/v2"

// A RouteID identifies one of the functions among which a handler divides its records: a route of
// a mux, or an input or a timer of a process. Each has its own outages. Commit metadata stores
// the ID, so it must be the same in all builds.
type RouteID uint32

// AnyRoute stands for the handler as a whole. A success in any route counts for it too.
const AnyRoute RouteID = 0

// RouteIDOf returns the ID of the route with a name.
func RouteIDOf(name string) RouteID { return max(RouteID(xxhash.Sum64String(name)), 1) }

// NestedRouteID returns the ID of a route that a call has reached through another.
func NestedRouteID(outer, inner RouteID) RouteID {
	if inner == outer {
		return outer
	}
	return max(31*outer+inner, 1)
}

// CallKey is the context key of the [Call] of a handler. A batch has none.
type CallKey struct{}

// A Call connects a mux or a process with the worker that has called it. It is safe for
// concurrent use.
type Call interface {
	// EnterRoute attributes the result of the call to a route.
	EnterRoute(RouteID)

	// WasSentBack reports whether the record has been a dead letter.
	WasSentBack() bool
}
