package broker

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/node"
	"github.com/samsalog/samsa/transport"
)

// failingNode is a transport node whose calls all fail with err.
type failingNode struct{ err error }

func (f failingNode) Call(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
	return transport.Frame{}, f.err
}
func (failingNode) Close() error { return nil }

// peerDownReportingNode is a failingNode whose transport distinguishes a closed peer from a busy
// one.
type peerDownReportingNode struct{ failingNode }

func (peerDownReportingNode) ReportsGone() bool { return true }

// An unreachable broker gets fenced, which must not happen to one that is merely busy.
func TestOnlyStoppedBrokersAreReportedUnreachable(t *testing.T) {
	for _, c := range []struct {
		name        string
		link        transport.Node
		unreachable bool
	}{
		{"gone", peerDownReportingNode{failingNode{transport.ErrGone}}, true},
		{"busy", peerDownReportingNode{failingNode{transport.ErrRefused}}, false},
		{"broken", peerDownReportingNode{failingNode{transport.ErrBroken}}, false},
		{"refused by a transport that never reports ErrGone", failingNode{transport.ErrRefused}, true},
	} {
		_, err := (&Network{link: c.link}).NodePeers().Call(t.Context(), "b", node.Message{Kind: node.KindPing})
		require.Equal(t, c.unreachable, errors.Is(err, node.ErrUnreachable), c.name)
	}
}

// rejectingNode is a transport node that cannot report ErrGone, and whose calls reach the wrong broker.
type rejectingNode struct{ failingNode }

func (rejectingNode) Call(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
	r := identity.Rejection{Verdict: identity.WrongBroker, Broker: 3}
	return transport.Frame{Kind: identity.KindRejection, Head: wire.Encode(&r)}, nil
}

// Only the caller's name server may be wrong, or the broker may have stayed put during a move.
func TestWrongOrWithheldAddressDoesNotMakeBrokerUnreachable(t *testing.T) {
	n := &Network{link: rejectingNode{}}
	n.caller.Logger = slog.New(slog.DiscardHandler)
	for _, addr := range []string{"b", ""} {
		_, err := n.NodePeers().Call(t.Context(), addr, node.Message{Kind: node.KindPing})
		require.ErrorIs(t, err, transport.ErrRefused)
		require.NotErrorIs(t, err, node.ErrUnreachable)
	}
}

// Brokers in the same process acknowledge replicated records by function call.
func TestBrokersInSameProcessCallEachOtherDirectly(t *testing.T) {
	network := transport.NewNetwork()
	echo := func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) { return f, nil }
	a := NewNetwork(nil)
	require.NoError(t, a.Join(network, "a", echo))
	_, err := network.Join("b", echo)
	require.NoError(t, err)
	require.True(t, a.NodePeers().Direct("b"))
	require.False(t, a.NodePeers().Direct("c"))
	require.False(t, NewNetwork(nil).NodePeers().Direct("b"), "a broker without a transport")
}
