package handle

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// gateTimeout bounds how long a crash suspect and ordinary attempts wait for each other. The bound
// is needed because a handler may run for hours or depend on the result of another handler.
const gateTimeout = 5 * time.Minute

// An isolationGate lets a crash suspect, a record that may have crashed the process, run while no
// other handler of the same client does, whatever its group or partition. It is a readers-writer
// lock with timeouts in which suspects are the writers.
type isolationGate struct {
	refs        int           // active calls of Run; guarded by gates.mu
	suspectLock chan struct{} // capacity 1; held by the current suspect

	mu         sync.Mutex    // guards the fields below
	reopened   chan struct{} // closed when ordinary attempts may start again; nil if they may start now
	drained    chan struct{} // closed when running reaches 0; nil if no suspect needs that signal
	running    int           // ordinary attempts of the current generation
	generation int           // incremented when a suspect gives up waiting for running attempts
}

// gates holds the gate of every client for which Run is active.
var gates = struct {
	mu       sync.Mutex
	byClient map[*samsa.Client]*isolationGate
}{byClient: make(map[*samsa.Client]*isolationGate)}

// acquireGate returns the gate of a client, creating it if necessary. The gate is removed once
// every caller has called release.
func acquireGate(client *samsa.Client) (g *isolationGate, release func()) {
	gates.mu.Lock()
	defer gates.mu.Unlock()
	if g = gates.byClient[client]; g == nil {
		g = &isolationGate{suspectLock: make(chan struct{}, 1)}
		gates.byClient[client] = g
	}
	g.refs++
	return g, func() {
		gates.mu.Lock()
		defer gates.mu.Unlock()
		if g.refs--; g.refs == 0 {
			delete(gates.byClient, client)
		}
	}
}

// enter waits until an ordinary attempt may start. It returns ok == false if ctx is done first.
// Otherwise the caller must pass generation to leave when the attempt ends.
func (g *isolationGate) enter(ctx context.Context) (generation int, ok bool) {
	g.mu.Lock()
	for g.reopened != nil {
		reopened := g.reopened
		g.mu.Unlock()
		select {
		case <-reopened:
		case <-ctx.Done():
			return 0, false
		}
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	g.running++
	return g.generation, true
}

func (g *isolationGate) leave(generation int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if generation != g.generation {
		return
	}
	if g.running--; g.running == 0 && g.drained != nil {
		close(g.drained)
		g.drained = nil
	}
}

// isolate waits until a suspect may run alone or ctx is done. In both cases the caller must call
// release, which is idempotent.
func (g *isolationGate) isolate(ctx context.Context) (release func()) {
	select {
	case g.suspectLock <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	reopened, drained := make(chan struct{}), make(chan struct{})
	g.mu.Lock()
	g.reopened, g.drained = reopened, drained
	busy := g.running > 0
	g.mu.Unlock()
	if busy {
		select {
		case <-drained:
		case <-ctx.Done():
		case <-time.After(gateTimeout):
			g.mu.Lock()
			g.running = 0
			g.generation++
			g.mu.Unlock()
		}
	}
	reopen := sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.reopened, g.drained = nil, nil
		close(reopened)
	})
	timer := time.AfterFunc(gateTimeout, reopen)
	return sync.OnceFunc(func() {
		timer.Stop()
		reopen()
		<-g.suspectLock
	})
}
