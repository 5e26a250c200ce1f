package cluster

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

// A client that follows one broker must go on to another when that one has no more to
// tell: it may be cut off, or hang.
func TestWhoTellsNothingNewIsLeftAlone(t *testing.T) {
	known := partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 2, Voters: []partition.BrokerID{1, 2}, Brokers: []partition.Broker{{ID: 1}, {ID: 2}}}
	for _, tt := range []struct {
		name   string
		change func(*partition.Image)
		err    error
	}{
		{"the same, after the wait", func(*partition.Image) {}, nil},
		{"something newer", func(m *partition.Image) { m.Offset = 6 }, nil},
		{"no controller", func(m *partition.Image) { m.Controller = 0 }, nil}, // which is news, once
		{"what is older", func(m *partition.Image) { m.Offset = 4 }, errNoNews},
		{"what is older, and no controller", func(m *partition.Image) { m.Offset, m.Controller = 4, 0 }, errNoNews},
		{"not in the cluster yet", func(m *partition.Image) { *m = partition.Image{} }, errNoNews},
	} {
		t.Run(tt.name, func(t *testing.T) {
			net := transport.NewNetwork()
			server, err := net.Join("a", func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
				told := known
				tt.change(&told)
				return protocol.Metadata.ResponseFrame(told, nil), nil
			})
			require.NoError(t, err)
			defer server.Close()
			client, err := net.Join("", nil)
			require.NoError(t, err)
			defer client.Close()
			v := newRemoteView([]string{"a"}, client, slog.New(slog.DiscardHandler))
			_, err = v.take(known)
			require.NoError(t, err)
			require.Equal(t, tt.err, v.ask(t.Context(), "a", 0))
		})
	}
}

// A broker leaves out the tables that its caller knows.
func TestTablesThatAreLeftOutStay(t *testing.T) {
	known := partition.Image{
		Cluster: partition.UUID{1}, Offset: 5, Controller: 1,
		Brokers: []partition.Broker{{ID: 1, Addr: "a"}}, Topics: []partition.Topic{{Config: partition.TopicConfig{Name: "orders"}}},
	}
	net := transport.NewNetwork()
	server, err := net.Join("a", func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
		told := partition.Image{Cluster: known.Cluster, Offset: known.Offset, Controller: 2}
		return protocol.Metadata.ResponseFrame(told, nil), nil
	})
	require.NoError(t, err)
	defer server.Close()
	client, err := net.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	v := newRemoteView([]string{"a"}, client, slog.New(slog.DiscardHandler))
	_, err = v.take(known)
	require.NoError(t, err)
	require.NoError(t, v.ask(t.Context(), "a", 0))
	require.Equal(t, partition.BrokerID(2), v.Controller())
	require.Equal(t, known.Brokers, v.Brokers())
	require.Equal(t, known.Topics, v.Topics())
	_, found := v.Topic("orders")
	require.True(t, found)
}

// An address may belong to another cluster by now. The client ignores that cluster as long as
// a broker of the known one answers. If none does, all may have lost their data.
func TestAnotherClusterIsBelievedWhenNobodyIsLeft(t *testing.T) {
	net := transport.NewNetwork()
	images := map[string]partition.Image{}
	for i, addr := range []string{"a", "b", "c"} {
		images[addr] = partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 1, Brokers: []partition.Broker{
			{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"},
		}}
		server, err := net.Join(transport.Addr(addr), func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
			told := images[addr]
			return protocol.Metadata.ResponseFrame(told, nil), nil
		})
		require.NoError(t, err, i)
		defer server.Close()
	}
	client, err := net.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	v := newRemoteView([]string{"a"}, client, slog.New(slog.DiscardHandler))
	ask := func(addr string) error { return v.ask(t.Context(), addr, 0) }
	require.NoError(t, ask("a"))
	other := images["a"]
	other.Cluster, other.Offset = partition.UUID{2}, 900
	images["a"] = other
	for range 10 { // b and c speak for the known one
		require.ErrorContains(t, ask("a"), "of cluster 02000000000000000000000000000000, where 01000000000000000000000000000000 is known")
		require.NoError(t, ask("b"))
		require.ErrorContains(t, ask("a"), "of cluster")
		require.NoError(t, ask("c"))
	}
	require.Equal(t, partition.UUID{1}, v.known.Load().image.Cluster)
	images["b"], images["c"] = other, other
	require.Error(t, ask("b"))
	require.Error(t, ask("c"))
	require.NoError(t, ask("a"))
	require.Equal(t, partition.UUID{2}, v.known.Load().image.Cluster)
}

