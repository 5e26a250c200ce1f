package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
)

// killableTransport simulates the death of a client's process: once the alive context ends, all of
// its calls fail.
type killableTransport struct {
	transport.Transport
	alive context.Context
}

type killableNode struct {
	transport.Node
	alive context.Context
}

func (k killableTransport) Join(addr transport.Addr, handler transport.Handler) (transport.Node, error) {
	node, err := k.Transport.Join(addr, handler)
	return killableNode{node, k.alive}, err
}

func (n killableNode) Call(ctx context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	if n.alive.Err() != nil {
		return transport.Frame{}, transport.ErrRefused
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.alive, cancel)()
	return n.Node.Call(ctx, to, f)
}

// A static member on a dialed client dies without leaving, and is restarted immediately. The
// coordinator cannot know that the old consumer is dead, so the new one waits until the old session
// expires. It then gets the same partitions, and the other member is not rebalanced.
func TestRestartedStaticMemberWaitsForOldSessionToExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		network := transport.NewNetwork()
		broker, err := samsa.Open(ctx, samsa.Config{Addr: "a", Transport: network})
		require.NoError(t, err)
		alive, die := context.WithCancel(ctx)
		dying, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: killableTransport{network, alive}})
		require.NoError(t, err)
		client, err := samsa.Dial(ctx, samsa.DialConfig{Addrs: []string{"a"}, Transport: network})
		require.NoError(t, err)
		require.NoError(t, client.CreateTopic(ctx, samsa.TopicConfig{Name: "t", Partitions: 4}))

		other := startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: "b"})
		first := startGroupReader(ctx, t, dying, samsa.ConsumerConfig{InstanceID: "a", SessionTimeout: 12 * time.Second})
		time.Sleep(time.Minute)
		had, before := first.Assigned(), other.assignmentChanges.Load()
		require.Len(t, had, 2)
		die()
		began := time.Now()
		again := startGroupReader(ctx, t, client, samsa.ConsumerConfig{InstanceID: "a", SessionTimeout: 12 * time.Second})
		for len(again.Assigned()) == 0 {
			require.Less(t, time.Since(began), 15*time.Second)
			time.Sleep(time.Millisecond)
		}
		require.Greater(t, time.Since(began), 8*time.Second, "the old consumer may have been alive")
		require.ElementsMatch(t, had, again.Assigned())
		require.Equal(t, before, other.assignmentChanges.Load())
		require.Empty(t, first.Assigned())
		require.NoError(t, client.Close())
		require.NoError(t, dying.Close())
		require.NoError(t, broker.Close())
	})
}
