package handle

import (
	"context"
	"sync"
	"time"
)

// isolationWaitTimeout bounds how long a crash suspect and ordinary attempts wait for each other.
// The bound is needed because a handler may run for hours or depend on the result of another
// handler.
const isolationWaitTimeout = 5 * time.Minute

// A handlerIsolationLock lets a crash suspect, a record that may have crashed the process, run
// while no other handler of the same client does, whatever its group or partition. It is a
// readers-writer lock with timeouts in which suspects are the writers.
type handlerIsolationLock struct {
	mu                sync.Mutex    // guards the fields below
	exclusiveSem      chan struct{} // capacity 1; held by the current crash suspect; nil before the first
	exclusiveReleased chan struct{} // closed when ordinary attempts may start again; nil if they may start now
	sharedDrained     chan struct{} // closed when sharedHolders reaches 0; nil if no crash suspect is waiting
	sharedHolders     int           // ordinary attempts of the current generation
	generation        int           // incremented when a crash suspect gives up waiting for running attempts
}

// tryLockShared is lockShared, but returns ok == false instead of waiting.
func (g *handlerIsolationLock) tryLockShared() (generation int, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.exclusiveReleased != nil {
		return 0, false
	}
	g.sharedHolders++
	return g.generation, true
}

// lockShared waits until an ordinary attempt may start. It returns ok == false if ctx is done
// first. Otherwise the caller must pass generation to unlockShared when the attempt ends.
func (g *handlerIsolationLock) lockShared(ctx context.Context) (generation int, ok bool) {
	g.mu.Lock()
	for g.exclusiveReleased != nil {
		reopened := g.exclusiveReleased
		g.mu.Unlock()
		select {
		case <-reopened:
		case <-ctx.Done():
			return 0, false
		}
		g.mu.Lock()
	}
	defer g.mu.Unlock()
	g.sharedHolders++
	return g.generation, true
}

func (g *handlerIsolationLock) unlockShared(generation int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if generation != g.generation {
		return
	}
	if g.sharedHolders--; g.sharedHolders == 0 && g.sharedDrained != nil {
		close(g.sharedDrained)
		g.sharedDrained = nil
	}
}

// lockExclusive waits until a crash suspect may run alone or ctx is done. In both cases the caller
// must call release, which is idempotent.
func (g *handlerIsolationLock) lockExclusive(ctx context.Context) (release func()) {
	g.mu.Lock()
	if g.exclusiveSem == nil {
		g.exclusiveSem = make(chan struct{}, 1)
	}
	g.mu.Unlock()
	select {
	case g.exclusiveSem <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	reopened, drained := make(chan struct{}), make(chan struct{})
	g.mu.Lock()
	g.exclusiveReleased, g.sharedDrained = reopened, drained
	busy := g.sharedHolders > 0
	g.mu.Unlock()
	if busy {
		select {
		case <-drained:
		case <-ctx.Done():
		case <-time.After(isolationWaitTimeout):
			g.mu.Lock()
			g.sharedHolders = 0
			g.generation++
			g.mu.Unlock()
		}
	}
	reopen := sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.exclusiveReleased, g.sharedDrained = nil, nil
		close(reopened)
	})
	timer := time.AfterFunc(isolationWaitTimeout, reopen)
	return sync.OnceFunc(func() {
		timer.Stop()
		reopen()
		<-g.exclusiveSem
	})
}
