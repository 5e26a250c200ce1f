package main

import (
	"testing"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/transport/tcp"
	"github.com/stretchr/testify/require"
)

func TestBalanceRestoresPreferredLeaders(t *testing.T) {
	first, addr := startBroker(t, samsa.Config{}, tcp.Config{})
	startBroker(t, samsa.Config{ID: 2, Voters: []samsa.Voter{{ID: 1, Addr: addr}}}, tcp.Config{})
	s := &cliRunner{t: t, addr: addr}
	s.mustRun("topic create orders -partitions 4")
	require.Equal(t, "no leader has to move\n", s.mustRun("balance"))
	for p := range samsa.PartitionID(4) { // as after a restart of the second broker
		require.NoError(t, first.Client().TransferLeader(t.Context(), "orders", p, 1))
	}
	require.Regexp(t, `(?m)^1 .* +4 +4$`, s.mustRun("status"))
	s.requireExit(2, "move the leaders of 2 partitions? Add -yes", "balance")
	out := s.mustRun("balance -yes")
	require.Regexp(t, `(?m)^orders/\d +1 +2$`, out)
	require.Contains(t, out, "leaders moved: 2\n")
	require.Regexp(t, `(?m)^1 .* +2 +4$`, s.mustRun("status"))
	require.Equal(t, "no leader has to move\n", s.mustRun("balance -yes"))
}
