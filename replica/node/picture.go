package node

import (
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/partition"
)

// metadataCache holds this broker's latest metadata. All components of a node share it and its
// lock, so that an entry updates them atomically.
type metadataCache struct {
	mu           sync.RWMutex // guards the fields below and some of other components; never held while waiting
	table        *partition.Table
	changed      chan struct{} // closed and replaced at every change
	outdated     *atomic.Bool  // set and replaced together with changed
	rolesApplied chan struct{} // closed when all pending role changes are applied; nil if none is pending
}

func newMetadataCache() *metadataCache {
	return &metadataCache{table: partition.NewTable(), changed: make(chan struct{}), outdated: new(atomic.Bool)}
}

// Outdated returns a flag that is set at the next change of the metadata. It is cheaper to poll
// than the channel of Changed.
func (p *metadataCache) Outdated() *atomic.Bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.outdated
}
