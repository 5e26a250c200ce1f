package quorum

import (
	"fmt"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

func TestMembershipApplyValidatesChanges(t *testing.T) {
	m := func(id partition.BrokerID, d byte) Member {
		return Member{ID: id, Directory: testDirectoryID(d), Addr: "a"}
	}
	base := membership{voters: []Member{m(1, 1), m(2, 2)}, learners: []Member{m(3, 3)}}
	tests := []struct {
		name   string
		from   membership
		change confChange
		want   membership // zero if the change is rejected
	}{
		{"learner", base, confChange{confChangeAddLearner, m(4, 4)}, membership{base.voters, []Member{m(3, 3), m(4, 4)}}},
		{"learner that replaces a voter", base, confChange{confChangeAddLearner, m(2, 9)}, membership{base.voters, []Member{m(3, 3), m(2, 9)}}},
		{"learner again", base, confChange{confChangeAddLearner, m(3, 3)}, membership{}},
		{"voter as learner", base, confChange{confChangeAddLearner, m(1, 1)}, membership{}},
		{"learner without directory", base, confChange{confChangeAddLearner, Member{ID: 4, Addr: "a"}}, membership{}},
		{"promote", base, confChange{confChangePromoteLearner, m(3, 3)}, membership{[]Member{m(1, 1), m(2, 2), m(3, 3)}, []Member{}}},
		{"promote a non-member", base, confChange{confChangePromoteLearner, m(3, 4)}, membership{}},
		{"remove a learner", base, confChange{confChangeRemoveMember, m(3, 3)}, membership{base.voters, []Member{}}},
		{"remove a voter", base, confChange{confChangeRemoveMember, m(1, 1)}, membership{[]Member{m(2, 2)}, base.learners}},
		{"remove by another directory", base, confChange{confChangeRemoveMember, m(1, 2)}, membership{}},
		{"remove the last voter", membership{voters: base.voters[:1]}, confChange{confChangeRemoveMember, m(1, 1)}, membership{}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := tt.from.apply(tt.change)
			require.Equal(t, []Member{m(1, 1), m(2, 2)}, base.voters, "apply must not modify its receiver")
			if tt.want.voters == nil {
				require.Error(t, err)
				return
			}
			require.NoError(t, err)
			require.Equal(t, tt.want, got)
			back, err := decodeConfChange(tt.change.encode().GetContext())
			require.NoError(t, err)
			require.Equal(t, tt.change, back)
		})
	}
	replaced := membership{voters: []Member{m(1, 1), m(2, 2), m(2, 9)}}
	old, ok := replaced.findReplacedVoter()
	require.True(t, ok)
	require.Equal(t, m(2, 2), old)
	_, ok = base.findReplacedVoter()
	require.False(t, ok)
}

// A sole voter grows into three, one voter at a time. Afterwards the quorum survives the loss of
// any one of them.
func TestQuorumGrowsFromOneVoterToThree(t *testing.T) {
	for _, keep := range []int{1, 1000} { // catch up from a snapshot, and from the log
		t.Run(fmt.Sprint("keep ", keep), func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 5)
			r := newEngineSim(t, 5, 1)
			r.brokers[0].cfg.Voters, r.brokers[0].cfg.Addr = nil, "addr-1"
			r.addObserver(1)
			r.addObserver(1)
			r.setSnapshotLimits(300, keep)
			r.startAll()
			for i := range 30 {
				r.proposeUntilCommitted(fmt.Sprint("entry ", i))
			}
			one := r.brokers[0]
			for _, h := range r.brokers[1:] {
				require.Equal(t, Observer, h.engine.Status().Role)
				one.changeVoters(Change{Add: h.member()})
				require.NotEmpty(t, one.engine.Status().Learners)
				r.runUntil(time.Minute, func() bool { return len(one.voterIDs()) == int(h.cfg.Self) })
				require.Empty(t, one.engine.Status().Learners)
			}
			r.proposeUntilCommitted("three")
			r.awaitConvergence(time.Minute)
			for _, h := range r.brokers {
				require.Equal(t, []partition.BrokerID{1, 2, 3}, h.voterIDs())
				require.NotEqual(t, Observer, h.engine.Status().Role)
			}
			for _, h := range r.brokers {
				h.crash(true)
				r.proposeUntilCommitted(fmt.Sprint("without ", h.cfg.Self))
				h.start()
				r.awaitConvergence(time.Minute)
			}
			for _, h := range r.brokers {
				h.crash(true)
			}
			r.startAll()
			r.proposeUntilCommitted("all were gone")
			r.awaitConvergence(time.Minute)
			require.Equal(t, []partition.BrokerID{1, 2, 3}, r.leader().voterIDs())
		})
	}
}

