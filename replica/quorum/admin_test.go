package quorum

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestReadBarrierSucceedsOnlyOnConfirmedLeader(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n, " voters"), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 18)
			r := newEngineSim(t, 18, n)
			r.startAll()
			r.proposeUntilCommitted("a")
			leader := r.leader()
			barrier := func() (token Token) {
				leader.feedInputAndDrainWork(func() {
					var err error
					token, err = leader.engine.ReadBarrier()
					require.NoError(t, err)
				})
				return token
			}
			first, second := barrier(), barrier()
			leader.awaitSuccess(first)
			leader.awaitSuccess(second)
			require.EqualValues(t, len(leader.appliedEntries), leader.resultIndexes[first])
			if n == 1 {
				return
			}
			_, err := r.brokers[leader.cfg.Self%3].engine.ReadBarrier()
			require.ErrorIs(t, err, ErrNotLeader)

			// An isolated leader still believes that it is the leader, but no majority confirms it.
			r.isolatedBrokers[leader.cfg.Self] = true
			late := barrier()
			r.runUntil(time.Minute, func() bool { _, ok := leader.requestResults[late]; return ok })
			require.ErrorIs(t, leader.requestResults[late], ErrNotLeader)
			_, err = leader.engine.ReadBarrier()
			require.ErrorIs(t, err, ErrNotLeader)
		})
	}
}

// This covers ReadBarrier, Transfer and ChangeVoters through a running Quorum, including a change
// that a follower forwards to the leader.
func TestQuorumTransfersLeadershipAndForwardsVoterChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		leader := m.awaitLeader(1, 2, 3)
		m.propose(leader, "a")
		require.NoError(t, m.nodes[leader].quorum.ReadBarrier(t.Context()))
		next := leader%3 + 1
		m.awaitEntries(next, 1)
		require.ErrorIs(t, m.nodes[next].quorum.ReadBarrier(t.Context()), ErrNotLeader)
		require.ErrorIs(t, m.nodes[next].quorum.Transfer(t.Context(), leader), ErrNotLeader)
		require.NoError(t, m.nodes[leader].quorum.Transfer(t.Context(), next))
		require.Equal(t, next, m.awaitLeader(1, 2, 3))
		m.awaitEntries(leader, 1)
		synctest.Wait()
		_, err := m.nodes[leader].quorum.ChangeVoters(t.Context(), Change{Remove: 77})
		require.ErrorIs(t, err, ErrBadChange)
		index, err := m.nodes[leader].quorum.ChangeVoters(t.Context(), Change{Remove: leader})
		require.NoError(t, err)
		require.Positive(t, index)
		s, changed := m.nodes[next].quorum.Watch()
		for len(s.Voters) != 2 {
			<-changed
			s, changed = m.nodes[next].quorum.Watch()
		}
		m.propose(next, "b")
		m.awaitEntries(leader, 2)
		m.stopAll(1, 2, 3)
		_, err = m.nodes[next].quorum.ChangeVoters(t.Context(), Change{Remove: next})
		require.ErrorIs(t, err, ErrClosed)
	})
}

// A proposal for one term is committed in that term or not at all, even if the same voter becomes
// the leader again.
func TestProposeRejectsStaleTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		first := m.awaitLeader(1, 2, 3)
		term := m.quorum(first).Status().Term
		_, err := m.quorum(first).Propose(t.Context(), term, []byte("a"))
		require.NoError(t, err)
		for leader := first; ; {
			m.quorum(leader).StepAside(t.Context())
			if leader = m.awaitLeader(1, 2, 3); leader == first {
				break
			}
		}
		_, err = m.quorum(first).Propose(t.Context(), term, []byte("b"))
		require.ErrorIs(t, err, ErrNotLeader)
		_, err = m.quorum(first).Propose(t.Context(), m.quorum(first).Status().Term, []byte("c"))
		require.NoError(t, err)
		require.Equal(t, []string{"a", "c"}, m.awaitEntries(first, 2))
		m.stopAll(1, 2, 3)
	})
}

// StepAside transfers leadership, and returns in time even if no other voter can take over.
func TestLeaderHandsOverLeadershipOrTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		leader := m.awaitLeader(1, 2, 3)
		others := slices.DeleteFunc([]partition.BrokerID{1, 2, 3}, func(id partition.BrokerID) bool { return id == leader })
		begun := time.Now()
		m.quorum(others[0]).StepAside(t.Context())
		require.Zero(t, time.Since(begun), "a follower returns immediately")
		m.quorum(leader).StepAside(t.Context())
		require.NotEqual(t, leader, m.awaitLeader(1, 2, 3))
		require.Less(t, time.Since(begun), 100*time.Millisecond)

		leader = m.awaitLeader(1, 2, 3)
		for _, id := range []partition.BrokerID{1, 2, 3} {
			if id != leader {
				require.NoError(t, m.stop(id))
			}
		}
		begun = time.Now()
		m.quorum(leader).StepAside(t.Context())
		cfg := m.nodes[leader].quorum.cfg
		require.LessOrEqual(t, time.Since(begun), time.Duration(cfg.ElectionTicks)*cfg.Tick)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		begun = time.Now()
		m.quorum(leader).StepAside(ctx)
		require.Zero(t, time.Since(begun))
		require.NoError(t, m.stop(leader))

		alone := newTestCluster(t, 1)
		alone.start(1)
		require.Equal(t, partition.BrokerID(1), alone.awaitLeader(1))
		begun = time.Now()
		alone.quorum(1).StepAside(t.Context())
		require.Zero(t, time.Since(begun), "a sole voter returns immediately")
		require.True(t, alone.quorum(1).Status().Leading)
		require.NoError(t, alone.stop(1))
	})
}
