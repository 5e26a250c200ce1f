package service

import (
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/internal/base/callback"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/internal/unexported"
)

// A lazyResource is one attempt to open a resource. Its fields are valid once opened is closed.
type lazyResource struct {
	opened chan struct{}
	value  any
	err    error
}

// resource returns the App's value for key, and opens it on first use, after the recovery. Like a context
// key, key should have a type of its own, which must determine T.
//
// ctx limits only the caller's wait. The context of open lasts until all parts have stopped, and the App
// then calls closeFn, which may be nil. If open fails, the next call tries again.
func resource[T any](ctx context.Context, a *App, key any, open func(context.Context) (T, error), closeFn func(T) error) (value T, err error) {
	if a.lifetime.Err() != nil {
		return value, errStopped
	}
	a.mu.Lock()
	r := a.resources[key]
	if r == nil {
		r = &lazyResource{opened: make(chan struct{})}
		a.resources[key] = r
		go openResource(a, key, r, open, closeFn)
	}
	a.mu.Unlock()
	if err := await(ctx, r.opened); err != nil {
		return value, unexported.Router(a.client).Explain(ctx, err, cluster.OnController())
	}
	value, _ = r.value.(T)
	return value, r.err
}

func openResource[T any](a *App, key any, r *lazyResource, open func(context.Context) (T, error), closeFn func(T) error) {
	defer close(r.opened)
	var value T
	err := callback.Call("a codec", func() (err error) {
		if err = a.awaitRecovery(a.lifetime); err == nil {
			value, err = open(a.lifetime)
		}
		return err
	})
	needsClose := err == nil && closeFn != nil

	a.mu.Lock()
	stopped := a.lifetime.Err() != nil
	if err != nil {
		delete(a.resources, key)
	} else if needsClose && !stopped {
		a.closers = append(a.closers, func() error { return closeFn(value) })
	}
	a.mu.Unlock()

	switch {
	case stopped && needsClose:
		r.err = errors.Join(errStopped, closeFn(value))
	case stopped:
		r.err = errStopped
	default:
		r.value, r.err = value, err
	}
}

// closeResources closes the resources, newest first, and then the producer. It waits until limit ends.
func (a *App) closeResources(limit context.Context) {
	a.mu.Lock()
	a.endLifetime()
	closers := a.closers
	a.mu.Unlock()
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, closeFn := range slices.Backward(closers) {
			a.fail("shutdown", closeFn())
		}
		a.fail("producer", a.producer.Close())
	}()
	a.fail("producer", await(limit, done))
}
