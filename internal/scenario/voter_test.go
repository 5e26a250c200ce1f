package scenario

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/transport"
	"github.com/stretchr/testify/require"
)

// An operator replaces a voter that lost its disk, and then stops another voter. AddVoter must not
// return before the new voter can vote, or the quorum would be lost.
func TestAddVoterWaitsForPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		network := transport.NewNetwork()
		addr := func(id samsa.BrokerID) string { return fmt.Sprint("broker-", id) }
		var voters []samsa.Voter
		for id := samsa.BrokerID(1); id <= 3; id++ {
			voters = append(voters, samsa.Voter{ID: id, Addr: addr(id)})
		}
		brokers := make(map[samsa.BrokerID]*samsa.Broker)
		open := func(id samsa.BrokerID) {
			b, err := samsa.Open(ctx, samsa.Config{ID: id, Addr: addr(id), Transport: network, Voters: voters, FS: log.NewMemFS()})
			require.NoError(t, err)
			brokers[id] = b
		}
		for _, v := range voters {
			open(v.ID)
		}
		defer func() {
			for _, b := range brokers {
				require.NoError(t, b.Close())
			}
		}()
		require.NoError(t, brokers[1].Ready(ctx))
		lost := brokers[1].Quorum().Leader%3 + 1
		next := 6 - lost - brokers[1].Quorum().Leader
		require.NoError(t, brokers[lost].Close())
		open(lost) // with an empty disk
		require.NoError(t, brokers[lost].Ready(ctx))
		for id := range brokers {
			if id != lost {
				network.Delay(transport.Addr(addr(id)), transport.Addr(addr(lost)), 100*time.Millisecond)
			}
		}

		require.NoError(t, brokers[next].Client().AddVoter(ctx, lost))
		status := brokers[brokers[next].Quorum().Leader].Quorum()
		require.Empty(t, status.Learners)
		require.Len(t, status.Voters, 3)
		network.Heal()
		require.NoError(t, brokers[next].Close())
		require.NoError(t, brokers[lost].Ready(ctx), "two of three voters are left")
	})
}
