package cluster

import (
	"context"
	"errors"
	"slices"
)

type writeHold struct{ wait func(context.Context) error }

// HoldWrites makes the client call wait before it sends records or creates a topic, until release is
// called. An error of wait fails the request. Either write could hide that the cluster has lost data, and
// so prevent its recovery from a backup. The requests of a restore are not held.
//
// The application's reads wait too, through [Router.AwaitRestored].
func (r *Router) HoldWrites(wait func(context.Context) error) (release func()) {
	hold := &writeHold{wait}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.writeHolds.Store(new(append(slices.Clone(r.currentWriteHolds()), hold)))
	return func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.writeHolds.Store(new(slices.DeleteFunc(slices.Clone(r.currentWriteHolds()), func(h *writeHold) bool { return h == hold })))
	}
}

func (r *Router) currentWriteHolds() []*writeHold {
	if holds := r.writeHolds.Load(); holds != nil {
		return *holds
	}
	return nil
}

func (r *Router) awaitWriteHolds(ctx context.Context) error {
	for _, hold := range r.currentWriteHolds() {
		if err := hold.wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// AwaitRecovery waits like a write, unless ctx is from [WithoutRecoveryWait]. Until a recovery has
// ended, topics, records, groups and ACLs may be missing only because it has yet to restore them.
//
// The methods that a restore or a broker uses must not call it, because the recovery depends on them.
func (r *Router) AwaitRecovery(ctx context.Context) error {
	if len(r.currentWriteHolds()) == 0 || ctx.Value(noRecoveryWaitKey{}) != nil {
		return nil
	}
	return r.awaitWriteHolds(ctx)
}

// AwaitRestored is [Router.AwaitRecovery] for the application's calls that add no data. They may still
// use what the cluster has after a recovery has failed, though not after it was interrupted. So it
// returns a failure only if one of the topics is missing, which the failure may explain.
func (r *Router) AwaitRestored(ctx context.Context, topics ...string) error {
	err := r.AwaitRecovery(ctx)
	if err == nil || ctx.Err() != nil || errors.Is(err, ErrClosed) {
		return err
	}
	for _, name := range topics {
		if _, exists := r.View.Topic(name); !exists {
			return err
		}
	}
	return nil
}

type noRecoveryWaitKey struct{}

// WithoutRecoveryWait returns a context for monitoring, whose reads show a recovery in progress
// instead of waiting for it. Writes still wait.
func WithoutRecoveryWait(ctx context.Context) context.Context {
	return context.WithValue(ctx, noRecoveryWaitKey{}, true)
}
