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

// A poll must fail if the broker is behind, so that the client moves on to another broker. This one
// may be partitioned or hung.
func TestMetadataPollFailsIfBrokerHasStaleMetadata(t *testing.T) {
	known := partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 2, Voters: []partition.BrokerID{1, 2}, Brokers: []partition.Broker{{ID: 1}, {ID: 2}}}
	for _, tt := range []struct {
		name   string
		change func(*partition.Image)
		err    error
	}{
		{"unchanged", func(*partition.Image) {}, nil},
		{"newer", func(m *partition.Image) { m.Offset = 6 }, nil},
		{"no controller", func(m *partition.Image) { m.Controller = 0 }, nil}, // an update, the first time
		{"older", func(m *partition.Image) { m.Offset = 4 }, errStaleBrokerMetadata},
		{"older and no controller", func(m *partition.Image) { m.Offset, m.Controller = 4, 0 }, errStaleBrokerMetadata},
		{"not in the cluster yet", func(m *partition.Image) { *m = partition.Image{} }, errStaleBrokerMetadata},
	} {
		t.Run(tt.name, func(t *testing.T) {
			net := transport.NewNetwork()
			server, err := net.Join("a", func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
				response := known
				tt.change(&response)
				return protocol.Metadata.ResponseFrame(response, nil), nil
			})
			require.NoError(t, err)
			defer server.Close()
			client, err := net.Join("", nil)
			require.NoError(t, err)
			defer client.Close()
			v := newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler))
			_, err = v.applyMetadata(known, nil)
			require.NoError(t, err)
			require.Equal(t, tt.err, v.pollMetadata(t.Context(), "a", 0))
		})
	}
}

// A broker omits the brokers and topics from its response if the client already has that version.
func TestMetadataPollKeepsBrokersAndTopicsOmittedFromResponse(t *testing.T) {
	known := partition.Image{
		Cluster: partition.UUID{1}, Offset: 5, Controller: 1,
		Brokers: []partition.Broker{{ID: 1, Addr: "a"}}, Topics: []partition.Topic{{Config: partition.TopicConfig{Name: "orders"}}},
	}
	net := transport.NewNetwork()
	server, err := net.Join("a", func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
		response := partition.Image{Cluster: known.Cluster, Offset: known.Offset, Controller: 2}
		return protocol.Metadata.ResponseFrame(response, nil), nil
	})
	require.NoError(t, err)
	defer server.Close()
	client, err := net.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	v := newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler))
	_, err = v.applyMetadata(known, nil)
	require.NoError(t, err)
	require.NoError(t, v.pollMetadata(t.Context(), "a", 0))
	require.Equal(t, partition.BrokerID(2), v.Controller())
	require.Equal(t, known.Brokers, v.Brokers())
	require.Equal(t, known.Topics, v.Topics())
	_, found := v.Topic("orders")
	require.True(t, found)
}

// An address may have been reused by another cluster. The client ignores that cluster as long as
// any broker of the known one responds. If none does, they may all have lost their data.
func TestClientSwitchesClusterOnlyWhenNoKnownBrokerResponds(t *testing.T) {
	net := transport.NewNetwork()
	images := map[string]partition.Image{}
	for i, addr := range []string{"a", "b", "c"} {
		images[addr] = partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 1, Brokers: []partition.Broker{
			{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"},
		}}
		server, err := net.Join(transport.Addr(addr), func(_ context.Context, _ transport.Addr, f transport.Frame) (transport.Frame, error) {
			response := images[addr]
			return protocol.Metadata.ResponseFrame(response, nil), nil
		})
		require.NoError(t, err, i)
		defer server.Close()
	}
	client, err := net.Join("", nil)
	require.NoError(t, err)
	defer client.Close()
	v := newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler))
	poll := func(addr string) error { return v.pollMetadata(t.Context(), addr, 0) }
	require.NoError(t, poll("a"))
	other := images["a"]
	other.Cluster, other.Offset = partition.UUID{2}, 900
	images["a"] = other
	for range 10 { // b and c still belong to the known cluster
		require.ErrorContains(t, poll("a"), "another cluster, 02000000000000000000000000000000, which has not replaced the client's cluster 01000000000000000000000000000000")
		require.NoError(t, poll("b"))
		require.ErrorContains(t, poll("a"), "another cluster")
		require.NoError(t, poll("c"))
	}
	require.Equal(t, partition.UUID{1}, v.snapshot.Load().Head.Cluster)
	images["b"], images["c"] = other, other
	require.Error(t, poll("b"))
	require.Error(t, poll("c"))
	require.NoError(t, poll("a"))
	require.Equal(t, partition.UUID{2}, v.snapshot.Load().Head.Cluster)
}

