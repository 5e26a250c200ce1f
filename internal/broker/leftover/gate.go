package leftover

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/partition/topics"
)

// maxGateWait is how long a request waits for the verification of a leftover before it interrupts that.
const maxGateWait = 250 * time.Millisecond

// A Gate orders the removal of topics with the controller requests that precede their use. See the
// package documentation. It is safe for concurrent use.
type Gate struct {
	onClaim func()

	mu        sync.Mutex
	creations int             // in flight
	claims    map[string]bool // handler topics whose creation has been requested since takeClaims
	reopened  chan struct{}   // nil while the gate is open
	interrupt func()          // of the current removal
}

// Wait returns true once no removal is in progress, or false if ctx ends first.
func (g *Gate) Wait(ctx context.Context) bool {
	g.mu.Lock()
	reopened, interrupt := g.reopened, g.interrupt
	g.mu.Unlock()
	if reopened == nil {
		return true
	}
	defer time.AfterFunc(maxGateWait, interrupt).Stop()
	select {
	case <-reopened:
		return true
	case <-ctx.Done():
		return false
	}
}

// BeginCreation keeps further removals from starting until end is called, and restarts the grace
// period of the named topic. Call [Gate.Wait] next, for the removal that may be in progress.
func (g *Gate) BeginCreation(name string) (end func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.creations++
	if _, role := topics.ParseName(name); role.OfHandlers() {
		if g.claims == nil {
			g.claims = make(map[string]bool)
		}
		g.claims[name] = true
		g.onClaim()
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.creations--
	}
}

func (g *Gate) takeClaims() (claims map[string]bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	claims, g.claims = g.claims, nil
	return claims
}

// tryClose closes the gate, unless a creation is in flight or one of the topics has been claimed.
func (g *Gate) tryClose(names []string, interrupt func()) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.creations > 0 || slices.ContainsFunc(names, func(name string) bool { return g.claims[name] }) {
		return false
	}
	g.reopened, g.interrupt = make(chan struct{}), interrupt
	return true
}

func (g *Gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.reopened)
	g.reopened, g.interrupt = nil, nil
}
