package service

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/base/chans"
)

// A stage is a set of parts that stop together. The stages stop in this order, so that each can use the
// later ones until it has finished.
type stage int

const (
	stageServers    stage = iota // they start before the recovery, so that the probes respond
	stageHandlers                // handlers, and the functions passed to Go
	stageSchedulers              // parts that deliver jobs
	stageTransports              // ports that carry the broker's transport, and so outlive the broker
	stageCount
)

type stageState struct {
	parts  []*part
	ctx    context.Context // nil until the stage starts
	cancel context.CancelFunc
}

// A part is a function that runs until the context of its stage ends.
type part struct {
	name string // unique in its stage, such as `group "mail"`
	run  func(context.Context) error
	done chan struct{}
}

var (
	errNilFunction = errors.New("the function is nil")
	errDuplicate   = errors.New("it is registered twice; give each a name of its own")
	errLate        = errors.New("it was registered after Run or Close; register all parts first")
	errGoexit      = errors.New("it called runtime.Goexit")
)

// Go registers a function that [App.Run] starts and stops together with the handlers. It must return once
// its context ends, and may return nil earlier. An error or a panic stops the App.
func (a *App) Go(name string, fn func(context.Context) error) {
	a.register(fmt.Sprintf("task %q", name), stageHandlers, fn)
}

// register adds a part on behalf of the application. A nil function, a duplicate name or a call after Run
// fails the App.
func (a *App) register(name string, s stage, run func(context.Context) error) {
	if run == nil {
		a.fail(name, errNilFunction)
		return
	}
	a.fail(name, a.whileUnsealed(func() error {
		if a.stages[s].add(name, run) == nil {
			return errDuplicate
		}
		a.partsPending.Store(true)
		return nil
	}))
}

// whileUnsealed calls a function that changes the registrations, with a.mu held, unless it is too late for that.
func (a *App) whileUnsealed(change func() error) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sealed {
		return errLate
	}
	return change()
}

// ensurePart adds a part that the App itself needs, unless it exists. It may be called at any time. The
// part runs only while Run does.
func (a *App) ensurePart(name string, s stage, run func(context.Context) error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	ctx := a.stages[s].ctx
	if ctx != nil && ctx.Err() != nil {
		return
	}
	if p := a.stages[s].add(name, a.tolerateClusterStop(name, run)); p != nil && ctx != nil {
		go a.runPart(ctx, p)
	}
}

// add returns the new part, or nil if the name is taken.
func (s *stageState) add(name string, run func(context.Context) error) *part {
	if slices.ContainsFunc(s.parts, func(p *part) bool { return p.name == name }) {
		return nil
	}
	p := &part{name: name, run: run, done: make(chan struct{})}
	s.parts = append(s.parts, p)
	return p
}

// fail stops the App with an error of the named part, unless err is nil. Run, or Close without Run, returns
// the error. It is also logged, because those may have returned already.
func (a *App) fail(name string, err error) {
	if err == nil {
		return
	}
	a.logger.Error("service failed", "part", name, "error", err,
		"remedy", "fix the cause, and restart the service")
	a.mu.Lock()
	a.failures = append(a.failures, fmt.Errorf("service: %s: %w", name, err))
	a.mu.Unlock()
	a.requestStop()
}

// startStage starts the parts of a stage, with the values of ctx, unless the App is stopping.
func (a *App) startStage(ctx context.Context, s stage) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if ctx.Err() != nil || a.stopping.Err() != nil {
		return
	}
	state := &a.stages[s]
	state.ctx, state.cancel = context.WithCancel(a.supervised(context.WithoutCancel(ctx)))
	for _, p := range state.parts {
		go a.runPart(state.ctx, p)
	}
}

func (a *App) runPart(ctx context.Context, p *part) {
	defer close(p.done)
	err := errGoexit
	defer func() {
		interrupted := ctx.Err() != nil && errors.Is(err, context.Canceled) || a.disconnected.Load() && errors.Is(err, samsa.ErrClosed)
		if !interrupted {
			a.fail(p.name, err)
		}
	}()
	err = callback.Call("its function", func() error { return p.run(ctx) })
}

// stopStage cancels the parts of a stage, and waits for them until limit ends.
func (a *App) stopStage(limit context.Context, s stage) {
	var running []*part
	a.mu.Lock()
	if state := &a.stages[s]; state.ctx != nil {
		state.cancel()
		running = state.parts
	}
	a.mu.Unlock()
	for _, p := range running {
		a.fail(p.name, await(limit, p.done))
	}
}

// await returns nil once done is closed, even if ctx has ended too.
func await(ctx context.Context, done <-chan struct{}) error {
	if chans.IsClosed(done) {
		return nil
	}
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
