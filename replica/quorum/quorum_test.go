package quorum

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

func TestSoleVoterLeadsImmediatelyAndRecoversEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 1)
		begin := time.Now()
		m.start(1)
		synctest.Wait()
		s := m.nodes[1].quorum.Status()
		require.True(t, s.Leading)
		require.Equal(t, Leader, s.Role)
		require.Equal(t, partition.BrokerID(1), s.Leader)
		require.Equal(t, "voter-1", s.LeaderAddr)
		require.Equal(t, begin, time.Now())
		require.Equal(t, log.Offset(2), m.propose(1, "a"))
		require.Equal(t, log.Offset(3), m.propose(1, "b"))
		require.Equal(t, log.Offset(3), m.nodes[1].quorum.Status().Applied)
		m.stopAll(1)
		require.False(t, m.nodes[1].quorum.Status().Leading)

		m.start(1)
		synctest.Wait()
		again := m.nodes[1].quorum.Status()
		require.True(t, again.Leading)
		require.Equal(t, s.Cluster, again.Cluster)
		require.Equal(t, s.Term+1, again.Term)
		require.Equal(t, []string{"a", "b"}, m.awaitEntries(1, 2))
		require.Equal(t, begin, time.Now(), "a sole voter must not wait for a timer")
		m.stopAll(1)
	})
}

func TestClusterFormsAsSoonAsLastVoterStarts(t *testing.T) {
	for _, order := range [][]partition.BrokerID{{1, 2, 3}, {3, 2, 1}, {2, 3, 1}, {1, 3, 2}} {
		t.Run(fmt.Sprint(order), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newTestCluster(t, 3)
				m.start(order[0])
				time.Sleep(3 * time.Second)
				m.start(order[1])
				time.Sleep(7 * time.Second)
				require.Equal(t, Forming, m.nodes[order[0]].quorum.Status().Role)
				require.Contains(t, m.nodes[order[0]].quorum.Status().Problem, fmt.Sprintf("voter %d", order[2]))
				begin := time.Now()
				m.start(order[2])
				synctest.Wait()
				require.True(t, m.nodes[1].quorum.Status().Leading, "%+v", m.nodes[1].quorum.Status())
				require.Less(t, time.Since(begin), 5*time.Millisecond)
				m.propose(1, "a")
				for id := partition.BrokerID(1); id <= 3; id++ {
					require.Equal(t, []string{"a"}, m.awaitEntries(id, 1))
					require.Equal(t, partition.BrokerID(1), m.nodes[id].quorum.Status().Leader)
				}
				m.stopAll(1, 2, 3)
			})
		})
	}
}

func TestQuorumElectsNewLeaderAfterLeaderStops(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.propose(1, "a")
		_, changed := m.nodes[2].quorum.Watch()
		m.stopAll(1)
		<-changed
		next := m.awaitLeader(2, 3)
		m.propose(next, "b")
		m.start(1)
		require.Equal(t, []string{"a", "b"}, m.awaitEntries(1, 2))
		require.Equal(t, next, m.nodes[1].quorum.Status().Leader)
		_, err := m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("c"))
		require.ErrorIs(t, err, ErrNotLeader)
		m.stopAll(1, 2, 3)
	})
}

func TestSlackExtendsElectionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.slack = func() time.Duration { return 6 * time.Second }
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.propose(1, "a")
		synctest.Wait()
		m.net.isolate("voter-1", true)
		time.Sleep(4 * time.Second)
		require.Equal(t, partition.BrokerID(1), m.quorum(2).Status().Leader)
		time.Sleep(9 * time.Second)
		require.NotEqual(t, partition.BrokerID(1), m.quorum(2).Status().Leader)
		m.stopAll(1, 2, 3)
	})
}

func TestReportOfDeadLeaderTriggersElectionBeforeTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2, 3), "0")
		for round := range 4 {
			dead := m.awaitLeader(1, 2, 3)
			m.stopAll(dead)
			var alive []partition.BrokerID
			for id := partition.BrokerID(1); id <= 3; id++ {
				if id != dead {
					alive = append(alive, id)
					m.nodes[id].quorum.Gone(dead)
				}
			}
			begin := time.Now()
			next := m.awaitLeader(alive...)
			require.Less(t, time.Since(begin), 100*time.Millisecond)
			m.propose(next, fmt.Sprint(round))
			m.nodes[next].quorum.Gone(dead) // a late report, followed by a false one
			m.nodes[alive[0]].quorum.Gone(alive[0])
			m.start(dead)
			m.awaitEntries(dead, round+2)
		}
		// A follower that gets a false report about a live leader wins no votes, and follows it
		// again.
		leader := m.awaitLeader(1, 2, 3)
		m.nodes[leader%3+1].quorum.Gone(leader)
		time.Sleep(3 * time.Second)
		require.Equal(t, leader, m.awaitLeader(1, 2, 3))
		m.propose(leader, "end")
		m.stopAll(1, 2, 3)
	})
}

