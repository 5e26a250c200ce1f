package service

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/service/internal/keystate"
	"github.com/samsalog/samsa/service/internal/process"
)

var errHandlerPanicked = errors.New("the handler panicked")

// An errorWithEffects comes from a SQL handler whose failed call could not be rolled back.
type errorWithEffects interface {
	error
	CallHadEffects()
}

// A repeatGuard lets a handler's function take effect once per attempt, however often middleware
// calls next. All those calls share the attempt's state, timers and output.
type repeatGuard struct {
	fn    func(context.Context) error
	call  Call
	chain *handlerChain

	mu      sync.Mutex // guards running
	idle    sync.Cond
	running bool

	// The running call owns these fields, which describe the latest call of fn.
	called     bool
	err        error
	hadEffects bool // it has failed after a send or a change of the timers
}

func newRepeatGuard(chain *handlerChain, call Call, fn func(context.Context) error) *repeatGuard {
	g := &repeatGuard{fn: fn, call: call, chain: chain}
	g.idle.L = &g.mu
	return g
}

// run calls fn, unless an earlier call has succeeded or changed something.
func (g *repeatGuard) run(ctx context.Context) error {
	g.acquire()
	defer g.release()
	_, committed := errors.AsType[errorWithEffects](g.err)
	switch {
	case !g.called:
	case g.err == nil:
		g.chain.warnOfRepeat(g.call.Group)
		return nil
	case g.hadEffects || committed || keystate.HasChanged(ctx):
		return fmt.Errorf("%w (middleware cannot repeat a call that has changed state or sent a record)", g.err)
	}
	before := effectsOf(ctx)
	defer func() { g.hadEffects = g.err != nil && !effectsOf(ctx).equal(before) }()
	g.called = true
	g.err = errHandlerPanicked // middleware may recover, and call again
	g.err = g.fn(ctx)
	return g.err
}

// acquire waits for a concurrent call. A mutex alone would stop the virtual time of a test.
func (g *repeatGuard) acquire() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.running {
		g.idle.Wait()
	}
	g.running = true
}

func (g *repeatGuard) release() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.running = false
	g.idle.Signal()
}

// attemptEffects is a snapshot of an attempt's output and timers.
type attemptEffects struct {
	sent        int
	timers      []process.Timer
	timersFinal bool
}

func effectsOf(ctx context.Context) (e attemptEffects) {
	if output, ok := ctx.Value(cluster.CallOutputKey{}).(cluster.CallOutput[samsa.Record]); ok {
		e.sent = len(output.Records())
	}
	if c := currentCall(ctx); c != nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		e.timers = c.timers.Snapshot()
		e.timersFinal = c.returned
	}
	return e
}

func (e attemptEffects) equal(other attemptEffects) bool {
	return e.sent == other.sent && e.timersFinal == other.timersFinal && slices.Equal(e.timers, other.timers)
}
