package scenario

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
)

// Dial waits for a broker that is not up yet, but fails immediately for a malformed address. This
// test attempts no connection.
func TestDialRejectsMalformedAddresses(t *testing.T) {
	for _, addrs := range [][]string{{"127.0.0.1"}, {"http://a:1"}, {"::1:9092"}, {"127.0.0.1:kafka?"}, {"127.0.0.1:99999"}, {"a", "b"}} {
		link, err := tcp.New(tcp.Config{})
		require.NoError(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		_, err = samsa.Dial(ctx, samsa.DialConfig{Addrs: addrs, Transport: link})
		require.NoError(t, ctx.Err(), "%v: Dial waited", addrs)
		cancel()
		require.ErrorContains(t, err, "an address has the form host:port", addrs)
		for _, addr := range addrs {
			require.ErrorContains(t, err, addr)
		}
	}
}
