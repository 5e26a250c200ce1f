package transport

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
)

// wrappedNode hides the Direct method of a node, as a wrapper that observes or delays calls must.
type wrappedNode struct{ Node }

func TestTransportBypassRequiresOpenNodesAndNoFaults(t *testing.T) {
	n := NewNetwork()
	echo := func(_ context.Context, _ Addr, f Frame) (Frame, error) { return f, nil }
	a, err := n.Join("a", echo)
	require.NoError(t, err)
	require.False(t, Direct(a, "b"), "no node has the address")
	b, err := n.Join("b", echo)
	require.NoError(t, err)
	require.True(t, Direct(a, "b"))
	require.False(t, Direct(wrappedNode{a}, "b"))

	for name, fault := range map[string]func(){
		"cut":   func() { n.Cut("b", "a") },
		"delay": func() { n.Delay("a", "b", 1) },
		"loss":  func() { n.Lose(func(Addr, Addr, Frame) bool { return false }) },
	} {
		fault()
		require.False(t, Direct(a, "b"), name)
		n.Heal()
		require.True(t, Direct(a, "b"), name)
	}
	n.Pause("b")
	require.False(t, Direct(a, "b"))
	n.Resume("b")
	require.True(t, Direct(a, "b"))

	n.Detach("a")
	require.False(t, Direct(a, "b"))
	require.False(t, Direct(b, "a"))
	require.NoError(t, a.Close())
	require.NoError(t, b.Close())
}
