// Package diskfull marks the sends that must not wait for disk space.
package diskfull

import "context"

type noRetryKey struct{}

// WithoutRetry returns a context for sends. If the leader's disk is full, a batch with such a record fails with
// partition.DiskFull. The context has its own Done channel, by which a producer distinguishes contexts.
func WithoutRetry(parent context.Context) (context.Context, context.CancelFunc) {
	return context.WithCancel(context.WithValue(parent, noRetryKey{}, true))
}

// ForbidsRetry reports whether ctx is derived from a result of [WithoutRetry].
func ForbidsRetry(ctx context.Context) bool { return ctx.Value(noRetryKey{}) != nil }