// A voter that has lost its disk follows as an unadmitted voter. Once added, it replaces its old
// identity, which can never vote again.
func TestReaddedVoterWithWipedDiskReplacesItsOldIdentity(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 6)
	r := newEngineSim(t, 6, 3)
	r.startAll()
	r.proposeUntilCommitted("a")
	leader := r.leader()
	wiped := r.brokers[leader.cfg.Self%3]
	old := wiped.member()
	wiped.crash(false)
	wiped.disk = logtest.NewDisk(log.NewMemFS())
	wiped.cfg.FS, wiped.cfg.Directory = wiped.disk, testDirectoryID(99)
	wiped.start()
	r.runUntil(time.Minute, func() bool { return len(leader.engine.Status().Strangers) == 1 })
	unadmitted := leader.engine.Status().Strangers[0]
	require.Equal(t, wiped.member(), unadmitted)
	require.Equal(t, Stranger, wiped.engine.Status().Role)
	r.proposeUntilCommitted("b")
	r.awaitConvergence(time.Minute)
	require.NotEqual(t, old.raftID(), unadmitted.raftID())

	leader.changeVoters(Change{Add: unadmitted})
	r.runUntil(time.Minute, func() bool {
		s := wiped.engine.Status()
		return s.Role == Follower && len(s.Voters) == 3 && len(s.Learners) == 0
	})
	require.Empty(t, leader.engine.Status().Strangers)
	require.Equal(t, []partition.BrokerID{1, 2, 3}, leader.voterIDs())
	require.Negative(t, memberIndex(leader.engine.membership.voters, old))
	require.GreaterOrEqual(t, memberIndex(leader.engine.membership.voters, unadmitted), 0)
	leader.crash(false) // the next commit needs the new voter
	r.proposeUntilCommitted("c")
	wiped.crash(true)
	wiped.start()
	leader.start()
	r.proposeUntilCommitted("d")
	r.awaitConvergence(time.Minute)
}

// A removed voter continues as an observer. A leader that removes itself steps down once the change
// is committed.
func TestRemovedVoterContinuesAsObserver(t *testing.T) {
	for _, who := range []string{"leader", "follower"} {
		t.Run(who, func(t *testing.T) {
			cryptotest.SetGlobalRandom(t, 7)
			r := newEngineSim(t, 7, 3)
			r.startAll()
			r.proposeUntilCommitted("a")
			leader := r.leader()
			removed := leader
			if who == "follower" {
				removed = r.brokers[leader.cfg.Self%3]
			}
			leader.changeVoters(Change{Remove: removed.cfg.Self})
			r.runUntil(time.Minute, func() bool { l := r.leader(); return l != nil && l != removed })
			r.proposeUntilCommitted("b")
			r.runUntil(time.Minute, func() bool { return removed.engine.Status().Role == Stranger })
			require.Contains(t, removed.engine.Status().Problem, "removed")
			require.Len(t, r.leader().voterIDs(), 2)
			r.proposeUntilCommitted("c")
			r.awaitConvergence(time.Minute)
			s := removed.engine.Status()
			require.Equal(t, r.leader().cfg.Self, s.Leader)
			require.Len(t, s.Voters, 2)

			// The removed voter does not disrupt the others, and can be added again under the same
			// identity.
			removed.crash(true)
			removed.start()
			r.proposeUntilCommitted("d")
			r.awaitConvergence(2 * time.Minute)
			term := r.leader().engine.Status().Term
			r.advanceTime(30 * time.Second)
			require.Equal(t, term, r.leader().engine.Status().Term)
			r.leader().changeVoters(Change{Add: removed.member()})
			r.runUntil(time.Minute, func() bool { return len(r.leader().voterIDs()) == 3 && removed.engine.Status().Role == Follower })
			r.proposeUntilCommitted("e")
			r.awaitConvergence(time.Minute)
		})
	}
}

// The leader of two voters removes itself and crashes. The remaining voter must become the leader,
// even though a sole voter gets no ticks and so never reaches an election timeout.
func TestLastRemainingVoterBecomesLeader(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 18)
	r := newEngineSim(t, 18, 2)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	leader := r.leader()
	remaining := r.brokers[leader.cfg.Self%2]
	leader.changeVoters(Change{Remove: leader.cfg.Self})
	r.runUntil(time.Minute, func() bool { return remaining.engine.membership.isSoleVoter(remaining.member()) })
	leader.crash(false)
	r.advanceTime(10 * time.Millisecond)
	remaining.engine.subscribedObservers = nil // as if the old leader's fetches had all been lost
	r.runUntil(time.Minute, func() bool { return remaining.engine.Status().Leading })
	require.False(t, remaining.engine.NeedsTicks())
	r.proposeUntilCommitted("b")
	remaining.crash(true)
	remaining.start()
	require.True(t, remaining.engine.Status().Leading, "a sole voter leads immediately, even if the initial cluster had two")
}

