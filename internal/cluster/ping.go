package cluster

import (
	"context"
	"sync"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

// A listener serves clients of another protocol through a broker's own client. The listeners at other brokers send
// clients to it, as long as the broker says that it is open. The broker says so in each answer to [KindPing].

// Listens notes that a listener is open. The caller calls end when the listener accepts no more connections. Further calls
// of end have no effect.
func (r *Router) Listens() (end func()) {
	r.listeners.Add(1)
	return sync.OnceFunc(func() { r.listeners.Add(-1) })
}

// Pong returns the head of this broker's answers to [KindPing].
func (r *Router) Pong() []byte {
	w := wire.NewWriter(nil)
	w.Field(1, func(w *wire.Writer) { w.Bool(r.listeners.Load() > 0) })
	return w.Bytes()
}

// Listening asks a broker whether a listener is open there. A broker of an earlier release does not know, and Listening
// returns true.
func (r *Router) Listening(ctx context.Context, at partition.BrokerID) (open bool, err error) {
	got, err := r.call(ctx, at, transport.Frame{Kind: KindPing}, func() bool {
		b, known := r.View.Broker(at)
		return known && !b.Fenced
	})
	if err != nil {
		return false, err
	}
	open = true
	err = wire.NewReader(got.Head).Rest(func(field int, content *wire.Reader) {
		if field == 1 {
			open = content.Bool()
		}
	})
	return open, err
}
