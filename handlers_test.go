package samsa

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/wire"
)

// failing is a node whose calls all fail with err.
type failing struct{ err error }

func (f failing) Call(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
	return transport.Frame{}, f.err
}
func (failing) Close() error { return nil }

// telling is a node that tells a closed node from a busy one.
type telling struct{ failing }

func (telling) ReportsGone() bool { return true }

// A broker that is only busy must not be fenced.
func TestOnlyAGoneBrokerIsUnreachable(t *testing.T) {
	for _, c := range []struct {
		name        string
		link        transport.Node
		unreachable bool
	}{
		{"gone", telling{failing{transport.ErrGone}}, true},
		{"busy", telling{failing{transport.ErrRefused}}, false},
		{"broken", telling{failing{transport.ErrBroken}}, false},
		{"refused by a transport that knows no more", failing{transport.ErrRefused}, true},
	} {
		_, err := nodePeers{&Broker{link: c.link}}.Call(t.Context(), "b", node.Message{Kind: node.KindPing})
		require.Equal(t, c.unreachable, errors.Is(err, node.ErrUnreachable), c.name)
	}
}

// A client must not vote, and must not fetch records as a replica does.
func TestClientsCannotActAsBrokers(t *testing.T) {
	network := transport.NewNetwork()
	b, err := Open(t.Context(), Config{Addr: "a", Transport: network})
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Close()) }()
	client, err := network.Join("", nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()
	for kind := transport.Kind(1); kind < cluster.KindMetadata; kind++ {
		_, err := client.Call(t.Context(), "a", transport.Frame{Kind: kind})
		require.ErrorContains(t, err, "for brokers")
	}
	_, err = client.Call(t.Context(), "a", transport.Frame{Kind: cluster.KindPing})
	require.NoError(t, err)
}

// A newer release may send messages that this one does not know. It must be able to do without.
func TestMessagesOfANewerReleaseAreRefused(t *testing.T) {
	network := transport.NewNetwork()
	b, err := Open(t.Context(), Config{Addr: "a", Transport: network})
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Close()) }()
	for from, kind := range map[transport.Addr]transport.Kind{"": cluster.KindAlterExtended + 1, "b": cluster.KindMetadata - 1} {
		_, err := b.handle(t.Context(), from, transport.Frame{Kind: kind})
		require.True(t, err == transport.ErrUnknownKind, "from %q: %v", from, err)
	}
}

func TestAuthorizeKnowsEveryMessageOfAClient(t *testing.T) {
	var asked []Request
	network := transport.NewNetwork()
	b, err := Open(t.Context(), Config{Addr: "a", Transport: network, Authorize: func(q Request) error {
		asked = append(asked, q)
		return errors.New("no")
	}})
	require.NoError(t, err)
	defer func() { require.NoError(t, b.Close()) }()
	for kind := cluster.KindMetadata; kind <= cluster.KindAlterExtended; kind++ {
		_, _, err := b.authorize(t.Context(), transport.Frame{Kind: kind})
		require.NotErrorIs(t, err, transport.ErrUnknownKind, "kind %d", kind)
	}
	_, ok, err := b.authorize(t.Context(), transport.Frame{Kind: cluster.KindAlterExtended + 1})
	require.False(t, ok)
	require.ErrorIs(t, err, transport.ErrUnknownKind)

	require.Empty(t, asked)
	peer := transport.Peer{Name: "billing", Remote: "127.0.0.1:9"}
	w := wire.NewWriter(nil)
	(&partition.CreateTopicRequest{Config: TopicConfig{Name: "rides"}}).Encode(w)
	_, err = b.handle(transport.WithPeer(t.Context(), peer), "", transport.Frame{Kind: cluster.KindCreateTopic, Head: w.Bytes()})
	require.NoError(t, err, "the answer has a code")
	require.Equal(t, []Request{{Peer: peer, Operation: OpCreate, Topic: "rides"}}, asked)
	require.Empty(t, b.Client().Topics())
}

// Brokers of one process confirm records without messages.
func TestBrokersOfOneProcessAreDirect(t *testing.T) {
	network := transport.NewNetwork()
	echo := func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) { return f, nil }
	a, err := network.Join("a", echo)
	require.NoError(t, err)
	_, err = network.Join("b", echo)
	require.NoError(t, err)
	var peers node.DirectPeers = nodePeers{&Broker{link: a}}
	require.True(t, peers.Direct("b"))
	require.False(t, peers.Direct("c"))
	require.False(t, nodePeers{&Broker{}}.Direct("b"), "it has no transport")
}
