package node

import (
	"sync"
	"sync/atomic"

	"github.com/samsalog/samsa/partition"
)

// A picture is the newest metadata that this broker has. The parts of a node share it, and its
// lock: an entry changes all of them at once.
type picture struct {
	mu       sync.RWMutex // guards all below, and what the parts say it guards; held for steps and look-ups, never across a wait
	table    *partition.Table
	changed  chan struct{} // closed and replaced whenever the table moves
	outdated *atomic.Bool  // set and replaced together with changed
	settled  chan struct{} // closed when the pending roles have been taken; nil: none pending
}

func newPicture() *picture {
	return &picture{table: partition.NewTable(), changed: make(chan struct{}), outdated: new(atomic.Bool)}
}

// Outdated returns a flag that is set at the next change of the metadata. It is cheaper to poll
// than the channel of Changed.
func (p *picture) Outdated() *atomic.Bool {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.outdated
}