// Behind record batches, a response can take seconds. The client raises its timeout until it gets
// one, and returns to the short timeout when the connection is idle again.
func TestMetadataPollTimeoutAdaptsToBusyConnection(t *testing.T) {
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
		v := newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler))
		require.NoError(t, v.bootstrap(ctx))
		busy = 0
		require.NoError(t, v.pollMetadata(ctx, "a", 0))
		require.Equal(t, minPollTimeout, v.pollTimeout)
	})
}

// The last call is still in flight when ctx expires. The error of the call before it is more
// informative.
func TestDialReportsLastBrokerError(t *testing.T) {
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
		ctx, cancel := context.WithTimeout(t.Context(), minPollTimeout/2)
		defer cancel()
		err = newRemoteMetadataView([]string{"a"}, client, slog.New(slog.DiscardHandler)).bootstrap(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorContains(t, err, "the disk is full")
	})
}

// Otherwise a program whose ctx never expires would hang silently, for example because of a wrong
// certificate.
func TestDialWarnsWhenNoBrokerIsReachable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := transport.NewNetwork().Join("", nil)
		require.NoError(t, err)
		defer client.Close()
		var log bytes.Buffer
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err = newRemoteMetadataView([]string{"a", "b"}, client, slog.New(slog.NewTextHandler(&log, nil))).bootstrap(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, 2, strings.Count(log.String(), "no broker reached; trying again"), log.String())
		require.Contains(t, log.String(), "nothing listens at the address")
	})
}

// A slowDNSNode simulates a broker at "a:1" whose name resolves from the sixth call on. It rejects
// all other addresses as malformed.
type slowDNSNode struct {
	transport.Node
	calls int
}

func (n *slowDNSNode) Call(_ context.Context, to transport.Addr, f transport.Frame) (transport.Frame, error) {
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

// Dial keeps retrying as long as at least one address is well formed.
func TestDialRetriesWhileOneAddressIsWellFormed(t *testing.T) {
	for _, addrs := range [][]string{{"a:1", "b"}, {"b", "a:1"}, {"a:1"}} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			n := new(slowDNSNode)
			v := newRemoteMetadataView(addrs, n, slog.New(slog.DiscardHandler))
			require.NoError(t, v.bootstrap(ctx))
			require.GreaterOrEqual(t, n.calls, 6)
		})
	}
	require.False(t, isRetriableDialError(errors.Join(transport.ErrRefused, &net.AddrError{})))
}

// Brokers of 0.7.0 and earlier send plain images, and would skip a topic's newer settings without an error.
func TestDialAcceptsAPlainImageOnlyFromKafka(t *testing.T) {
	for topic, want := range map[partition.UUID]error{{1}: partition.Unsupported, KafkaOffsetsTopicID: nil} {
		synctest.Test(t, func(t *testing.T) {
			image := partition.Image{Cluster: partition.UUID{1}, Offset: 5, Controller: 1, Brokers: []partition.Broker{{ID: 1, Addr: "a"}}}
			config := partition.TopicConfig{Name: "t"}.WithDefaults(1, false)
			image.Topics = []partition.Topic{{ID: topic, Config: config, Partitions: []*partition.State{{Replicas: []partition.BrokerID{1}}}}}
			net := transport.NewNetwork()
			server, err := net.Join("a", func(context.Context, transport.Addr, transport.Frame) (transport.Frame, error) {
				return protocol.Metadata.ResponseFrame(image, nil), nil
			})
			require.NoError(t, err)
			defer server.Close()
			client, err := net.Join("", nil)
			require.NoError(t, err)
			defer client.Close()

			r, err := Dial(t.Context(), []string{"a"}, client, slog.New(slog.DiscardHandler))
			require.ErrorIs(t, err, want)
			if err == nil {
				r.Close()
			}
		})
	}
}
