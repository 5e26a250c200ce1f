package scenario

import (
	"context"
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
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

// A broker stops being ready as soon as it loses the quorum, whether or not it has detected the
// loss. It becomes ready again on its own when the quorum returns.
func TestReadyRequiresLiveQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c := samsatest.Start(t, 3)
		controller := c.Client().Cluster().Controller
		for _, left := range []samsa.BrokerID{controller, controller%3 + 1} {
			for _, id := range c.Brokers() {
				if id != left {
					require.NoError(t, c.Kill(id))
				}
			}
			err := readyWithin(t, c.Broker(left), 100*time.Millisecond)
			require.ErrorIs(t, err, context.DeadlineExceeded)
			err = readyWithin(t, c.Broker(left), 10*time.Second)
			require.ErrorContains(t, err, "the quorum has no leader; more than half of its 3 voters must run")
			for _, id := range c.Brokers() {
				if id != left {
					require.NoError(t, c.Restart(ctx, id))
				}
			}
			for _, id := range c.Brokers() {
				require.NoError(t, readyWithin(t, c.Broker(id), 10*time.Second))
			}
		}
	})
}

// An isolated broker is not ready, even though it still knows of a quorum leader.
func TestReadyFailsOnIsolatedBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := samsatest.Start(t, 3)
		controller := c.Client().Cluster().Controller
		cut := controller%3 + 1
		c.Isolate(cut)
		require.Error(t, readyWithin(t, c.Broker(cut), 500*time.Millisecond))
		require.NoError(t, readyWithin(t, c.Broker(controller), 500*time.Millisecond))
		c.Heal()
		require.NoError(t, readyWithin(t, c.Broker(cut), 10*time.Second))
	})
}

// A non-voting broker determines its readiness by querying the voters.
func TestReadyOnNonVoterQueriesVoters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := transport.NewNetwork()
		voters := []samsa.Voter{{ID: 1, Addr: "a"}}
		open := func(id samsa.BrokerID, addr string) *samsa.Broker {
			b, err := samsa.Open(t.Context(), samsa.Config{InMemory: true, ID: id, Addr: addr, Transport: network, Voters: voters})
			require.NoError(t, err)
			return b
		}
		voter, other := open(1, "a"), open(2, "b")
		defer other.Close()
		require.NoError(t, readyWithin(t, other, 10*time.Second))
		require.NoError(t, other.Client().Close())
		require.NoError(t, readyWithin(t, other, time.Second), "closing the client does not affect readiness")
		require.NoError(t, voter.Close())
		require.Error(t, readyWithin(t, other, 10*time.Second))
		require.NoError(t, other.Close())
		require.ErrorIs(t, readyWithin(t, other, time.Second), samsa.ErrClosed)
	})
}

func TestReadyFailsWhenPeersNeverStart(t *testing.T) {
	ctx := testContext(t)
	voters := []samsa.Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 3, Addr: "c"}}
	broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, Addr: "a", Transport: transport.NewNetwork(), Voters: voters})
	require.NoError(t, err)
	short, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
	defer cancel()
	require.ErrorIs(t, broker.Ready(short), context.DeadlineExceeded)
	require.NoError(t, broker.Close())
	require.ErrorIs(t, broker.Ready(ctx), samsa.ErrClosed)
}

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
			broker, err := samsa.Open(ctx, samsa.Config{InMemory: true, ID: 1, Addr: voters[0].Addr, Transport: link, Voters: voters})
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
