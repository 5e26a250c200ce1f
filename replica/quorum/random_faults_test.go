package quorum

import (
	"fmt"
	"math/rand"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A faultSim is an engineSim in which brokers crash, lose power, disks and messages, and the
// membership changes, while entries are proposed. After every event it checks that each term has
// one leader and that all brokers apply the same entries. At the end, the test checks that every
// acknowledged entry is present.
type faultSim struct {
	*engineSim
	leaderByTerm        map[log.Epoch]partition.BrokerID
	appliedDataByIndex  map[log.Offset]string // the entry applied at each index, by any broker
	acknowledgedEntries map[string]log.Offset
	lastDirectoryID     byte
}

func TestEnginesStayConsistentUnderRandomFaults(t *testing.T) {
	for seed := range uint64(sample.Of(30)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			first := runRandomFaults(t, seed)
			if seed < 2 {
				require.Equal(t, first, runRandomFaults(t, seed), "same seed, same trace")
			}
		})
	}
}

func runRandomFaults(t *testing.T, seed uint64) (trace uint64) {
	cryptotest.SetGlobalRandom(t, seed)
	r := &faultSim{
		engineSim: newEngineSim(t, seed, 3), leaderByTerm: make(map[log.Epoch]partition.BrokerID),
		appliedDataByIndex: make(map[log.Offset]string), acknowledgedEntries: make(map[string]log.Offset), lastDirectoryID: 100,
	}
	r.delayWorkAfterOneInputIn = int(seed % 4)
	r.addObserver(3)
	r.addObserver(3)
	r.setSnapshotLimits(int64(200+r.rng.IntN(2000)), r.rng.IntN(20)+1)
	for _, h := range r.brokers {
		h.cfg.RepairFiles = true
		h.tracksDeletions = r.rng.IntN(2) == 0
	}
	r.afterEvent = r.checkInvariants
	r.startAll()
	r.awaitLeader(time.Minute)
	for n := range 60 {
		if r.rng.IntN(4) > 0 {
			r.dropOneMessageIn = 5 + r.rng.IntN(20)
		} else {
			r.dropOneMessageIn = 0
		}
		r.injectRandomFault()
		for i := range r.rng.IntN(6) {
			r.advanceTime(time.Duration(r.rng.IntN(300)) * time.Millisecond)
			if l := r.leader(); l != nil {
				text := fmt.Sprint("entry ", n, ".", i)
				h := l
				l.feedInputAndDrainWork(func() {
					if token, err := h.engine.Propose(log.NoEpoch, []byte(text)); err == nil {
						h.pendingProposalData[token] = text
					}
				})
			}
		}
	}
	r.clearFaultsAndAwaitConvergence()
	last := r.awaitConvergence(time.Minute)
	for text, index := range r.acknowledgedEntries {
		require.Equal(t, text, last[index-1], "acknowledged at index %d", index)
	}
	require.Greater(t, len(r.acknowledgedEntries), 30)
	require.Equal(t, r.appliedDataByIndex[log.Offset(len(last))], last[len(last)-1])
	return r.traceHash
}

// checkInvariants runs after every event.
func (r *faultSim) checkInvariants() {
	for _, h := range r.brokers {
		if h.engine == nil {
			continue
		}
		s := h.engine.Status()
		if s.Role == Leader {
			was, ok := r.leaderByTerm[s.Term]
			require.True(r.t, !ok || was == s.Self, "%d and %d lead term %d", was, s.Self, s.Term)
			r.leaderByTerm[s.Term] = s.Self
		}
		for ; h.verifiedEntryCount < len(h.appliedEntries); h.verifiedEntryCount++ {
			index, text := log.Offset(h.verifiedEntryCount+1), h.appliedEntries[h.verifiedEntryCount]
			was, ok := r.appliedDataByIndex[index]
			require.True(r.t, !ok || was == text, "broker %d applied %q at %d, but another applied %q", s.Self, text, index, was)
			r.appliedDataByIndex[index] = text
		}
		for token, text := range h.pendingProposalData {
			err, decided := h.requestResults[token]
			if decided && err == nil {
				r.acknowledgedEntries[text] = h.resultIndexes[token]
			}
			if decided {
				delete(h.pendingProposalData, token)
			}
		}
	}
}

// clearFaultsAndAwaitConvergence ends message loss and partitions, restarts stopped brokers, and
// waits until all brokers have converged.
func (r *faultSim) clearFaultsAndAwaitConvergence() {
	r.dropOneMessageIn = 0
	clear(r.isolatedBrokers)
	for _, h := range r.brokers {
		if h.engine == nil {
			h.start()
		}
	}
	r.proposeUntilCommitted("calm")
	r.awaitConvergence(2 * time.Minute)
}

func (r *faultSim) injectRandomFault() {
	h := r.brokers[r.rng.IntN(len(r.brokers))]
	switch r.rng.IntN(12) {
	case 0, 1:
		if r.rng.IntN(3) == 0 {
			require.NoError(r.t, h.engine.Close())
		}
		h.crashWithTornWrites(r.rng.IntN(2) == 0)
		r.advanceTime(time.Duration(r.rng.IntN(4000)) * time.Millisecond)
		h.start()
	case 2:
		r.isolatedBrokers[h.cfg.Self] = true
		r.advanceTime(time.Duration(r.rng.IntN(5000)) * time.Millisecond)
		delete(r.isolatedBrokers, h.cfg.Self)
	case 3: // all brokers lose power at once
		for _, h := range r.brokers {
			h.crashWithTornWrites(true)
		}
		r.startAll()
	case 4:
		if l := r.leader(); l != nil {
			l.feedInputAndDrainWork(func() { _ = l.engine.Transfer(partition.NoBroker) })
		}
	case 5:
		r.loseDisk(h)
	case 6, 7:
		r.addOrRemoveVoter(h)
	case 8:
		r.rollBackQuorumDirectory(h)
	case 9:
		for _, name := range []string{"*.snap.tmp", "*.snap.new.tmp"} {
			r.schedule(time.Duration(r.rng.IntN(8000))*time.Millisecond, failWritesWithENOSPC(h.disk, name))
		}
	case 10, 11:
		r.damageAndScrub(h)
	}
}

