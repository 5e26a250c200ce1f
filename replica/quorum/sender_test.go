package quorum

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A voter repeatedly changes its address. The senders for the old addresses, and their goroutines,
// must stop.
func TestSenderGoroutinesStopAfterPeerChangesAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		leader := m.awaitLeader(1, 2, 3)
		voters := slices.Clone(m.voters)
		mover := leader%3 + 1
		m.propose(leader, "a")
		for i := range 6 {
			addr := fmt.Sprint("moved-", i)
			require.NoError(t, m.stop(mover))
			m.voters = slices.Clone(voters)
			m.voters[mover-1].Addr = addr // the others learn the new address from the voter's messages
			m.start(mover)
			m.net.register(addr, m.nodes[mover].quorum)
			leader = m.awaitLeader(1, 2, 3)
			m.propose(leader, fmt.Sprint(i))
			m.awaitEntries(mover, i+2)
		}
		require.NotEqual(t, mover, leader)
		require.Greater(t, m.senderCount(leader), 6)
		time.Sleep(2 * time.Minute)
		m.propose(leader, "after")
		m.awaitEntries(mover, 8)
		require.LessOrEqual(t, m.senderCount(leader), 2, "want at most one sender per peer")
		m.voters = voters
		m.stopAll(1, 2, 3)
	})
}

// senderCount returns the number of senders that the voter had when it last applied an entry.
func (m *testCluster) senderCount(id partition.BrokerID) int {
	r := m.nodes[id]
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.senderCount
}
