package handle

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
)

// gateTimeout bounds how long a crash suspect and ordinary attempts wait for each other. A handler
// may run for hours, or depend on the result of another one.
const gateTimeout = 5 * time.Minute

// A gate lets a crash suspect run while no other handler of the same client does, whatever its group
// or partition. It is a readers-writer lock with timeouts, in which suspects are the writers.
type gate struct {
	users   int           // calls of Run; guarded by gates.mu
	suspect chan struct{} // capacity 1; full while a suspect has its turn

	mu         sync.Mutex    // guards the fields below
	closed     chan struct{} // ordinary attempts wait for it; nil: they may start
	drained    chan struct{} // the suspect waits for it; nil: none waits
	running    int           // ordinary attempts of this generation
	generation int           // rises when running attempts have outlasted gateTimeout
}

// gates has the gate of each client for which Run is running.
var gates = struct {
	mu       sync.Mutex
	byClient map[*samsa.Client]*gate
}{byClient: make(map[*samsa.Client]*gate)}

// gateOf returns the gate of a client, which is kept until release is called.
func gateOf(client *samsa.Client) (g *gate, release func()) {
	gates.mu.Lock()
	defer gates.mu.Unlock()
	if g = gates.byClient[client]; g == nil {
		g = &gate{suspect: make(chan struct{}, 1)}
		gates.byClient[client] = g
	}
	g.users++
	return g, func() {
		gates.mu.Lock()
		defer gates.mu.Unlock()
		if g.users--; g.users == 0 {
			delete(gates.byClient, client)
		}
	}
}

// enter admits an ordinary attempt, unless ctx ends while it waits. Pass the generation to leave.
func (g *gate) enter(ctx context.Context) (generation int, ok bool) {
	g.mu.Lock()
	for g.closed != nil {
		closed := g.closed
		g.mu.Unlock()
		select {
		case <-closed:
		case <-ctx.Done():
			return 0, false
		}
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	g.running++
	return g.generation, true
}

func (g *gate) leave(generation int) {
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

// isolate waits until a suspect may run alone, or ctx ends. In both cases the caller must call
// release, which is idempotent.
func (g *gate) isolate(ctx context.Context) (release func()) {
	select {
	case g.suspect <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	closed, drained := make(chan struct{}), make(chan struct{})
	g.mu.Lock()
	g.closed, g.drained = closed, drained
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
		g.closed, g.drained = nil, nil
		close(closed)
	})
	timer := time.AfterFunc(gateTimeout, reopen)
	return sync.OnceFunc(func() {
		timer.Stop()
		reopen()
		<-g.suspect
	})
}
