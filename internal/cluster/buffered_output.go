package cluster

import "context"

// BufferedOutput is the output that handlers have passed to handle.Send, and that no broker may have
// seen yet. A handler's context has it as the value of [BufferedOutputKey].
type BufferedOutput interface {
	// AwaitCommit waits until the output that finished handlers have sent to a topic is committed.
	AwaitCommit(ctx context.Context, topic string) error
}

// BufferedOutputKey is the context key of a [BufferedOutput].
type BufferedOutputKey struct{}

// AwaitBufferedOutput lets a handler read what earlier handlers have sent to a topic. Call it before
// requesting the topic's end. It returns immediately unless ctx is a handler's context.
func AwaitBufferedOutput(ctx context.Context, topic string) error {
	if output, ok := ctx.Value(BufferedOutputKey{}).(BufferedOutput); ok {
		return output.AwaitCommit(ctx, topic)
	}
	return nil
}
