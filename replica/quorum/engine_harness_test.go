package quorum

import (
	"errors"
	"fmt"
	"hash/fnv"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// An engineSim drives several engines from one goroutine in virtual time. Events with the same time
// run in the order in which they were scheduled.
type engineSim struct {
	t                        testing.TB
	rng                      *rand.Rand
	now                      time.Duration
	events                   []scheduledEvent
	brokers                  []*simBroker
	traceHash                uint64 // hash of all sends, applies and restores so far
	dropOneMessageIn         int    // one in this many messages is lost; 0 disables loss
	delayWorkAfterOneInputIn int    // Work is delayed after one in this many inputs; 0 disables delays
	isolatedBrokers          map[partition.BrokerID]bool
	linkDown                 func(from, to partition.BrokerID) bool
	afterEvent               func() // called after every event
}

type scheduledEvent struct {
	at  time.Duration
	run func()
}

// A simBroker is one simulated broker: its disk and the engine currently running on it.
type simBroker struct {
	sim                  *engineSim
	cfg                  Config
	disk                 *logtest.Disk
	engine               *Engine // nil while the broker is down
	tracksDeletions      bool    // the engine takes early snapshots
	ownRestores          int
	wakeTimerGeneration  int // generation of the latest Wake timer; older timers are ignored
	appliedEntries       []string
	snapshotRestoreCount int // snapshots restored since the last start
	requestResults       map[Token]error
	resultIndexes        map[Token]log.Offset
	pendingProposalData  map[Token]string // data of the unresolved proposals
	verifiedEntryCount   int              // number of applied entries that checkInvariants has verified
}

func newEngineSim(t testing.TB, seed uint64, n int) *engineSim {
	r := &engineSim{t: t, afterEvent: func() {}, linkDown: func(_, _ partition.BrokerID) bool { return false }, rng: rand.New(rand.NewPCG(seed, 7)), isolatedBrokers: make(map[partition.BrokerID]bool)}
	for _, v := range testVoters(n) {
		h := &simBroker{sim: r, disk: logtest.NewDisk(log.NewMemFS())}
		h.cfg = Config{Self: v.ID, Directory: testDirectoryID(byte(v.ID)), Dir: "quorum", FS: h.disk, Voters: testVoters(n)}
		r.brokers = append(r.brokers, h)
	}
	return r
}

// addObserver adds a host that is not a voter and is configured with the first n hosts as voters.
// It does not start the host.
func (r *engineSim) addObserver(n int) *simBroker {
	id := partition.BrokerID(len(r.brokers) + 1)
	h := &simBroker{sim: r, disk: logtest.NewDisk(log.NewMemFS())}
	h.cfg = Config{Self: id, Addr: fmt.Sprint("addr-", id), Directory: testDirectoryID(byte(id)), Dir: "quorum", FS: h.disk, Voters: testVoters(n)}
	r.brokers = append(r.brokers, h)
	return h
}

// setSnapshotLimits sets SnapshotBytes and KeepEntries for all hosts, from their next start.
func (r *engineSim) setSnapshotLimits(bytes int64, keep int) {
	for _, h := range r.brokers {
		h.cfg.SnapshotBytes, h.cfg.KeepEntries = bytes, keep
	}
}

func (r *engineSim) startAll() {
	for _, h := range r.brokers {
		h.start()
	}
}

// awaitConvergence waits until all running hosts have applied the same entries, and returns them.
func (r *engineSim) awaitConvergence(limit time.Duration) []string {
	r.t.Helper()
	var all []string
	r.runUntil(limit, func() bool {
		all = nil
		for _, h := range r.brokers {
			if h.engine == nil {
				continue
			}
			if all == nil {
				all = h.appliedEntries
			}
			if !slices.Equal(all, h.appliedEntries) {
				return false
			}
		}
		return true
	})
	return all
}

func (r *engineSim) addToTrace(format string, args ...any) {
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %d ", r.traceHash, r.now)
	fmt.Fprintf(h, format, args...)
	r.traceHash = h.Sum64()
}

// schedule runs do after the delay d. Events with the same time keep their order.
func (r *engineSim) schedule(d time.Duration, do func()) {
	at := r.now + d
	i := len(r.events)
	for i > 0 && r.events[i-1].at > at {
		i--
	}
	r.events = append(r.events[:i], append([]scheduledEvent{{at, do}}, r.events[i:]...)...)
}

// runUntil runs events until done returns true, and fails the test if that takes longer than limit.
func (r *engineSim) runUntil(limit time.Duration, done func() bool) {
	r.t.Helper()
	for end := r.now + limit; !done(); {
		require.NotEmpty(r.t, r.events)
		e := r.events[0]
		r.events = r.events[1:]
		if e.at > end {
			for _, h := range r.brokers {
				if h.engine != nil {
					r.t.Logf("%+v", h.engine.Status())
				}
			}
			require.FailNow(r.t, "timed out")
		}
		r.now = e.at
		e.run()
		r.afterEvent()
	}
}

func (r *engineSim) advanceTime(d time.Duration) {
	end := r.now + d
	r.schedule(d, func() {})
	r.runUntil(d, func() bool { return r.now >= end })
}

func (h *simBroker) start() {
	h.appliedEntries, h.snapshotRestoreCount, h.verifiedEntryCount = nil, 0, 0
	h.requestResults, h.resultIndexes, h.pendingProposalData = make(map[Token]error), make(map[Token]log.Offset), make(map[Token]string)
	engine, err := OpenEngine(h.cfg, h)
	require.NoError(h.sim.t, err)
	h.engine = engine
	h.feedInputAndDrainWork(func() { engine.Begin() })
	h.scheduleTick(engine)
}

// crash simulates a process crash or, if powerLoss is set, a power failure.
func (h *simBroker) crash(powerLoss bool) {
	h.engine = nil
	h.disk.Fail(errDisk)
	if powerLoss {
		require.NoError(h.sim.t, h.disk.PowerFail(nil))
	}
	h.disk.Revive()
}

func (h *simBroker) scheduleTick(engine *Engine) {
	h.sim.schedule(100*time.Millisecond, func() {
		if h.engine != engine {
			return
		}
		if engine.NeedsTicks() {
			h.feedInputWithRandomWorkDelay(false, engine.Tick)
		}
		h.scheduleTick(engine)
	})
}

// feedInputAndDrainWork calls input, and runs all of the engine's pending work before and after it.
func (h *simBroker) feedInputAndDrainWork(input func()) {
	h.drainEngineWork()
	input()
	h.drainEngineWork()
}

// feedInputWithRandomWorkDelay is like feedInputAndDrainWork, for ticks and network input. As in a
// real broker, the work may be delayed, so that raft batches that arrive next are processed
// together with this input.
func (h *simBroker) feedInputWithRandomWorkDelay(isRaftBatch bool, input func()) {
	if !isRaftBatch {
		h.drainEngineWork()
	}
	input()
	if r, engine := h.sim, h.engine; r.delayWorkAfterOneInputIn > 0 && r.rng.IntN(r.delayWorkAfterOneInputIn) == 0 {
		r.schedule(time.Duration(r.rng.IntN(4))*time.Millisecond, func() {
			if h.engine == engine {
				h.drainEngineWork()
			}
		})
		return
	}
	h.drainEngineWork()
}

func (h *simBroker) drainEngineWork() {
	for {
		worked, err := h.engine.Work()
		require.NoError(h.sim.t, err)
		if !worked {
			return
		}
	}
}

func (h *simBroker) Send(m Message) bool {
	r, from := h.sim, h.engine
	lost := r.dropOneMessageIn > 0 && r.rng.IntN(r.dropOneMessageIn) == 0 || r.isolatedBrokers[h.cfg.Self] || r.isolatedBrokers[m.To] || r.linkDown(h.cfg.Self, m.To)
	r.addToTrace("send %d %d %x", h.cfg.Self, m.To, m.Bytes())
	r.schedule(time.Duration(1+r.rng.IntN(5))*time.Millisecond, func() {
		var response []byte
		err := errors.New("lost")
		if to := r.brokers[m.To-1]; to.engine != nil && !lost {
			to.feedInputWithRandomWorkDelay(m.kind == kindRaftBatch, func() { response, err = to.engine.Step(m.Bytes()) })
		}
		r.schedule(time.Millisecond, func() {
			if h.engine == from {
				h.feedInputWithRandomWorkDelay(false, func() { from.Answered(m, response, err) })
			}
		})
	})
	return true
}

func (h *simBroker) Apply(index log.Offset, data []byte) {
	h.sim.addToTrace("apply %d %d %s", h.cfg.Self, index, data)
	require.EqualValues(h.sim.t, len(h.appliedEntries)+1, index)
	h.appliedEntries = append(h.appliedEntries, string(data))
}

func (h *simBroker) Snapshot() ([]byte, error) {
	return []byte(strings.Join(h.appliedEntries, "\n")), nil
}

func (h *simBroker) Restore(index log.Offset, state []byte) error {
	h.sim.addToTrace("restore %d %d", h.cfg.Self, index)
	h.appliedEntries = strings.Split(string(state), "\n")
	require.EqualValues(h.sim.t, len(h.appliedEntries), index)
	h.snapshotRestoreCount++
	return nil
}

func (h *simBroker) Decided(token Token, index log.Offset, err error) {
	h.requestResults[token], h.resultIndexes[token] = err, index
}

func (h *simBroker) Wake(after time.Duration) {
	h.wakeTimerGeneration++
	generation, engine := h.wakeTimerGeneration, h.engine
	if after < 0 {
		return
	}
	h.sim.schedule(after, func() {
		if h.wakeTimerGeneration == generation && h.engine == engine {
			h.feedInputAndDrainWork(engine.Wake)
		}
	})
}

func (r *engineSim) leader() *simBroker {
	for _, h := range r.brokers {
		if h.engine != nil && h.engine.Status().Leading && !r.isolatedBrokers[h.cfg.Self] {
			return h
		}
	}
	return nil
}

func (r *engineSim) awaitLeader(limit time.Duration) *simBroker {
	r.t.Helper()
	r.runUntil(limit, func() bool { return r.leader() != nil })
	return r.leader()
}

// proposeUntilCommitted proposes text on the current leader, and retries until it is committed.
func (r *engineSim) proposeUntilCommitted(text string) {
	r.t.Helper()
	for range 200 { // a leader rejects proposals for over a second during a leadership transfer
		h := r.awaitLeader(time.Minute)
		var token Token
		var err error
		h.feedInputAndDrainWork(func() { token, err = h.engine.Propose(log.NoEpoch, []byte(text)) })
		if err != nil { // the leader is transferring leadership or has been deposed
			r.advanceTime(10 * time.Millisecond)
			continue
		}
		r.runUntil(time.Minute, func() bool { _, ok := h.requestResults[token]; return ok })
		if h.requestResults[token] == nil {
			return
		}
	}
	require.FailNow(r.t, "not committed", text)
}

// awaitSuccess waits for the result of token and requires it to be nil.
func (h *simBroker) awaitSuccess(token Token) {
	h.sim.t.Helper()
	h.sim.runUntil(time.Minute, func() bool { _, ok := h.requestResults[token]; return ok })
	require.NoError(h.sim.t, h.requestResults[token])
}

func (h *simBroker) changeVoters(c Change) {
	h.sim.t.Helper()
	var token Token
	h.feedInputAndDrainWork(func() {
		var err error
		token, err = h.engine.ChangeVoters(c)
		require.NoError(h.sim.t, err)
	})
	h.awaitSuccess(token)
}

func (h *simBroker) member() Member { return h.engine.self }

func (h *simBroker) voterIDs() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, v := range h.engine.Status().Voters {
		ids = append(ids, v.ID)
	}
	return ids
}

func (h *simBroker) propose(text string) Token {
	var token Token
	h.feedInputAndDrainWork(func() {
		var err error
		token, err = h.engine.Propose(log.NoEpoch, []byte(text))
		require.NoError(h.sim.t, err)
	})
	return token
}
