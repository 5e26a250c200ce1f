package quorum

import (
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestCommitBoundCoversCommitsButNoLoneProposal(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 18)
	r := newEngineSim(t, 18, 3)
	r.startAll()
	r.proposeUntilCommitted("a")
	leader := r.leader()
	before := leader.engine.Status()
	votersAbove := func(index log.Offset) (count int) {
		for _, b := range r.brokers {
			if b.engine.commitBound.Load().lastEntry > index {
				count++
			}
		}
		return count
	}
	require.GreaterOrEqual(t, votersAbove(before.Commit-1), 2)

	r.isolatedBrokers[leader.cfg.Self] = true
	leader.feedInputAndDrainWork(func() {
		_, err := leader.engine.Propose(before.Term, []byte("b"))
		require.NoError(t, err)
	})
	require.Greater(t, log.Offset(leader.engine.storage.lastIndex()), before.Commit)
	r.runUntil(time.Minute, func() bool {
		for _, b := range r.brokers {
			if b.engine.Status().Commit > before.Commit {
				require.Equal(t, 2, votersAbove(before.Commit))
				require.Greater(t, b.engine.commitBound.Load().term, before.Term)
				return true
			}
		}
		return false
	})
	r.advanceTime(time.Minute)
	require.False(t, leader.engine.Status().Leading)
	require.Equal(t, commitBound{before.Term, before.Commit}, *leader.engine.commitBound.Load())

	r.isolatedBrokers[leader.cfg.Self] = false
	r.advanceTime(time.Minute)
	require.Equal(t, 3, votersAbove(before.Commit))
}
