package broker_test

import (
	"bytes"
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
)

// A corruptingTransport is a user-supplied transport that flips a bit in each batch that it sends.
type corruptingTransport struct{ transport.Transport }

func (f corruptingTransport) Join(addr transport.Addr, h transport.Handler) (transport.Node, error) {
	n, err := f.Transport.Join(addr, h)
	return corruptingNode{n}, err
}

type corruptingNode struct{ transport.Node }

func (n corruptingNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	for i, data := range f.Data {
		f.Data[i] = bytes.Clone(data)
		f.Data[i][len(data)-1] ^= 1
	}
	return n.Node.Call(ctx, to, f)
}

// A broker skips the checksum only for batches from its own client. It verifies those that crossed
// a transport, even if the client is in the same process.
func TestLeaderVerifiesBatchesFromTransport(t *testing.T) {
	network := transport.NewNetwork()
	broker, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: 1, Addr: "a", Transport: network, Voters: []samsa.Voter{{ID: 1, Addr: "a"}}})
	require.NoError(t, err)
	defer func() { require.NoError(t, broker.Close()) }()
	require.NoError(t, broker.Client().CreateTopic(t.Context(), samsa.TopicConfig{Name: "t"}))
	client, err := samsa.Dial(t.Context(), samsa.DialConfig{Addrs: []string{"a"}, Transport: corruptingTransport{network}})
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()
	send := func(c *samsa.Client) error {
		p, err := c.NewProducer(samsa.ProducerConfig{})
		require.NoError(t, err)
		_, err = p.Send(t.Context(), samsa.Record{Topic: "t", Value: []byte("v")})
		require.NoError(t, p.Close())
		return err
	}
	require.NoError(t, send(broker.Client()))
	require.ErrorIs(t, send(client), log.ErrCorrupt)
}
