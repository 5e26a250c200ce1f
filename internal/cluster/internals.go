package cluster

import (
	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/transport"
)

// Of returns what is behind a *samsa.Client. If client is none, Router is nil. It is for modules below the
// root package, which thus needs no exported method for them.
//
// Such a module may be older than this package. So an identifier that one of them uses never changes.
func Of(client any) Behind { return of(client) }

var of func(client any) Behind

// Show sets the function behind [Of]. The root package calls it once, in a declaration.
func Show(f func(client any) Behind) struct{} {
	of = f
	return struct{}{}
}

// Behind is what a module that serves other programs needs of the client that it works through.
type Behind struct {
	Router *Router
	Home   group.Home // the broker that the client belongs to; zero: none
	// Authorize asks Config.Authorize of that broker. Nil: there is none, and everything is allowed.
	Authorize AuthorizeFunc
}

// AuthorizeFunc is samsa.Config.Authorize with the fields of a samsa.Request as parameters.
type AuthorizeFunc = func(peer transport.Peer, operation, topic, group string) error
