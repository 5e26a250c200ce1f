package leadership

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestFirstPollsAreTheCheapestSufficientSet(t *testing.T) {
	for name, tt := range map[string]struct {
		voters []partition.BrokerID
		isr    []partition.BrokerID
		slow   partition.BrokerID
		want   []partition.BrokerID
	}{
		"one of two voters":        {voters: brokers(1, 2, 3), isr: brokers(1, 2, 3), want: brokers(2)},
		"the faster voter":         {voters: brokers(1, 2, 3), isr: brokers(1, 2, 3), slow: 2, want: brokers(3)},
		"the only voter leads":     {voters: brokers(1), isr: brokers(1, 2, 3)},
		"no successor":             {voters: brokers(1, 2, 3), isr: brokers(1)},
		"successors win a tie":     {voters: brokers(7, 8, 9), isr: brokers(1, 2, 3), want: brokers(2, 3)},
		"a slow successor":         {voters: brokers(7, 8, 9), isr: brokers(1, 2, 3), slow: 3, want: brokers(7, 8)},
		"a slow voter":             {voters: brokers(7), isr: brokers(1, 2, 3), slow: 7, want: brokers(2, 3)},
		"two of four other voters": {voters: brokers(1, 2, 3, 4, 5), isr: brokers(1, 2, 3, 4), slow: 3, want: brokers(2, 4)},
	} {
		t.Run(name, func(t *testing.T) {
			view := newView()
			view.Voters = tt.voters
			view.State.ISR = tt.isr
			first := view.FirstPolls(func(id partition.BrokerID) time.Duration {
				if id == tt.slow {
					return 10 * time.Millisecond
				}
				return time.Millisecond
			})
			require.ElementsMatch(t, tt.want, first)

			var reports []Report
			for _, id := range append(first, 1) {
				report := voterAt(id, view.Applied)
				report.LeaderEpoch = view.State.Epoch
				reports = append(reports, report)
			}
			require.True(t, view.IsConfirmed(reports))
		})
	}
}
