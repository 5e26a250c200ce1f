package replicatest

import (
	"fmt"
	"math"
	"slices"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A healthy cluster loses power, and one machine stays off. The others lose power again after each of
// the next metadata entries in turn. No other fault occurs, so every partition must get a leader.
func TestSimulatedSurvivorsElectLeaderAfterSecondBlackout(t *testing.T) {
	sample.Heavy(t)
	first, n := sample.SeedRange(t, 1, defaultSeeds)
	if !*blackoutsFlag {
		n = 1
	}
	elections := 0
	for seed := first; seed < first+uint64(n); seed++ {
		for entries := 1; entries <= 10; entries++ {
			t.Run(fmt.Sprintf("seed %d, entry %d", seed, entries), func(t *testing.T) {
				cryptotest.SetGlobalRandom(t, seed)
				w := newWorld(Options{Seed: seed})
				w.runTwoBlackouts(t, w.brokers[seed%3], entries)
				require.NoError(t, w.err)
				elections += w.checker.survivorElections
			})
		}
	}
	t.Logf("%d elections among survivors", elections)
	require.Positive(t, elections)
}

func (w *World) runTwoBlackouts(t *testing.T, absent *simBroker, entriesBetween int) {
	w.enableBlackouts()
	w.faults.meanInterval = 10_000 * time.Hour
	w.config.voters = []partition.BrokerID{1, 2, 3}
	w.checker.members.voters = w.config.voters
	for _, b := range w.brokers {
		b.isVoter = slices.Contains(w.config.voters, b.id)
	}
	w.config.topics = []partition.TopicConfig{{Name: "rides", Partitions: 3, Replicas: 3, MinISR: 2}}
	w.config.loseReplicasOnKill, w.config.memoryOnlyNonVoters, w.config.slowMessageRate = false, false, 0
	w.start()

	awaitPartitions := func(ready func(partition.ID, *partition.State) bool) {
		w.runUntil("I15", func() string {
			if len(w.checker.livePartitionIDs) == 0 {
				return "the topic does not exist"
			}
			for id, st := range w.checker.metadata.All() {
				if !ready(id, st) {
					return fmt.Sprintf("partition %d is stuck without broker %d: %+v", id.Partition, absent.id, *st)
				}
			}
			return ""
		})
		require.NoError(t, w.err)
	}
	awaitPartitions(func(id partition.ID, st *partition.State) bool {
		return len(st.ISR) == 3 && w.checker.partitions[id].highWatermark > 0
	})
	w.cutPowerAndTearLogs(Fault{seed: w.rng.Int64()})
	absent.offUntil = math.MaxInt64
	entries, deadline := len(w.checker.quorumEntries)+entriesBetween, w.now+5*sessionTimeout
	for len(w.checker.quorumEntries) < entries && w.now < deadline && w.runNextEvent() {
	}
	w.cutPowerAndTearLogs(Fault{seed: w.rng.Int64()})
	committed := make(map[partition.ID]log.Offset)
	for id, p := range w.checker.partitions {
		committed[id] = p.highWatermark
	}
	awaitPartitions(func(id partition.ID, st *partition.State) bool {
		return !slices.Contains(st.ISR, absent.id) && w.checker.partitions[id].highWatermark > committed[id]
	})
	absent.offUntil = 0
	absent.boot()
	w.endFaultsAndVerifyRecovery()
}