// Behind the records of others an answer takes seconds. The client waits longer until it
// gets one, and goes back to the short limit when the link is free again.
func TestMetadataArriveOverABusyLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := transport.NewNetwork()
		busy := 7 * time.Second
		server, err := net.Join("a", func(ctx context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
			select {
			case <-time.After(busy):
			case <-ctx.Done():
				return transport.Frame{}, context.Cause(ctx)
			}
			image := partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 1, Brokers: []partition.Broker{{ID: 1, Addr: "a"}}}
			return protocol.Metadata.ResponseFrame(image, nil), nil
		})
		require.NoError(t, err)
		defer server.Close()
		client, err := net.Join("", nil)
		require.NoError(t, err)
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		v := newRemoteView([]string{"a"}, client, slog.New(slog.DiscardHandler))
		require.NoError(t, v.first(ctx))
		busy = 0
		require.NoError(t, v.ask(ctx, "a", 0))
		require.Equal(t, callTimeout, v.limit)
	})
}

// The last call is still open when ctx ends. It says less than the one before.
func TestErrorOfADialIsTheLastAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net := transport.NewNetwork()
		calls := 0
		server, err := net.Join("a", func(ctx context.Context, _ transport.Addr, _ transport.Frame) (transport.Frame, error) {
			if calls++; calls > 1 {
				<-ctx.Done()
				return transport.Frame{}, context.Cause(ctx)
			}
			return transport.Frame{}, errors.New("the disk is full")
		})
		require.NoError(t, err)
		defer server.Close()
		client, err := net.Join("", nil)
		require.NoError(t, err)
		defer client.Close()
		ctx, cancel := context.WithTimeout(t.Context(), callTimeout/2)
		defer cancel()
		err = newRemoteView([]string{"a"}, client, slog.New(slog.DiscardHandler)).first(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "the disk is full")
	})
}

// A program whose ctx never ends would wait without a word, because of a wrong certificate for example.
func TestDialThatReachesNoBrokerIsLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := transport.NewNetwork().Join("", nil)
		require.NoError(t, err)
		defer client.Close()
		var log bytes.Buffer
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = newRemoteView([]string{"a", "b"}, client, slog.New(slog.NewTextHandler(&log, nil))).first(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 2, strings.Count(log.String(), "no broker reached; trying again"), log.String())
		require.Contains(t, log.String(), "nothing listens at the address")
	})
}

// A lateNode calls a broker that is found from the sixth call on. It finds no other address well
// formed.
type lateNode struct {
	transport.Node
	calls int
}

func (n *lateNode) Call(_ context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
	n.calls++
	switch {
	case to != "a:1":
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrRefused, &net.AddrError{Err: "missing port in address", Addr: string(to)})
	case n.calls < 6:
		return transport.Frame{}, fmt.Errorf("%w: %w", transport.ErrRefused, &net.DNSError{Err: "no such host", Name: "a", IsNotFound: true})
	}
	known := partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 1, Brokers: []partition.Broker{{ID: 1, Addr: "a:1"}}}
	return protocol.Metadata.ResponseFrame(known, nil), nil
}

// One address that may be right is enough to go on trying.
func TestDialNeedsOneWellFormedAddress(t *testing.T) {
	for _, addrs := range [][]string{{"a:1", "b"}, {"b", "a:1"}, {"a:1"}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			n := new(lateNode)
			v := newRemoteView(addrs, n, slog.New(slog.DiscardHandler))
			require.NoError(t, v.first(ctx))
			require.GreaterOrEqual(t, n.calls, 6)
		})
	}
	require.False(t, mayPass(errors.Join(transport.ErrRefused, &net.AddrError{})))
}
