package turns

import "context"

// An UnreadFunc learns how many offsets of a partition a consumer has yet to deliver, as of the last
// response. A Poll calls it after each turn, on its own goroutine. It must not call the consumer.
type UnreadFunc func(topic string, partition int32, offsets int64)

type unreadKey struct{}

// WithUnreadFunc returns a context that makes a Poll call f. It serves a reader that queues the polled
// records again, and so needs the rest of each partition's lag.
func WithUnreadFunc(ctx context.Context, f UnreadFunc) context.Context {
	return context.WithValue(ctx, unreadKey{}, f)
}

// UnreadFuncOf returns the function of ctx, or nil.
func UnreadFuncOf(ctx context.Context) UnreadFunc {
	f, _ := ctx.Value(unreadKey{}).(UnreadFunc)
	return f
}
