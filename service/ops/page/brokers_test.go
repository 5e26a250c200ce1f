package page

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/health"
)

func TestBrokerRowShowsVoteAndDisk(t *testing.T) {
	s := &snapshot{Problems: []health.Problem{{Kind: health.DiskFull, Broker: 2}}}
	for _, c := range []struct {
		broker      health.Broker
		state, vote string
		free        string
		diskTone    tone
	}{
		{health.Broker{Voter: true, Status: &samsa.BrokerStatus{Voting: true, DiskFree: 5e9}}, "live", "voting", "4.7 GiB", ""},
		{health.Broker{Voter: true, Status: &samsa.BrokerStatus{DiskFree: -1}}, "live", "lost", "-", ""},
		{health.Broker{Voter: true}, "no status", "unknown", "-", ""},
		{health.Broker{ID: 2, Full: true, Status: &samsa.BrokerStatus{}}, "disk full", "not a voter", "0 B", toneBad},
	} {
		row := newBrokerRow(s, c.broker, 0)
		require.Equal(t, []any{c.state, c.vote, c.free, c.diskTone}, []any{row.State.Text, row.Vote.Text, formatBytes(row.DiskFree), row.DiskTone})
	}
}
