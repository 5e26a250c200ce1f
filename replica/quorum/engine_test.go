package quorum

import (
	"fmt"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/stretchr/testify/require"
)

func TestVotersReplicateWhenDrivenByOneGoroutine(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n, " voters"), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 1)
			r := newEngineSim(t, 1, n)
			for _, h := range r.brokers {
				h.start()
			}
			leader := r.awaitLeader(100 * time.Millisecond)
			require.Equal(t, n > 1, leader.engine.NeedsTicks())
			token := leader.propose("a")
			r.runUntil(time.Second, func() bool { _, ok := leader.requestResults[token]; return ok })
			require.NoError(t, leader.requestResults[token])
			r.runUntil(time.Second, func() bool {
				for _, h := range r.brokers {
					if len(h.appliedEntries) != 2 {
						return false
					}
				}
				return true
			})
			for _, h := range r.brokers {
				require.Equal(t, []string{"", "a"}, h.appliedEntries)
				require.NoError(t, h.engine.Close())
			}
		})
	}
}

// runCrashScenario subjects three voters to the crashes, power failures and message loss selected
// by seed, and returns the trace hash.
func runCrashScenario(t *testing.T, seed uint64) uint64 {
	cryptotest.SetGlobalRandom(t, seed)
	r := newEngineSim(t, seed, 3)
	r.dropOneMessageIn = 8
	for _, h := range r.brokers {
		h.start()
	}
	proposals := 0
	for range 40 {
		h := r.brokers[r.rng.IntN(3)]
		if r.rng.IntN(3) == 0 {
			h.crash(r.rng.IntN(2) == 0)
			r.advanceTime(time.Duration(r.rng.IntN(3000)) * time.Millisecond)
			h.start()
		}
		r.advanceTime(time.Duration(r.rng.IntN(1000)) * time.Millisecond)
		if l := r.leader(); l != nil {
			proposals++
			l.propose(fmt.Sprint("entry ", proposals))
		}
	}
	r.dropOneMessageIn = 0
	leader := r.awaitLeader(time.Minute)
	last := leader.propose("last")
	r.runUntil(time.Minute, func() bool { _, ok := leader.requestResults[last]; return ok })
	r.advanceTime(5 * time.Second)
	for _, h := range r.brokers {
		require.Equal(t, leader.appliedEntries, h.appliedEntries)
	}
	require.Greater(t, proposals, 10)
	return r.traceHash
}

func TestEngineIsDeterministicForSeed(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	traces := make(map[uint64]bool)
	for seed := range uint64(10) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			first := runCrashScenario(t, seed)
			require.Equal(t, first, runCrashScenario(t, seed))
			traces[first] = true
		})
	}
	require.Greater(t, len(traces), 9, "the seed must matter")
}

func TestEngineRejectsInputAfterDiskFailure(t *testing.T) {
	r := newEngineSim(t, 1, 1)
	h := r.brokers[0]
	h.start()
	h.disk.FailNth(logtest.Sync, 1, errDisk)
	_, err := h.engine.Propose(log.NoEpoch, []byte("a"))
	require.NoError(t, err)
	_, err = h.engine.Work()
	require.ErrorIs(t, err, errDisk)
	_, err = h.engine.Propose(log.NoEpoch, []byte("b"))
	require.ErrorIs(t, err, ErrClosed)
	_, err = h.engine.Step(encodeHello(newVoterHello(2, 2)))
	require.ErrorIs(t, err, errDisk)
	h.engine.Tick()
	h.engine.Wake()
	h.engine.Gone(2)
	worked, err := h.engine.Work()
	require.False(t, worked)
	require.ErrorIs(t, err, errDisk)
	require.Empty(t, h.requestResults)
}
