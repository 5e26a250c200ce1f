package quorum

import (
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/tracker"
)

// startConvergedVoters returns the leader of n voters, and the others in the membership's order.
func startConvergedVoters(t *testing.T, n int) (leader *simBroker, followers []Member) {
	cryptotest.SetGlobalRandom(t, 1)
	r := newEngineSim(t, 1, n)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.advanceTime(50 * time.Millisecond)
	leader = r.leader()
	return leader, slices.DeleteFunc(leader.engine.membership.members(), leader.member().sameIdentity)
}

func (h *simBroker) progressOf(m Member) tracker.Progress {
	return h.engine.raftNode.Status().Progress[m.raftID()]
}

func TestAddingAMemberAgainIsNoChange(t *testing.T) {
	all := numberedMembers(3)
	ms := membership{voters: all[:2], learners: all[2:]}
	for _, m := range all {
		_, err := ms.toConfChange(Change{Add: m})
		require.ErrorIs(t, err, ErrNoChange)
		_, err = ms.apply(confChange{confChangeAddLearner, m})
		require.ErrorContains(t, err, "does not fit the voters")
	}
}

func TestChangeVotersKeepsAVoterThatALostDirectoryMakesNecessary(t *testing.T) {
	leader, followers := startConvergedVoters(t, 3)
	wiped, intact := followers[0].ID, followers[1].ID
	leader.engine.registeredBrokers = []partition.Broker{{ID: wiped, Directory: testDirectoryID(9)}}
	_, err := leader.engine.ChangeVoters(Change{Remove: intact})
	require.ErrorIs(t, err, ErrBusy)
	_, err = leader.engine.ChangeVoters(Change{Remove: wiped})
	require.NoError(t, err)
}

func TestLearnerIsPromotedOnlyWithinTheLagLimit(t *testing.T) {
	for _, lag := range []uint64{maxLearnerLagForPromotion, maxLearnerLagForPromotion + 1} {
		leader, _ := startConvergedVoters(t, 1)
		learner := leader.sim.addObserver(1)
		learner.start()
		leader.changeVoters(Change{Add: learner.member()})
		match := func() uint64 { return leader.progressOf(learner.member()).Match }
		leader.sim.runUntil(time.Minute, func() bool { return match() > 0 })
		for leader.engine.storage.lastIndex() < match()+lag {
			leader.propose("b")
		}
		require.Len(t, leader.voterIDs(), 1)

		leader.feedInputAndDrainWork(leader.engine.proposeAutomaticConfChange)
		promoted := slices.Contains(leader.voterIDs(), learner.cfg.Self)
		require.Equal(t, lag == maxLearnerLagForPromotion, promoted, "lag %d", lag)
	}
}

func TestTransferChoosesTheMostUpToDateActiveVoter(t *testing.T) {
	requireChoice := func(t *testing.T, leader *simBroker, want Member) {
		t.Helper()
		require.NoError(t, leader.engine.Transfer(partition.NoBroker))
		require.Equal(t, want.raftID(), leader.engine.raftNode.Status().LeadTransferee)
	}
	t.Run("the first of equal voters", func(t *testing.T) {
		leader, followers := startConvergedVoters(t, 3)
		requireChoice(t, leader, followers[0])
	})
	t.Run("not one that lags", func(t *testing.T) {
		leader, followers := startConvergedVoters(t, 3)
		leader.sim.isolatedBrokers[followers[0].ID] = true
		leader.sim.proposeUntilCommitted("b")
		requireChoice(t, leader, followers[1])
	})
	t.Run("not one that is silent", func(t *testing.T) {
		leader, followers := startConvergedVoters(t, 3)
		leader.sim.isolatedBrokers[followers[0].ID] = true
		leader.sim.runUntil(time.Minute, func() bool {
			return !leader.progressOf(followers[0]).RecentActive && leader.progressOf(followers[1]).RecentActive
		})
		requireChoice(t, leader, followers[1])
	})
}

func TestUnadmittedVotersAreBoundedAndExpire(t *testing.T) {
	leader, _ := startConvergedVoters(t, 1)
	e := leader.engine
	foreign := helloMessage{ID: 2, Directory: testDirectoryID(2),
		Cluster: partition.UUID{9}}
	e.trackVoterAwaitingAdmission(foreign)
	require.Empty(t, e.status.Strangers, "the broker belongs to another cluster")

	for _, m := range numberedMembers(2 * maxVoters) {
		e.trackVoterAwaitingAdmission(helloMessage{ID: m.ID, Directory: m.Directory})
	}
	e.ticks += admissionRequestExpiryTicks
	e.refreshVotersAwaitingAdmission()
	require.Len(t, e.status.Strangers, maxVoters)
	e.ticks++
	e.refreshVotersAwaitingAdmission()
	require.Empty(t, e.status.Strangers)
}