// crashWithTornWrites is like crash, but a random part of the unsynced data survives a power
// failure.
func (h *simBroker) crashWithTornWrites(powerLoss bool) {
	h.engine = nil
	h.disk.Fail(errDisk)
	if powerLoss {
		require.NoError(h.sim.t, h.disk.PowerFail(rand.New(rand.NewSource(h.sim.rng.Int64()))))
	}
	h.disk.Revive()
}

// loseDisk replaces a broker's disk with an empty one. If the broker was a voter, it is added again
// before the next fault.
func (r *faultSim) loseDisk(h *simBroker) {
	r.clearFaultsAndAwaitConvergence()
	voters := r.awaitLeader(time.Minute).engine.membership.voters
	wasVoter := memberIndex(voters, h.member()) >= 0
	if wasVoter && len(voters) < 3 {
		return // the quorum would permanently lose its majority
	}
	h.crash(false)
	r.restartWithNewDisk(h, wasVoter)
}

func (r *faultSim) restartWithNewDisk(h *simBroker, wasVoter bool) {
	r.lastDirectoryID++
	h.disk = logtest.NewDisk(log.NewMemFS())
	h.cfg.FS, h.cfg.Directory = h.disk, testDirectoryID(r.lastDirectoryID)
	h.start()
	r.clearFaultsAndAwaitConvergence()
	if wasVoter {
		r.changeVotersAndWait(Change{Add: h.member()})
	}
}

// rollBackQuorumDirectory deletes a broker's quorum directory, or replaces it with a copy from an
// earlier incarnation. The broker must refuse to start if its hard state or log has changed since.
func (r *faultSim) rollBackQuorumDirectory(h *simBroker) {
	r.clearFaultsAndAwaitConvergence()
	voters := r.awaitLeader(time.Minute).engine.membership.voters
	wasVoter := memberIndex(voters, h.member()) >= 0
	if wasVoter && len(voters) < 3 {
		return
	}
	h.crashWithTornWrites(true)
	old, err := h.disk.Clone(".", log.NewMemFS())
	require.NoError(r.t, err)
	h.start()
	if r.rng.IntN(3) > 0 {
		r.advanceTime(time.Duration(r.rng.IntN(2000)) * time.Millisecond)
	}
	h.crashWithTornWrites(false)
	before := h.describeDurableState()
	require.NoError(r.t, logtest.RemoveTree(h.disk, "quorum"))
	if r.rng.IntN(3) > 0 {
		copyTree(r.t, h.disk, old, "quorum")
	}
	engine, err := OpenEngine(h.cfg, h)
	if err != nil {
		require.ErrorIs(r.t, err, ErrCorrupt)
		require.NotEmpty(r.t, before, "a non-member must not be rejected")
		r.restartWithNewDisk(h, wasVoter)
		return
	}
	require.NoError(r.t, engine.Close())
	require.Equal(r.t, before, h.describeDurableState(), "the voter started with rolled-back state")
	h.start()
}

// describeDurableState returns the term, vote and last entry of a stopped broker, or "" if it is
// not a member.
func (h *simBroker) describeDurableState() string {
	engine, err := OpenEngine(h.cfg, h)
	require.NoError(h.sim.t, err)
	defer engine.Close()
	s := engine.storage
	if !s.state.isMember() {
		return ""
	}
	term, err := s.Term(s.lastIndex())
	require.NoError(h.sim.t, err)
	return fmt.Sprintf("term %d, vote %d, entry %d of term %d", s.state.Term, s.state.Vote, s.lastIndex(), term)
}

// addOrRemoveVoter adds the broker if it is not a voter. Otherwise it removes the broker, provided
// that two voters remain.
func (r *faultSim) addOrRemoveVoter(h *simBroker) {
	r.clearFaultsAndAwaitConvergence()
	l := r.awaitLeader(time.Minute)
	if memberIndex(l.engine.membership.voters, h.member()) < 0 {
		r.changeVotersAndWait(Change{Add: h.member()})
	} else if len(l.engine.membership.voters) > 2 {
		r.changeVotersAndWait(Change{Remove: h.cfg.Self})
	}
}

// changeVotersAndWait proposes c, and waits until any resulting promotion and removal are done.
func (r *faultSim) changeVotersAndWait(c Change) {
	r.t.Helper()
	r.runUntil(time.Minute, func() bool { l := r.leader(); return l != nil && !l.engine.confChangePending })
	l := r.leader()
	var token Token
	l.feedInputAndDrainWork(func() {
		var err error
		token, err = l.engine.ChangeVoters(c)
		require.NoError(r.t, err, "%+v %+v", c, l.engine.Status())
	})
	r.runUntil(time.Minute, func() bool { _, ok := l.requestResults[token]; return ok })
	r.runUntil(2*time.Minute, func() bool {
		l := r.leader()
		if l == nil || len(l.engine.membership.learners) > 0 {
			return false
		}
		_, twice := l.engine.membership.findReplacedVoter()
		return !twice
	})
}
