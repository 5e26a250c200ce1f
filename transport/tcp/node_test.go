package tcp

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/transport"
)

// A partition leader responds to a write only after followers have fetched its records. Reads must
// therefore get through however many writes are waiting, even if both come from the same node.
func TestReadsAreNotBlockedByWaitingWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(memNetwork).newTCP(t, Config{RequestBytes: 8 << 20})
		read := make(chan struct{})
		joinNode(t, tr, "b:1", func(ctx context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if len(req.Data) == 0 {
				close(read)
				return transport.Frame{Data: [][]byte{make([]byte, 8<<20)}}, nil
			}
			select {
			case <-read:
			case <-ctx.Done():
			}
			return transport.Frame{}, ctx.Err()
		})
		n := joinNode(t, tr, "", nil)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var calls sync.WaitGroup
		for range 20 {
			calls.Go(func() {
				_, err := n.Call(ctx, "b:1", transport.Frame{Kind: 1, Bulk: true, Data: [][]byte{make([]byte, 1<<20)}})
				require.NoError(t, err)
			})
		}
		synctest.Wait()
		_, err := n.Call(ctx, "b:1", transport.Frame{Kind: 2, Bulk: true})
		calls.Wait()
		require.NoError(t, err)
	})
}

// A process may have thousands of consumers, each with a long-polling fetch in flight.
func TestCallsBeyondLimitOpenAnotherConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tr := new(memNetwork).newTCP(t, Config{})
		release := make(chan struct{})
		joinNode(t, tr, "b:1", func(_ context.Context, _ transport.Addr, req transport.Frame) (transport.Frame, error) {
			if req.Kind == 2 {
				<-release
			}
			return req, nil
		})
		n := joinNode(t, tr, "", nil)
		var failed atomic.Int32
		var calls sync.WaitGroup
		for range 5 * maxCallsPerConn / 2 {
			calls.Go(func() {
				if _, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 2, Bulk: true}); err != nil {
					failed.Add(1)
				}
			})
		}
		synctest.Wait()
		_, err := n.Call(t.Context(), "b:1", transport.Frame{Kind: 1, Bulk: true})
		close(release)
		calls.Wait()
		require.NoError(t, err)
		require.Zero(t, failed.Load())
		require.Len(t, n.(*node).dialStates, 3)
	})
}
