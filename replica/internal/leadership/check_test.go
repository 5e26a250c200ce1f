package leadership

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func brokers(ids ...partition.BrokerID) []partition.BrokerID { return ids }

// newView returns the view of broker 1, which leads in epoch 5 and has applied entry 40. Brokers 2 and 3 are in sync,
// broker 4 is not, and brokers 7 to 9 vote.
func newView() View {
	return View{
		Voters:      brokers(7, 8, 9),
		Commit:      40,
		Applied:     40,
		TableOffset: 40,
		State:       partition.State{Leader: 1, Epoch: 5, Replicas: brokers(1, 2, 3, 4), ISR: brokers(1, 2, 3)},
	}
}

func replicaAt(id partition.BrokerID, epoch log.Epoch) Report {
	return Report{From: id, LeaderEpoch: epoch}
}

func voterAt(id partition.BrokerID, lastEntry log.Offset) Report {
	return Report{From: id, LeaderEpoch: log.NoEpoch, Vote: Vote{IsVoter: true, LastEntry: lastEntry}}
}

func TestViewEvaluatesReports(t *testing.T) {
	inSync := []Report{replicaAt(2, 5), replicaAt(3, 5)}
	for _, c := range []struct {
		name               string
		edit               func(*View)
		reports            []Report
		confirmed, deposed bool
	}{
		{name: "no reports"},
		{name: "L2: the whole ISR", reports: inSync, confirmed: true},
		{name: "L2: a part of the ISR", reports: []Report{replicaAt(2, 5), replicaAt(2, 5), replicaAt(4, 5)}},
		{name: "L2: a follower lags", reports: []Report{replicaAt(2, 5), replicaAt(3, 4)}, confirmed: true},
		{name: "L2: a follower lacks the partition", reports: []Report{replicaAt(2, 5), replicaAt(3, log.NoEpoch)}},
		{name: "L2: a follower knows a later epoch", reports: []Report{replicaAt(2, 5), replicaAt(3, 6)}, deposed: true},
		{name: "L2: the leader is alone in the ISR", edit: func(v *View) { v.State.ISR = brokers(1) }, confirmed: true},
		{name: "L2: a proposed replica is silent", edit: func(v *View) { v.ProposedISR = true }, reports: inSync},
		{name: "L2: an eligible replica is silent", edit: func(v *View) { v.State.ELR = brokers(4) }, reports: inSync},
		{name: "L2: a formerly eligible replica is silent", edit: func(v *View) { v.State.LastKnownELR = brokers(4) }, reports: inSync},
		{name: "L2: all replicas", edit: func(v *View) { v.ProposedISR = true }, reports: append(inSync, replicaAt(4, 5)), confirmed: true},
		{name: "L3: a majority", reports: []Report{voterAt(7, 40), voterAt(9, 39)}, confirmed: true},
		{name: "L3: a minority", reports: []Report{voterAt(7, 40), voterAt(7, 40), voterAt(2, 40)}},
		{name: "L3: a voter has a later entry", reports: []Report{voterAt(7, 40), voterAt(8, 41)}},
		{name: "L3: that entry was replaced", reports: []Report{voterAt(7, 40), voterAt(8, 41), voterAt(8, 40)}, confirmed: true},
		{name: "L3: a voter has lost its directory", reports: []Report{voterAt(7, 40), replicaAt(8, 5)}},
		{name: "L3: the leader has entries to apply", edit: func(v *View) { v.Commit = 41 }, reports: []Report{voterAt(7, 40), voterAt(8, 40)}},
		{name: "L3: half of the voters", edit: func(v *View) { v.Voters = brokers(1, 7) }, reports: []Report{voterAt(1, 40)}, confirmed: true},
		{name: "L3: half of the voters, which may just have changed", reports: []Report{voterAt(1, 40)}, edit: func(v *View) {
			v.Voters = brokers(1, 7)
			v.TableOffset = 39
		}},
		{name: "L3: a majority of those", edit: func(v *View) { v.TableOffset = 39 }, reports: []Report{voterAt(7, 40), voterAt(8, 40)}, confirmed: true},
		{name: "L3: no voters are known", edit: func(v *View) { v.Voters = nil }},
	} {
		t.Run(c.name, func(t *testing.T) {
			view := newView()
			if c.edit != nil {
				c.edit(&view)
			}
			require.Equal(t, c.confirmed, view.IsConfirmed(c.reports), "confirmed")
			require.Equal(t, c.deposed, view.IsDeposed(c.reports), "deposed")
		})
	}
}

func TestTermNeedsAVoterOfEveryMajority(t *testing.T) {
	inTerm := func(id partition.BrokerID, term log.Epoch) Report {
		return Report{From: id, Vote: Vote{IsVoter: true, Term: term}}
	}
	voters := brokers(1, 2, 3)
	require.True(t, IsTermConfirmed(7, voters, []Report{inTerm(1, 7), inTerm(2, 7)}))
	require.True(t, IsTermConfirmed(7, voters, []Report{inTerm(1, 7), inTerm(2, 6)}))
	require.False(t, IsTermConfirmed(7, voters, []Report{inTerm(1, 7)}))
	require.False(t, IsTermConfirmed(7, voters, []Report{inTerm(1, 7), inTerm(2, 8)}))
	require.False(t, IsTermConfirmed(7, voters, []Report{inTerm(1, 7), {From: 2}}))
}
