package scenario

import (
	"errors"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// While the quorum is forming, the error from Ready identifies a voter with a wrong address.
func TestReadyErrorNamesUnreachableVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		first := brokerOpener(t, network, []samsa.Voter{{ID: 1}, {ID: 2, Addr: "c"}, {ID: 3, Addr: "b"}})(1, "a", slog.DiscardHandler)
		require.ErrorContains(t, readyWithin(t, first, time.Second), `voter 2 has not been heard of yet: transport: refused: nothing listens at the address: call of "c"`)
		brokerOpener(t, network, []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3}})(3, "c", slog.DiscardHandler)
		require.ErrorContains(t, readyWithin(t, first, 5*time.Second), `voter 2 has not been heard of yet: broker 3 answers at "c"`)
	})
}

// Over TCP, the error from Ready distinguishes a wrong port from a TLS mismatch.
func TestReadyErrorDistinguishesWrongPortFromTLS(t *testing.T) {
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	require.NoError(t, closed.Close())
	secure := httptest.NewUnstartedServer(nil)
	secure.Config.ErrorLog = log.New(io.Discard, "", 0) // the server logs every failed handshake
	secure.StartTLS()
	defer secure.Close()
	for addr, reason := range map[string]string{
		closed.Addr().String():          "connection refused",
		secure.Listener.Addr().String(): "if the node uses TLS, set Config.TLS here too",
	} {
		t.Run(reason, func(t *testing.T) {
			ctx := testContext(t)
			own, err := net.Listen("tcp", "127.0.0.1:0")
			require.NoError(t, err)
			link, err := tcp.New(tcp.Config{Listener: own})
			require.NoError(t, err)
			voters := []samsa.Voter{{ID: 1, Addr: own.Addr().String()}, {ID: 2, Addr: addr}}
			broker, err := samsa.Open(ctx, samsa.Config{ID: 1, Addr: voters[0].Addr, Transport: link, Voters: voters})
			require.NoError(t, err)
			defer func() { require.NoError(t, broker.Close()) }()
			for err = errors.New(""); !strings.Contains(err.Error(), addr); { // until the first call has failed
				require.NoError(t, ctx.Err(), "the error does not name %s: %v", addr, err)
				err = readyWithin(t, broker, 100*time.Millisecond)
				require.ErrorContains(t, err, "voter 2 has not been heard of yet")
			}
			require.ErrorContains(t, err, reason)
		})
	}
}
