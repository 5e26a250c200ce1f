package broker

import (
	"context"
	"fmt"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/base/stack"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

// A call within a process runs its handler on the caller's goroutine, and a disk call cannot be
// interrupted. So a broker with a disk runs each handler that may use it on another goroutine, which
// the caller can abandon.

const (
	// abandonThreshold is how long a disk call must have been pending before a caller whose context has
	// ended stops waiting. Until then the handler is expected to notice the context itself.
	abandonThreshold = 10 * time.Millisecond

	// maxAbandonedRequests limits the handlers that are blocked without a caller. Each holds a thread
	// and a buffer, and clients retry for as long as the disk hangs.
	maxAbandonedRequests = 256
	abandonedRetryDelay  = 50 * time.Millisecond
)

// mayBlockOnDisk reports whether the handler of a request may call the disk on its own goroutine.
func mayBlockOnDisk(kind transport.Kind) bool {
	switch kind {
	case protocol.Produce.Kind, protocol.ProduceIf.Kind, protocol.ProduceMany.Kind, protocol.AwaitProduce.Kind,
		protocol.MarkTransaction.Kind: // the node leaves these to a worker
		return false
	case protocol.Metadata.Kind, protocol.SyncMetadata.Kind, protocol.Ping.Kind, protocol.BrokerStatus.Kind, protocol.Envelope.Kind:
		return false
	}
	return true
}

// serveDetached serves a request on a new goroutine. If ctx ends while the disk is blocked, it returns
// an error, and the request may still take effect.
func (s *Server) serveDetached(ctx context.Context, r requestRoute, f transport.Frame, newAuthorizer authorizerFunc) (transport.Frame, error) {
	for s.abandonedRequests.Load() >= maxAbandonedRequests {
		if !sleep.For(ctx, abandonedRetryDelay) {
			return transport.Frame{}, s.diskBlockedError(ctx)
		}
	}
	var resp transport.Frame
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		stack.Grow()
		resp, err = r.serve(ctx, f, newAuthorizer)
	}()
	select {
	case <-done:
		return resp, err
	case <-ctx.Done():
	}
	if s.cfg.Node.AwaitDisk(context.Background(), done, abandonThreshold) {
		return resp, err
	}
	s.abandonedRequests.Add(1)
	go func() {
		<-done
		s.abandonedRequests.Add(-1)
	}()
	return transport.Frame{}, s.diskBlockedError(ctx)
}

func (s *Server) diskBlockedError(ctx context.Context) error {
	return fmt.Errorf("broker %d is waiting for its disk: %w", s.cfg.ID, ctx.Err())
}