func TestInvalidVoterChangesAndLeadershipTransfersAreRejected(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 8)
	r := newEngineSim(t, 8, 3)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	leader := r.leader()
	follower := r.brokers[leader.cfg.Self%3]
	_, err := follower.engine.ChangeVoters(Change{Remove: 1})
	require.ErrorIs(t, err, ErrNotLeader)
	require.ErrorIs(t, follower.engine.Transfer(0), ErrNotLeader)
	for name, c := range map[string]Change{
		"nothing":           {},
		"both":              {Add: Member{ID: 9, Directory: testDirectoryID(9), Addr: "a"}, Remove: 1},
		"nobody":            {Remove: 9},
		"a voter":           {Add: follower.member()},
		"without address":   {Add: Member{ID: 9, Directory: testDirectoryID(9)}},
		"without directory": {Add: Member{ID: 9, Addr: "a"}},
	} {
		_, err := leader.engine.ChangeVoters(c)
		require.ErrorIs(t, err, ErrBadChange, name)
	}
	require.ErrorIs(t, leader.engine.Transfer(9), ErrBadChange)
	require.ErrorIs(t, leader.engine.Transfer(leader.cfg.Self), ErrBadChange)
	_, err = leader.engine.ChangeVoters(Change{Remove: follower.cfg.Self})
	require.NoError(t, err)
	_, err = leader.engine.ChangeVoters(Change{Remove: leader.cfg.Self})
	require.ErrorIs(t, err, ErrBusy)
}

func TestTransferMovesLeadershipWithoutElectionTimeout(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 9)
	r := newEngineSim(t, 9, 5)
	r.startAll()
	r.proposeUntilCommitted("a")
	r.awaitConvergence(time.Minute)
	target := r.brokers[r.leader().cfg.Self%5]
	begin := r.now
	leader := r.leader()
	leader.feedInputAndDrainWork(func() { require.NoError(t, leader.engine.Transfer(target.cfg.Self)) })
	r.runUntil(time.Second, func() bool { return target.engine.Status().Leading })
	require.Less(t, r.now-begin, 200*time.Millisecond, "the transfer must not wait for an election timeout")
	target.feedInputAndDrainWork(func() { require.NoError(t, target.engine.Transfer(partition.NoBroker)) })
	r.runUntil(time.Second, func() bool { return !target.engine.Status().Leading && r.leader() != nil })
	r.proposeUntilCommitted("b")
	r.awaitConvergence(time.Minute)
}

// The commit of a configuration change must be persisted before later entries are acknowledged,
// because majorities that are two changes apart need not overlap.
func TestStoragePersistsCommitOfConfChange(t *testing.T) {
	s := newMemberStorage(t, log.NewMemFS())
	first := newEntry(1, 1, "a")
	change := newEntry(2, 1, "change")
	change.Type = confChangeEntryType.Enum()
	require.NoError(t, s.save(hardState(1, 1, 0), []*pbEntry{first, change}))
	require.NoError(t, s.save(hardState(1, 1, 1), []*pbEntry{newEntry(3, 1, "b")}))
	require.EqualValues(t, 1, s.state.Commit)
	require.NoError(t, s.save(hardState(1, 1, 2), []*pbEntry{newEntry(4, 1, "c")}))
	require.EqualValues(t, 2, s.state.Commit, "the commit must be persisted before the next entry is acknowledged")
	require.NoError(t, s.save(hardState(1, 1, 4), nil))
	require.EqualValues(t, 2, s.state.Commit)
}

// numberedMembers returns members with the IDs 1 to n.
func numberedMembers(n byte) (members []Member) {
	for i := range n {
		members = append(members, Member{ID: partition.BrokerID(i + 1), Directory: testDirectoryID(i + 1), Addr: "a"})
	}
	return members
}

func TestMembershipAdmitsAtMostMaxVoters(t *testing.T) {
	all := numberedMembers(maxVoters + 1)
	full, err := membership{voters: all[2:]}.apply(confChange{confChangeAddLearner, all[1]})
	require.NoError(t, err)
	_, err = full.apply(confChange{confChangeAddLearner, all[0]})
	require.ErrorContains(t, err, "voters and learners already")
}

func TestMemberAddressMayHaveTheMaximumLength(t *testing.T) {
	m := Member{ID: 1, Directory: testDirectoryID(1), Addr: strings.Repeat("a", maxAddrLen)}
	require.NoError(t, m.validate())
	m.Addr += "a"
	require.Error(t, m.validate())
}

func TestVotersAreSortedByIDAndThenByDirectory(t *testing.T) {
	members := []Member{{2, partition.UUID{2}, "c"}, {1, partition.UUID{3}, "a"}, {2, partition.UUID{1}, "b"}}
	require.Equal(t, []Voter{{ID: 1, Addr: "a"}, {ID: 2, Addr: "b"}, {ID: 2, Addr: "c"}}, votersSortedByID(members))
}
