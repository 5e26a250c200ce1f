package quorum

import (
	"fmt"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
	pb "go.etcd.io/raft/v3/raftpb"
)

type pbEntry = pb.Entry

const confChangeEntryType = pb.EntryConfChangeV2

// An observer receives committed entries without waiting for a poll, and knows the leader.
func TestObserverReceivesCommittedEntriesPromptly(t *testing.T) {
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n, " voters"), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 10)
			r := newEngineSim(t, 10, n)
			o := r.addObserver(n)
			r.startAll()
			r.proposeUntilCommitted("a")
			r.awaitConvergence(time.Minute)
			for i := range 20 {
				r.proposeUntilCommitted(fmt.Sprint("entry ", i))
				begin := r.now
				r.runUntil(time.Second, func() bool { return len(o.appliedEntries) == len(r.leader().appliedEntries) })
				require.Less(t, r.now-begin, 150*time.Millisecond, "the update was not pushed")
			}
			s := o.engine.Status()
			require.Equal(t, Observer, s.Role)
			require.Equal(t, r.leader().cfg.Self, s.Leader)
			require.NotEmpty(t, s.LeaderAddr)
			require.Equal(t, r.leader().engine.Status().Cluster, s.Cluster)
			require.Equal(t, r.leader().engine.Status().Term, s.Term)
			require.Len(t, s.Voters, n)
			_, err := o.engine.Propose(log.NoEpoch, []byte("x"))
			require.ErrorIs(t, err, ErrNotLeader)
			require.Empty(t, s.Problem)

			o.crash(true)
			o.start()
			r.awaitConvergence(time.Minute)
		})
	}
}

func TestLaggingObserverDownloadsSnapshot(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 11)
	r := newEngineSim(t, 11, 3)
	o := r.addObserver(3)
	r.setSnapshotLimits(300, 2)
	for _, h := range r.brokers[:3] {
		h.start()
	}
	for i := range 50 {
		r.proposeUntilCommitted(fmt.Sprint("entry ", i))
	}
	o.start()
	r.awaitConvergence(time.Minute)
	require.Equal(t, 1, o.snapshotRestoreCount)
	r.proposeUntilCommitted("more")
	r.awaitConvergence(time.Minute)
	require.Equal(t, 1, o.snapshotRestoreCount)
}

// An observer's source may crash or be partitioned.
func TestObserverFetchesFromAnotherVoterAfterFailure(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 12)
	r := newEngineSim(t, 12, 3)
	o := r.addObserver(3)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	for round := range 6 {
		source := r.brokers[o.engine.observer.currentFetchSource().ID-1]
		if round%2 == 0 {
			source.crash(false)
		} else {
			r.isolatedBrokers[source.cfg.Self] = true
		}
		r.advanceTime(4 * time.Second) // allow time for an election, in case the source was the leader
		begin := r.now
		r.proposeUntilCommitted(fmt.Sprint("round ", round))
		r.runUntil(5*time.Second, func() bool { return o.appliedEntries[len(o.appliedEntries)-1] == fmt.Sprint("round ", round) })
		require.Less(t, r.now-begin, 2*time.Second)
		r.isolatedBrokers[source.cfg.Self] = false
		if source.engine == nil {
			source.start()
		}
		r.awaitConvergence(time.Minute)
	}
	o.feedInputAndDrainWork(func() { o.engine.Gone(o.engine.observer.currentFetchSource().ID) })
	require.NotZero(t, o.engine.observer.currentFetchSource().ID)
}

// The next poll recovers the entries of a lost update.
func TestObserverLagIsBounded(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 13)
	r := newEngineSim(t, 13, 3)
	o := r.addObserver(3)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	r.isolatedBrokers[o.cfg.Self] = true
	r.proposeUntilCommitted("b")
	r.advanceTime(300 * time.Millisecond)
	r.isolatedBrokers[o.cfg.Self] = false
	begin := r.now
	r.awaitConvergence(time.Minute)
	require.Less(t, r.now-begin, time.Second)
}

