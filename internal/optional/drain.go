package optional

import "context"

// A DrainFunc lets a reader that processes records in the background finish those of revoked partitions,
// while the consumer delivers from the others. P is consume.TopicPartition, which this package cannot import.
//
// The consumer calls it like a rebalance callback, after the partitions' last records, so it must not block.
// It then calls wait, concurrently with Poll and with other callbacks. OnRevoked follows when wait returns,
// unless the partitions have been lost, or Close has revoked them. In both cases, wait should return soon.
type DrainFunc[P any] func(partitions []P) (wait func())

type drainKey struct{}

// WithDrainFunc returns a context that makes a consumer use f, if it is the context of its first Poll.
// The consumer must have an OnRevoked callback.
func WithDrainFunc[P any](ctx context.Context, f DrainFunc[P]) context.Context {
	return context.WithValue(ctx, drainKey{}, f)
}

// DrainFuncOf returns the function of ctx, or nil.
func DrainFuncOf[P any](ctx context.Context) DrainFunc[P] {
	f, _ := ctx.Value(drainKey{}).(DrainFunc[P])
	return f
}
