package replicatest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
)

// A plain run has few seeds with link faults, so these stand for the rules that such runs must reach.
func TestSimulatedLinkFaultsReachEveryRule(t *testing.T) {
	sample.Heavy(t)
	sim := simulator{links: true}
	for _, seed := range []uint64{1, 48, 325} {
		require.NoError(t, sim.run(t, Options{Seed: seed}).Err, "seed %d", seed)
	}
	require.True(t, sim.linkCounts.coversAllRules(), "%+v", sim.linkCounts)
	require.Positive(t, sim.linkCounts.livePartitions)
}

func TestOnlyLargeSeedsMonitorLinksByDefault(t *testing.T) {
	require.False(t, newWorld(Options{Seed: firstLargeSeed - 1}).config.monitorsLinks)
	require.True(t, newWorld(Options{Seed: firstLargeSeed}).config.monitorsLinks)
}

// In this run, a broker's metadata stops at a time when the controller's broker was fenced.
func TestSimulatedBrokerProbesControllerThatSeemsFenced(t *testing.T) {
	sim := simulator{links: true}
	require.NoError(t, sim.run(t, Options{Seed: 8000085, Journal: true}).Err)
}

// In this run, all links recover at once. Some were not probed during the fault, and must not look better than
// those whose verdicts are outdated.
func TestSimulatedLeaderStaysWhenAllLinksRecover(t *testing.T) {
	sim := simulator{links: true}
	require.NoError(t, sim.run(t, Options{Seed: 5001179, Journal: true}).Err)
}

// In these runs, an observer fetches from a voter that gets the leader's heartbeats, but no entries.
func TestSimulatedObserverLeavesStaleVoter(t *testing.T) {
	sample.Heavy(t)
	sim := simulator{links: true}
	for _, seed := range []uint64{6000551, 6000819} {
		require.NoError(t, sim.run(t, Options{Seed: seed, Journal: true}).Err, "seed %d", seed)
	}
}

// In these runs, a leader's entries are too large for its links before any broker can report that.
func TestSimulatedVoterStepsDownIfItsEntriesAreLost(t *testing.T) {
	sample.Heavy(t)
	sim := simulator{links: true}
	for _, seed := range []uint64{6000369, 6000540, 8000277, 8000388} {
		require.NoError(t, sim.run(t, Options{Seed: seed, Journal: true, Transactions: seed%7 == 0}).Err, "seed %d", seed)
	}
}

// In this run, the chunks of a snapshot never reach the observers, which acknowledge each offer of it.
func TestSimulatedVoterOffersASnapshotOnce(t *testing.T) {
	sim := simulator{links: true}
	require.NoError(t, sim.run(t, Options{Seed: 9103767, Journal: true}).Err)
}

// In this run, only probes of the controller fail, and a partition needs a non-voter that cannot call it.
func TestSimulatedControllerStepsDownForAFencedNonVoter(t *testing.T) {
	sample.Heavy(t)
	sim := simulator{links: true}
	require.NoError(t, sim.run(t, Options{Seed: 9404330, Events: 5000}).Err)
}