func TestObserverReportsUnreachableVoters(t *testing.T) {
	r := newEngineSim(t, 14, 3)
	o := r.addObserver(3)
	o.start()
	r.advanceTime(3 * time.Second)
	s := o.engine.Status()
	require.Equal(t, Observer, s.Role)
	require.Contains(t, s.Problem, "none of the voters")
	require.Equal(t, partition.NoBroker, s.Leader)
	cryptotest.SetGlobalRandom(t, 14)
	for _, h := range r.brokers[:3] {
		h.start()
	}
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	require.Empty(t, o.engine.Status().Problem)
}

// A voter that can reach the observer but not the other voters has no new entries to serve.
func TestObserverStopsFetchingFromIsolatedVoter(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 16)
	r := newEngineSim(t, 16, 3)
	o := r.addObserver(3)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	source := o.engine.observer.currentFetchSource().ID
	r.linkDown = func(from, to partition.BrokerID) bool {
		return (from == source || to == source) && from != o.cfg.Self && to != o.cfg.Self
	}
	r.advanceTime(10 * time.Second)
	require.NotEqual(t, source, o.engine.observer.currentFetchSource().ID)
	for r.leader() == nil || r.leader().cfg.Self == source {
		r.advanceTime(100 * time.Millisecond)
	}
	r.proposeUntilCommitted("b")
	begin := r.now
	r.runUntil(5*time.Second, func() bool { return o.appliedEntries[len(o.appliedEntries)-1] == "b" })
	require.Less(t, r.now-begin, time.Second)
}

// After an observer becomes a member, its host is ahead of its raft log. No snapshot may be taken
// until the log catches up, because the host's state would not match the snapshot's index.
func TestSnapshotIsDeferredWhileStateMachineIsAheadOfRaftLog(t *testing.T) {
	r := newEngineSim(t, 17, 1)
	r.setSnapshotLimits(300, 2)
	h := r.brokers[0]
	h.start()
	r.proposeUntilCommitted("a")
	ahead := h.engine.appliedIndex + 20
	h.engine.stateMachineIndex = ahead
	for h.engine.appliedIndex < ahead {
		h.awaitSuccess(h.propose("an entry that the host has had before"))
		if h.engine.appliedIndex < ahead {
			require.Zero(t, h.engine.storage.snap.index)
		}
	}
	require.Equal(t, ahead, h.engine.storage.snap.index, "the snapshot is taken once the log has caught up")
}

// A leader is partitioned and then removed. It must apply the entries that the others committed,
// and never its own uncommitted proposals, even after a restart.
func TestRemovedLeaderNeverAppliesUncommittedProposals(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 16)
	r := newEngineSim(t, 16, 3)
	r.startAll()
	r.proposeUntilCommitted("a")
	old := r.leader()
	r.awaitConvergence(time.Minute)
	r.isolatedBrokers[old.cfg.Self] = true
	for i := range 5 {
		old.propose(fmt.Sprint("void ", i))
	}
	r.awaitLeader(time.Minute).changeVoters(Change{Remove: old.cfg.Self})
	for i := range 10 {
		r.proposeUntilCommitted(fmt.Sprint("entry ", i))
	}
	delete(r.isolatedBrokers, old.cfg.Self)
	r.runUntil(time.Minute, func() bool { return old.engine.removedFromQuorum })
	before := r.awaitConvergence(time.Minute)
	require.Greater(t, uint64(len(before)), old.engine.storage.lastIndex())

	require.NoError(t, old.engine.Close())
	old.start()
	r.runUntil(time.Minute, func() bool { return len(old.appliedEntries) >= len(before) })
	require.Equal(t, before, old.appliedEntries[:len(before)])
}

