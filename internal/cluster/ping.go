package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// A listener serves clients of another protocol, such as Kafka's, through a broker's own client.
// The listeners on other brokers direct clients to it only while it is open, which its broker
// reports in every ping response.

// RegisterListener records that a listener is open. The caller must call unregister when the
// listener stops accepting connections. Calling unregister again has no effect.
func (r *Router) RegisterListener() (unregister func()) {
	r.openListeners.Add(1)
	return sync.OnceFunc(func() { r.openListeners.Add(-1) })
}

// HasOpenListener reports whether any listener that works through this router is open.
func (r *Router) HasOpenListener() bool { return r.openListeners.Load() > 0 }

// Listening asks a broker whether it has an open listener. It returns true for a broker of an older
// release, which does not report that.
func (r *Router) Listening(ctx context.Context, at partition.BrokerID) (open bool, err error) {
	resp, err := invoke(ctx, r, protocol.Ping, at, protocol.PingRequest{}, func() bool {
		b, known := r.View.Broker(at)
		return known && !b.Fenced
	})
	return resp.Listening, err
}

// pingTimeout limits how long a probe waits for a broker's response.
const pingTimeout = time.Second

// UnreachableBrokers returns the brokers that are alive according to the metadata but do not
// respond to this client. A controller would fence such brokers, so while the view is current and
// has a controller, UnreachableBrokers returns nil at once. Otherwise it pings every unfenced
// broker, for up to 1 s, or until ctx ends.
func (r *Router) UnreachableBrokers(ctx context.Context) map[partition.BrokerID]bool {
	if r.knowsController() || r.ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	unreachable := make(map[partition.BrokerID]bool)
	for _, b := range r.View.Brokers() {
		if b.Fenced {
			continue
		}
		wg.Go(func() {
			_, err := r.call(ctx, b.ID, protocol.Ping.RequestFrame(protocol.PingRequest{}), func() bool { return true })
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				unreachable[b.ID] = true
			}
		})
	}
	wg.Wait()
	return unreachable
}
