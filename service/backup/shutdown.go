package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

const (
	// shutdownWindow is how long after the end of Run a broker's shutdown still makes a point. A service
	// cancels Run together with its other work, which writes records and commits until it has drained.
	shutdownWindow = 5 * time.Minute

	shutdownUpkeepTimeout = time.Second // how long a shutdown waits for pruning
	quorumCheckInterval   = time.Second
)

var (
	errShutdown = errors.New("the broker is shutting down")
	errNoQuorum = errors.New("the cluster has no quorum")
)

// A runner is one call of Run. It implements [cluster.BackupRun], through which the client stops it.
type runner struct {
	*schedule
	ctx        context.Context
	stop       context.CancelCauseFunc
	aborted    context.Context // ends when the last point is given up
	abort      context.CancelFunc
	background *backgroundUpkeep

	done    chan struct{} // closed when the fields below are set
	err     error
	endedAt time.Time
}

func newRunner(ctx context.Context, s *schedule) *runner {
	r := &runner{schedule: s, background: &backgroundUpkeep{writer: s.writer}, done: make(chan struct{})}
	r.ctx, r.stop = context.WithCancelCause(ctx)
	r.aborted, r.abort = context.WithCancel(s.router.Context())
	r.background.ctx, r.background.cancel = context.WithCancel(context.WithoutCancel(ctx))
	return r
}

// runWithLease implements Run.
func (r *runner) runWithLease() error {
	defer close(r.done)
	defer r.stop(nil)
	defer r.abort()
	respondCtx, stopResponding := context.WithCancel(context.WithoutCancel(r.ctx))
	go r.lease.respond(respondCtx)
	r.err = abandonAfter(r.ctx, lastPointTimeout, func() error { return r.run(r.ctx, r.aborted, r.background) })
	stopResponding()
	if !errors.Is(r.err, errStoreHangs) {
		r.lease.release(r.ctx)
	}
	r.endedAt = time.Now()
	switch {
	case errors.Is(context.Cause(r.ctx), errShutdown):
		return errors.Join(samsa.ErrClosed, r.err) // Finish reports the outcome
	case r.aborted.Err() != nil && !r.backups.Has(r): // the shutdown that has unregistered it logs the reason
	case r.err != nil && !isPermanent(r.err) && (r.ctx.Err() != nil || r.router.Context().Err() != nil):
		r.cfg.Logger.Warn("no last backup point", "archive", r.store.String(), "error", r.err)
		return r.markIfBackupContinues(r.err)
	case r.err != nil:
		r.cfg.Logger.Error("backup stopped", "archive", r.store.String(), "error", r.err)
	}
	return r.err
}

// markIfBackupContinues adds [cluster.ErrBackupContinues] to the failure of a last point, if that applies.
func (r *runner) markIfBackupContinues(err error) error {
	if isStoreFailure(err) || isPermanent(err) || !r.lease.listsOtherWriter(r.id) {
		return err
	}
	return fmt.Errorf("%w; %w", err, cluster.ErrBackupContinues)
}

func (r *runner) Archive() string { return r.store.String() }

func (r *runner) Ended() (ended, expired bool) {
	select {
	case <-r.done:
		return true, isPermanent(r.err) || time.Since(r.endedAt) > shutdownWindow
	default:
		return false, false
	}
}

func (r *runner) Wait() {
	if r.ctx.Err() != nil {
		defer time.AfterFunc(shutdownUpkeepTimeout, r.background.cancel).Stop()
		<-r.done
	} else if r.router.Context().Err() != nil {
		r.awaitRelease()
	}
}

// awaitRelease gives an aborted run the time to release its lease before the process exits.
func (r *runner) awaitRelease() {
	select {
	case <-r.done:
	case <-time.After(releaseTimeout):
	}
}

func (r *runner) Finish(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	replicated := len(r.router.View.Brokers()) > 1
	if replicated {
		go func() {
			for sleep.For(ctx, quorumCheckInterval) {
				if r.router.View.Controller() == partition.NoBroker {
					cancel(errNoQuorum)
				}
			}
		}()
	}
	err := r.makeFinalPoint(ctx)
	if err == nil {
		return nil
	}
	if errors.Is(err, context.Canceled) && errors.Is(context.Cause(ctx), errNoQuorum) {
		err = errNoQuorum // an interrupted request is no failure of the store
	}
	r.cfg.Logger.Warn("no last backup point", "archive", r.store.String(), "error", err)
	if replicated && errors.Is(r.markIfBackupContinues(err), cluster.ErrBackupContinues) {
		return nil
	}
	if replicated && !isStoreFailure(err) && !isPermanent(err) && r.otherBrokersHaveStopped() {
		return nil // normal for the last brokers of a cluster that is being stopped
	}
	return fmt.Errorf("the archive %v may lack the newest records: %w", r.store, err)
}

func (r *runner) otherBrokersHaveStopped() bool {
	view := r.router.View
	return view.Controller() == partition.NoBroker || slices.ContainsFunc(view.Brokers(), func(b partition.Broker) bool { return b.Fenced || b.Stopping })
}

// makeFinalPoint ends Run, and returns once the archive has everything from before the call.
func (r *runner) makeFinalPoint(ctx context.Context) error {
	r.stop(errShutdown)
	defer time.AfterFunc(shutdownUpkeepTimeout, r.background.cancel).Stop()
	select {
	case <-r.done:
	case <-ctx.Done():
		r.abort()
		if errors.Is(context.Cause(ctx), errNoQuorum) {
			r.awaitRelease()
		}
		return context.Cause(ctx)
	}
	timeout := lastPointTimeout
	switch {
	case errors.Is(r.err, errChallengePending): // the process has restarted after a crash less than a term ago
		timeout += pollsPerTerm * maxLeasePoll
	case errors.Is(context.Cause(r.ctx), errShutdown), errors.Is(r.err, errStoreHangs):
		return r.err
	default: // Run's own last point began before this call
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return abandonAfter(ctx, 0, func() error {
		if r.err == nil { // if nothing has changed since, the store is not needed, and its user may have closed it
			before := r.head.number
			_, err := r.makePoint(ctx, 0)
			if err == nil && r.head.number == before || ctx.Err() != nil {
				return err
			}
		}
		return r.makeLastPoint(ctx)
	})
}
