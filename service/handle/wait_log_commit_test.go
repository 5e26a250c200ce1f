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
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/service/handle"
	"github.com/samsalog/samsa/transport"
)

// A requestDropper is a transport, and its node, that loses one kind of request while drop is set.
type requestDropper struct {
	transport.Transport
	transport.Node
	kind transport.Kind
	drop *atomic.Bool
}

func (d requestDropper) Join(addr transport.Addr, h transport.Handler) (_ transport.Node, err error) {
	d.Node, err = d.Transport.Join(addr, h)
	return d, err
}

func (d requestDropper) Call(ctx context.Context, to transport.Addr, req transport.Frame) (transport.Frame, error) {
	if req.Kind == d.kind && d.drop.Load() {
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
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "broker", Transport: network})
		require.NoError(t, err)
		defer broker.Close()
		var drop atomic.Bool
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: requestDropper{network, nil, protocol.Produce.Kind, &drop}})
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

// A successor that has started before the wait topic existed commits no checkpoint. If its predecessor
// could still store a scheduled record there, a later owner would run that a second time.
func TestFormerOwnerStoresNothingInNewWaitTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, Addr: "broker", Transport: network})
		require.NoError(t, err)
		defer broker.Close()
		var drop atomic.Bool
		client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"broker"}, Transport: requestDropper{network, nil, protocol.GroupHeartbeat.Kind, &drop}})
		require.NoError(t, err)
		defer client.Close()
		direct, zombie := &fixture{T: t, client: broker.Client()}, &fixture{T: t, client: client}
		direct.createTopics(samsa.TopicConfig{Name: "orders"})
		stop := zombie.startHandlers(mailGroupConfig("orders"), noopHandler)
		defer func() { _ = stop() }()
		time.Sleep(time.Second)

		drop.Store(true)
		time.Sleep(5 * time.Second) // until the delayed heartbeat has returned; the lease lasts longer
		group := direct.client.Group("mail")
		info, err := group.Info(t.Context())
		require.NoError(t, err)
		require.NoError(t, group.Evict(t.Context(), info.Members[0].ID))
		direct.produce(scheduled("k", "the job", time.Hour))
		time.Sleep(10 * time.Second)
		for rec, err := range direct.client.Topic(topics.WaitTopic("mail", "orders")).Partition(0).Range(t.Context(), 0, -1) {
			require.NoError(t, err)
			require.NotContains(t, string(rec.Value), "the job")
		}
	})
}