// A leader dies just as its last messages arrive. A voter that is notified of the death before it
// has processed those messages must not treat them as proof that the leader is alive.
func TestDeadLeadersLastMessagesDoNotDelayElection(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for range 300 {          // the race occurs in about one run in 400
		synctest.Test(t, func(t *testing.T) {
			m := newTestCluster(t, 3)
			m.start(1, 2, 3)
			dead := m.awaitLeader(1, 2, 3)
			m.propose(dead, "last") // the followers receive the commit while the leader stops
			m.stopAll(dead)
			a, b := dead%3+1, (dead+1)%3+1
			m.nodes[a].quorum.Gone(dead)
			m.nodes[b].quorum.Gone(dead)
			begin := time.Now()
			m.awaitLeader(a, b)
			require.Less(t, time.Since(begin), 100*time.Millisecond)
			m.stopAll(a, b)
		})
	}
}

func TestQuorumRecoversAfterAllVotersRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		for i := range 20 {
			m.propose(m.awaitLeader(1, 2, 3), fmt.Sprint(i))
		}
		cluster := m.nodes[1].quorum.Status().Cluster
		m.stopAll(1, 2, 3)
		m.start(3, 2, 1)
		m.propose(m.awaitLeader(1, 2, 3), "after")
		for id := partition.BrokerID(1); id <= 3; id++ {
			require.Len(t, m.awaitEntries(id, 21), 21)
			require.Equal(t, cluster, m.nodes[id].quorum.Status().Cluster)
		}
		m.stopAll(1, 2, 3)
	})
}

func TestDeposedLeaderLearnsThatItsEntryWasDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.propose(1, "a")
		m.net.isolate("voter-1", true)
		lost := make(chan error, 1)
		go func() {
			_, err := m.nodes[1].quorum.Propose(t.Context(), log.NoEpoch, []byte("lost"))
			lost <- err
		}()
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		_, err := m.nodes[1].quorum.Propose(ctx, log.NoEpoch, []byte("unknown"))
		require.ErrorIs(t, err, ErrOutcomeUnknown)
		require.ErrorIs(t, err, context.DeadlineExceeded)

		next := m.awaitLeader(2, 3)
		m.propose(next, "b")
		time.Sleep(3 * time.Second)
		require.False(t, m.nodes[1].quorum.Status().Leading, "an isolated leader steps down")
		require.Empty(t, lost, "the outcome is not known yet")
		m.net.isolate("voter-1", false)
		require.ErrorIs(t, <-lost, ErrDropped)
		require.Equal(t, []string{"a", "b"}, m.awaitEntries(1, 2))
		require.Equal(t, next, m.awaitLeader(1, 2, 3), "the returning voter must not disrupt the leader")
		m.stopAll(1, 2, 3)
	})
}

func TestProposalIsCommittedByNextLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		// The entry reaches voter 2, but the acknowledgement is lost, so the entry is not
		// committed.
		m.net.mu.Lock()
		m.net.cutLinks[[2]string{"voter-2", "voter-1"}] = true
		m.net.cutLinks[[2]string{"voter-3", "voter-1"}] = true
		m.net.cutLinks[[2]string{"voter-1", "voter-3"}] = true
		m.net.mu.Unlock()
		got := make(chan error, 1)
		go func() {
			_, err := m.nodes[1].quorum.Propose(context.Background(), log.NoEpoch, []byte("a"))
			got <- err
		}()
		time.Sleep(5 * time.Millisecond)
		m.net.isolate("voter-1", true)
		next := m.awaitLeader(2, 3)
		require.Equal(t, partition.BrokerID(2), next, "only voter 2 has all entries")
		m.net.isolate("voter-1", false)
		require.NoError(t, <-got, "the next leader committed it")
		require.Equal(t, []string{"a"}, m.awaitEntries(1, 1))
		m.stopAll(1, 2, 3)
	})
}

func TestConcurrentProposalsAreAppliedAtReturnedIndexes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		leader := m.awaitLeader(1, 2, 3)
		const callers, each = 20, 50
		var wg sync.WaitGroup
		var mu sync.Mutex
		at := make(map[string]log.Offset)
		for c := range callers {
			wg.Go(func() {
				last := log.Offset(0)
				for i := range each {
					text := fmt.Sprintf("%d/%d", c, i)
					index := m.propose(leader, text)
					if index <= last {
						t.Errorf("%s got index %d after %d", text, index, last)
					}
					last = index
					mu.Lock()
					at[text] = index
					mu.Unlock()
				}
			})
		}
		wg.Wait()
		for id := partition.BrokerID(1); id <= 3; id++ {
			require.Len(t, m.awaitEntries(id, callers*each), callers*each)
			applied := m.appliedEntries(id)
			for text, index := range at {
				require.Equal(t, text, applied[index-1])
			}
		}
		m.stopAll(1, 2, 3)
	})
}

