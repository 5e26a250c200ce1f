package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// After an unclean election the leader's first proposal reports that it has recovered, even if the
// ISR does not change (A.9). The leader needs ticks until that proposal is sent.
func TestLeaderReportsRecoveryAfterUncleanElection(t *testing.T) {
	l := newTestLeader(func(c *LeaderConfig) {
		c.State = leaderState(12, brokers{1}, nil)
		c.State.Recovering, c.MinISR = true, 1
	})
	require.True(t, l.NeedsTick())
	report := alterISRRequest(12, partition.Member{ID: 1, Epoch: 9})
	report.Recovered = true
	require.Equal(t, report, runLeader(t, l, Tick{}).Propose)
	require.False(t, l.NeedsTick(), "the proposal is in flight")
	require.Equal(t, report, runLeader(t, l, AlterLost{}, Tick{}).Propose, "a lost proposal is resent")
	require.Nil(t, runLeader(t, l, ProposalResult{PartitionEpoch: 12, State: leaderState(13, brokers{1}, nil)}, Tick{}).Propose)
	require.False(t, l.NeedsTick())
}
