package scenario

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/samsatest"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// readyWithin calls Broker.Ready with a timeout.
func readyWithin(t *testing.T, b *samsa.Broker, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	return b.Ready(ctx)
}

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
			b, err := samsa.Open(t.Context(), samsa.Config{ID: id, Addr: addr, Transport: network, Voters: voters})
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
