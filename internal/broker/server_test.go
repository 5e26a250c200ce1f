package broker_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/transport"
)

// A client must not be able to vote, or to fetch as a follower.
func TestServerRejectsInterBrokerRequestsFromClients(t *testing.T) {
	client, err := openBroker(t).network.Join("", nil)
	require.NoError(t, err)
	defer func() { require.NoError(t, client.Close()) }()
	for kind := transport.Kind(1); kind < protocol.FirstClientKind; kind++ {
		_, err := client.Call(t.Context(), "a", transport.Frame{Kind: kind})
		require.ErrorContains(t, err, "for brokers")
	}
	_, err = client.Call(t.Context(), "a", transport.Frame{Kind: protocol.Ping.Kind})
	require.NoError(t, err)
}

// A newer release may send kinds that this one does not know. It needs exactly ErrUnknownKind to
// fall back to an older request.
func TestServerRejectsUnknownRequestKinds(t *testing.T) {
	var unused transport.Kind
	for _, m := range protocol.Methods() {
		unused = max(unused, m.Kind+1)
	}
	b := openBroker(t)
	for _, c := range []struct {
		from transport.Addr
		kind transport.Kind
	}{{"", unused}, {"b", unused}, {"b", protocol.FirstClientKind - 1}} {
		_, checked, err := b.call(t, c.from, transport.Frame{Kind: c.kind})
		require.True(t, err == transport.ErrUnknownKind, "kind %d from %q: %v", c.kind, c.from, err)
		require.Empty(t, checked)
	}
}
