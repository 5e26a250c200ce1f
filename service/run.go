package service

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/testhook"
	"github.com/samsalog/samsa/internal/unexported"
)

// Each step of a stop ends at the latest when this percentage of Config.ShutdownTimeout has passed, so that
// a part that hangs cannot cost the last backup point. A quick step leaves its time to the later ones.
const (
	drainPercent      = 30
	serversPercent    = 32
	handlersPercent   = 65
	schedulersPercent = 70
	producersPercent  = 75
)

// flushPercent is the percentage of Config.ShutdownTimeout in which a port that has outlived the broker may
// write its last responses.
const flushPercent = 2

var errStopTimeout = fmt.Errorf("it did not stop within its share of Config.ShutdownTimeout: %w", context.DeadlineExceeded)

// Run starts the HTTP servers, waits for the recovery from the backup, creates the topics, and starts the
// other parts. It runs until ctx ends, [App.Close] is called, or a part or the broker fails. The readiness
// probe then fails. After [Config.ShutdownDelay], Run stops the App within [Config.ShutdownTimeout], in this
// order:
//  1. The HTTP servers close their ports and finish their requests, which can still send. The port of
//     [App.ServeWithTransport] stays open until the end, for the transport alone.
//  2. The handlers finish and commit, and the functions passed to [App.Go] return.
//  3. The schedulers stop, and the producers deliver their records.
//  4. The backup makes a last point.
//  5. The broker hands over its partitions, and closes.
//
// The first three steps end at the latest after about 30%, 65% and 75% of the timeout, and the backup gets
// half of the remaining time.
//
// If the cluster loses its quorum meanwhile, as when all instances stop, the calls that wait for it fail
// after two election timeouts, 2 s by default. The stop is still clean, and uncommitted records are
// handled again. An App without a broker cannot tell that from a broken network, so its Run returns an
// error if the brokers have stopped first. No record is lost in either case.
//
// Run returns nil after a clean stop. Otherwise its error names each part that failed, or was registered
// wrongly. It can be called once.
func (a *App) Run(ctx context.Context) error {
	if !a.seal() {
		return errors.New("service: Run was called after Run or Close; open another App")
	}
	defer context.AfterFunc(ctx, a.requestStopAfterDelay)()
	defer context.AfterFunc(unexported.Router(a.client).Context(), a.requestStop)()
	a.start(ctx)
	<-a.stopping.Done()
	return a.stop()
}

// Close stops the App as [App.Run] does, and waits for that. It is needed only if Run may not be called.
// If Run or another Close has been called, that call returns the errors, and Close returns nil.
func (a *App) Close() error {
	first := a.seal()
	a.requestStopAfterDelay()
	if first {
		return a.stop()
	}
	<-a.stopped
	return nil
}

// requestStopAfterDelay fails the readiness probe, and blocks for Config.ShutdownDelay or until the App stops
// for another reason. An App that has not started gets no traffic, and so needs no delay.
func (a *App) requestStopAfterDelay() {
	if delay := a.deployment.ShutdownDelay; delay > 0 && a.started.Load() && a.stopping.Err() == nil {
		if !a.leaving.Swap(true) {
			a.logger.Info("stop delayed", "delay", delay)
		}
		sleep.For(a.stopping, delay)
	}
	a.requestStop()
}

// seal ends the registration of parts. The first caller gets true, and must call stop.
func (a *App) seal() (first bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	first, a.sealed = !a.sealed, true
	return first
}

// start starts all parts, unless the App stops first.
func (a *App) start(ctx context.Context) {
	if hooks := unexported.Router(a.client).TestHooks(); hooks != nil {
		starting := func() testhook.HandlerState { return testhook.HandlerState{Busy: "is starting"} }
		defer hooks.Handlers.Add(testhook.Handler{Group: "service.App", State: starting})()
	}
	a.validateProcesses()
	a.warnOfShortStops()
	a.attachProbes()
	a.startStage(ctx, stageServers)
	a.startStage(ctx, stageTransports) // second, so that no port opens without the part that drains it
	if a.awaitRecovery(a.stopping) != nil {
		return // the recovery reports its own failure
	}
	a.ensureDeclaredTopics(a.stopping)
	a.ensurePart("job scheduler", stageSchedulers, a.deliverJobs)
	a.startStage(ctx, stageSchedulers)
	a.startStage(ctx, stageHandlers)
	a.started.Store(ctx.Err() == nil)
	a.partsPending.Store(false)
}

// stopInstance closes the broker or the client. Only then is a failure of the broker known for certain: a part
// may notice it first, or it may happen during the stop.
func (a *App) stopInstance(limit context.Context) {
	closedEarly := unexported.Router(a.client).Context().Err() != nil
	if a.deployment.mode == modeDial { // the client's Close has no context
		defer context.AfterFunc(limit, unexported.Router(a.client).Close)()
	}
	err := a.closeInstance(limit)
	switch {
	case a.broker != nil && a.broker.Err() != nil:
		a.fail("broker", a.deployment.explain(a.broker.Err()))
	case closedEarly && !a.disconnected.Load():
		a.fail("client", fmt.Errorf("%w before the App stopped; close it or its broker only afterwards", samsa.ErrClosed))
	}
	a.fail("shutdown", err)
}

// stop stops and closes everything, and returns all failures of the App.
func (a *App) stop() error {
	defer close(a.stopped)
	a.probes.BeginShutdown()
	begun := time.Now()
	step := func(percent int, do func(limit context.Context)) {
		limit, cancel := a.stopLimit(begun, percent)
		defer cancel()
		do(limit)
	}
	stopWatching := a.watchQuorum()
	step(serversPercent, func(limit context.Context) { a.stopStage(limit, stageServers) })
	step(handlersPercent, func(limit context.Context) { a.stopStage(limit, stageHandlers) })
	step(schedulersPercent, func(limit context.Context) { a.stopStage(limit, stageSchedulers) })
	step(producersPercent, a.closeResources)
	step(producersPercent, func(limit context.Context) { a.fail("recovery", await(limit, a.recoveryEnded)) })
	step(100, a.closeConsumers)
	stopWatching()
	step(100, a.stopInstance)
	a.stopStage(context.Background(), stageTransports) // limited by flushPercent
	a.mu.Lock()
	defer a.mu.Unlock()
	return errors.Join(a.failures...)
}

// stopLimit returns a context that ends a percentage of the shutdown timeout after begun.
func (a *App) stopLimit(begun time.Time, percent int) (context.Context, context.CancelFunc) {
	if a.shutdownTimeout < 0 {
		return context.WithCancel(context.Background())
	}
	return context.WithDeadlineCause(context.Background(), begun.Add(a.shutdownTimeout/100*time.Duration(percent)), errStopTimeout)
}
