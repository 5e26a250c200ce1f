package cluster

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A Declaration is what a service.App expects of a topic.
type Declaration struct {
	Settings partition.TopicConfig
	Kept     bool // until its records are handled
}

// Declare records the declaration of an App on this client, until withdraw is called. Declarations are not stored,
// so only the health checks of this client know them.
func (r *Router) Declare(d Declaration) (withdraw func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.declarations[&d] = true
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.declarations, &d)
	}
}

// Declarations returns the arguments of [Router.Declare], sorted by topic.
func (r *Router) Declarations() (all []Declaration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for d := range r.declarations {
		all = append(all, *d)
	}
	slices.SortFunc(all, func(a, b Declaration) int { return cmp.Compare(a.Settings.Name, b.Settings.Name) })
	return all
}