func TestVoterWithWipedDiskReplicatesWithoutVoting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2, 3), "a")
		m.awaitEntries(3, 1)
		m.stopAll(3)
		m.nodes[3].fs, m.nodes[3].directory = log.NewMemFS(), partition.UUID{1: 9}
		m.start(3)
		time.Sleep(3 * time.Second)
		s := m.nodes[3].quorum.Status()
		require.Equal(t, Stranger, s.Role)
		require.Contains(t, s.Problem, "formed without this directory")
		require.Equal(t, m.nodes[1].quorum.Status().Cluster, s.Cluster, "the wiped voter follows the cluster")
		require.Equal(t, []string{"a"}, m.awaitEntries(3, 1))
		// The wiped voter's vote does not count, so no leader is elected if one more voter stops.
		leader := m.awaitLeader(1, 2)
		m.stopAll(leader)
		time.Sleep(20 * time.Second)
		require.False(t, m.nodes[3-leader].quorum.Status().Leading)
		require.Equal(t, partition.NoBroker, m.nodes[3-leader].quorum.Status().Leader)
		_, err := m.nodes[3].quorum.Propose(t.Context(), log.NoEpoch, []byte("b"))
		require.ErrorIs(t, err, ErrNotLeader)
		m.stopAll(3-leader, 3)
	})
}

func TestVoterThatMissedBootstrapJoinsLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.net.setDropFilter(func(_, to string, msg []byte) bool {
			kind, body, err := parseEnvelope(msg)
			h, _ := decodeHello(body)
			return to == "voter-3" && err == nil && (kind == kindRaftBatch || h.Cluster != partition.UUID{})
		})
		m.start(1, 2, 3)
		m.propose(m.awaitLeader(1, 2), "a")
		time.Sleep(10 * time.Second)
		require.Equal(t, Forming, m.nodes[3].quorum.Status().Role)
		m.net.setDropFilter(nil)
		begin := time.Now()
		require.Equal(t, []string{"a"}, m.awaitEntries(3, 1))
		require.Less(t, time.Since(begin), 2*time.Second)
		m.stopAll(1, 2, 3)
	})
}

func TestLeaderIsReadyOnlyAfterApplyingEntryOfItsTerm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.net.setDropFilter(func(_, _ string, msg []byte) bool {
			kind, body, _ := parseEnvelope(msg)
			p, err := decodeRaftBatch(body)
			return kind == kindRaftBatch && err == nil && slices.ContainsFunc(p.messages, func(m *pb.Message) bool { return m.GetType() == pb.MsgApp })
		})
		m.start(1, 2, 3)
		synctest.Wait()
		s, changed := m.nodes[1].quorum.Watch()
		require.Equal(t, Leader, s.Role)
		require.Equal(t, partition.BrokerID(1), s.Leader)
		require.False(t, s.Leading, "the leader's first entry is not committed yet")
		m.net.setDropFilter(nil)
		<-changed
		require.Equal(t, partition.BrokerID(1), m.awaitLeader(1, 2, 3))
		m.stopAll(1, 2, 3)
	})
}

func TestMismatchedVoterListsPreventBootstrap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 3)
		m.start(1, 2)
		m.voters = m.voters[1:]
		m.start(3)
		time.Sleep(5 * time.Second)
		for id := partition.BrokerID(1); id <= 3; id++ {
			require.Zero(t, m.nodes[id].quorum.Status().Cluster, "voter %d", id)
		}
		require.Equal(t, "voter 3 is configured with other voters", m.nodes[1].quorum.Status().Problem)
		m.stopAll(1, 2, 3)
	})
}

func TestProposeFailsForEmptyOrOversizedEntryAndAfterShutdown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newTestCluster(t, 1)
		m.start(1)
		q := m.nodes[1].quorum
		_, err := q.Propose(t.Context(), log.NoEpoch, nil)
		require.ErrorIs(t, err, ErrEmpty)
		_, err = q.Propose(t.Context(), log.NoEpoch, make([]byte, maxEntryBytes+1))
		require.ErrorIs(t, err, ErrTooLarge)
		_, err = q.Propose(t.Context(), log.NoEpoch, make([]byte, maxEntryBytes))
		require.NoError(t, err)
		m.stopAll(1)
		_, err = q.Propose(t.Context(), log.NoEpoch, []byte("late"))
		require.ErrorIs(t, err, ErrClosed)
		require.ErrorIs(t, q.Run(t.Context()), ErrClosed)
		require.NoError(t, q.Close())
	})
}

func TestOpenReportsAllConfigErrors(t *testing.T) {
	_, err := Open(Config{Self: 0, Tick: -1, ElectionTicks: 1, Voters: []Voter{{ID: 2}, {ID: 2, Addr: "b"}}}, noPeers{}, nil)
	for _, want := range []string{"Self is 0", "Directory is zero", "Tick is", "ElectionTicks is 1", "2 twice", "bad address for 2", "does not hold Self"} {
		require.ErrorContains(t, err, want)
	}
}

func TestQuorumCanBeClosedBeforeItRuns(t *testing.T) {
	q, err := Open(Config{Self: 1, Directory: partition.UUID{1}, Dir: "d"}, noPeers{}, applyFunc(func(log.Offset, []byte) {}))
	require.NoError(t, err)
	require.NoError(t, q.Close())
	require.NoError(t, q.Close())
	require.ErrorIs(t, q.Run(t.Context()), ErrClosed)
}