// Raft stops sending to a voter that has applied its own removal, so the voter must learn the
// leader and the applied index from updates.
func TestRemovedVoterStatusTracksLeader(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 17)
	r := newEngineSim(t, 17, 4)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	removed := r.brokers[r.leader().cfg.Self%4]
	r.leader().changeVoters(Change{Remove: removed.cfg.Self})
	r.runUntil(time.Minute, func() bool { return !removed.engine.membership.contains(removed.member()) })
	require.False(t, removed.engine.removedFromQuorum, "the voter applied its own removal")
	for range 3 {
		before := r.leader()
		before.feedInputAndDrainWork(func() { require.NoError(t, before.engine.Transfer(partition.NoBroker)) })
		r.runUntil(time.Minute, func() bool { return r.leader() != nil && r.leader() != before })
		r.proposeUntilCommitted("b")
		r.runUntil(time.Second, func() bool {
			s, want := removed.engine.Status(), r.leader().engine.Status()
			return s.Leader == want.Leader && s.LeaderAddr == want.LeaderAddr && s.Term == want.Term && s.Applied == want.Applied
		})
		require.Equal(t, Stranger, removed.engine.Status().Role)
	}
	id := r.leader().cfg.Self
	r.leader().crash(false)
	removed.feedInputAndDrainWork(func() { removed.engine.Gone(id) })
	require.Equal(t, partition.NoBroker, removed.engine.Status().Leader)
	r.proposeUntilCommitted("c")
	r.runUntil(time.Second, func() bool { return removed.engine.Status().Leader == r.leader().cfg.Self })
}

// An update must be small enough for a slow link to deliver before the next poll supersedes it.
func TestUpdatesSentToObserversAreLimitedInSize(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 19)
	r := newEngineSim(t, 19, 1)
	r.startAll()
	long := strings.Repeat("x", 100<<10)
	for range 10 {
		r.proposeUntilCommitted(long)
	}
	r.proposeUntilCommitted(strings.Repeat("x", maxEntryBytes))
	e := r.brokers[0].engine
	for after := e.storage.lastCompactedEntry.index; after < e.appliedIndex; {
		n, err := e.buildObserverUpdate(after)
		require.NoError(t, err)
		require.NotEmpty(t, n.entries)
		if len(n.entries) > 1 {
			require.LessOrEqual(t, len(encodeObserverUpdate(n)), maxChunkBytes+2048)
		}
		after = n.lastIndex(after)
	}
}

// A fetchRecorder is a host that records fetch requests and drops all messages.
type fetchRecorder struct {
	simBroker
	fetches []Message
}

func (h *fetchRecorder) Send(m Message) bool {
	if m.kind == kindFetchRequest {
		h.fetches = append(h.fetches, m)
	}
	return true
}

func (h *fetchRecorder) Wake(time.Duration) {}

// Two non-members that remember different voters must not redirect an observer to each other
// forever.
func TestObserverKeepsTryingAllVotersDespiteStaleRedirects(t *testing.T) {
	member := func(id byte) Member {
		return Member{ID: partition.BrokerID(id), Directory: testDirectoryID(id), Addr: fmt.Sprint("addr-", id)}
	}
	updateWith := func(commit uint64, hintOnly bool, ids ...byte) []byte {
		n := observerUpdate{voterAddressesOnly: hintOnly, initialCluster: threeVoterCluster(), term: 1, commitIndex: commit}
		for _, id := range ids {
			n.membership.voters = append(n.membership.voters, member(id))
		}
		return encodeObserverUpdate(n)
	}
	h := &fetchRecorder{}
	e, err := OpenEngine(Config{Self: 9, Directory: testDirectoryID(9), Addr: "addr-9", Dir: "q", Voters: testVoters(3)}, h)
	require.NoError(t, err)
	e.Begin()
	e.Answered(h.fetches[0], updateWith(7, false, 2, 5), nil)
	fetchCounts := map[partition.BrokerID]int{}
	for i := 1; i < 80; i++ {
		if i == len(h.fetches) { // no fetch is in flight, so the observer is backing off
			e.Wake()
		}
		m := h.fetches[i]
		fetchCounts[m.To]++
		switch m.To {
		case 1:
			e.Answered(m, updateWith(5, true, 1, 2, 5), nil)
		case 3:
			e.Answered(m, updateWith(6, true, 2, 3, 5), nil)
		default: // the request is lost
			e.Answered(m, nil, errDisk)
		}
	}
	for _, id := range []partition.BrokerID{1, 2, 3, 5} {
		require.Greater(t, fetchCounts[id], 3, "%v", fetchCounts)
	}
}
