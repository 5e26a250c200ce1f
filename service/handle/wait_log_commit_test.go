package handle_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// A produceDropper is a transport, and its node, that loses produce requests while drop is set.
type produceDropper struct {
	transport.Transport
	transport.Node
	drop *atomic.Bool
}

func (d produceDropper) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	d.Node, err = d.Transport.Join(addr, h)
	return d, err
}

func (d produceDropper) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == protocol.Produce.Kind && d.drop.Load() {
		<-ctx.Done()
		return transport.Frame{}, ctx.Err()
	}
	return d.Node.Call(ctx, to, req)
}

// If a commit passed a record while the tombstone of an earlier job with its key was not durable, the
// next owner would repeat that job alone, and so reverse their order.
func TestCommitWaitsForTombstones(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{Addr: "broker", Transport: network})
		require.NoError(t, err)
		defer broker.Close()
		var drop atomic.Bool
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: produceDropper{network, nil, &drop}})
		require.NoError(t, err)
		defer client.Close()
		direct, lossy := &fixture{T: t, client: broker.Client()}, &fixture{T: t, client: client}
		direct.createTopics(samsa.TopicConfig{Name: "orders"})

		var got successLog
		recs := numbered(2, sameKey)
		direct.produce(recs[0])
		stop := lossy.startHandlers(mailGroupConfig("orders"), func(ctx context.Context, rec samsa.Record) error {
			if !drop.Load() {
				return handle.Later(time.Minute, nil)
			}
			return got.handle(ctx, rec)
		})
		time.Sleep(30 * time.Second)
		drop.Store(true)
		time.Sleep(time.Minute)
		direct.produce(recs[1])
		time.Sleep(30 * time.Second)
		got.requireEachOnceInOrder(t, recs)
		require.NoError(t, stop())

		var repeated successLog
		direct.runHandlersBriefly(mailGroupConfig("orders"), repeated.handle)
		repeated.requireEachOnceInOrder(t, recs)
	})
}
