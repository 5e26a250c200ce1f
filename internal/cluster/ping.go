package cluster

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
)

// A listener serves clients of another protocol through a broker's own client. The listeners at other brokers send
// clients to it, as long as the broker says that it is open. The broker says so in each answer to [KindPing].

// Listens notes that a listener is open. The caller calls end when the listener accepts no more connections. Further calls
// of end have no effect.
func (r *Router) Listens() (end func()) {
	r.listeners.Add(1)
	return sync.OnceFunc(func() { r.listeners.Add(-1) })
}

// HasOpenListener reports whether any listener that works through this router is open.
func (r *Router) HasOpenListener() bool { return r.listeners.Load() > 0 }

// Listening asks a broker whether it has an open listener. It returns true for a broker of an older
// release, which does not report that.
func (r *Router) Listening(ctx context.Context, at partition.BrokerID) (open bool, err error) {
	resp, err := invoke(ctx, r, protocol.Ping, at, protocol.PingRequest{}, func() bool {
		b, known := r.View.Broker(at)
		return known && !b.Fenced
	})
	return resp.Listening, err
}

// pingWait bounds how long a broker may take to say that it is there.
const pingWait = time.Second

// Unreachable returns the brokers that the metadata shows as alive and that do not answer
// this client. A controller fences such brokers, so Unreachable returns nil at once while
// the view follows one. Otherwise the view is old, and Unreachable asks the brokers
// themselves, for at most 1 s.
func (r *Router) Unreachable() map[partition.BrokerID]bool {
	if r.View.Controller() != partition.NoBroker && r.View.InTouch() || r.ctx.Err() != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(r.ctx, pingWait)
	defer cancel()
	var asking sync.WaitGroup
	var mu sync.Mutex
	silent := make(map[partition.BrokerID]bool)
	for _, b := range r.View.Brokers() {
		if b.Fenced {
			continue
		}
		asking.Go(func() {
			_, err := r.call(ctx, b.ID, protocol.Ping.RequestFrame(protocol.PingRequest{}), func() bool { return true })
			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				silent[b.ID] = true
			}
		})
	}
	asking.Wait()
	return silent
}
