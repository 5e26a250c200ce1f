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
	t              testing.TB
	rng            *rand.Rand
	now            time.Duration
	events         []event
	hosts          []*simHost
	trace          uint64 // hash of all sends, applies and restores so far
	dropOneIn      int    // one in this many messages is lost; 0 disables loss
	delayWorkOneIn int    // Work is delayed after one in this many inputs; 0 disables delays
	isolated       map[partition.BrokerID]bool
	linkDown       func(from, to partition.BrokerID) bool
	afterEvent     func() // called after every event
}

type event struct {
	at time.Duration
	do func()
}

// A simHost is one simulated broker: its disk and the engine currently running on it.
type simHost struct {
	sim            *engineSim
	cfg            Config
	disk           *logtest.Disk
	engine         *Engine // nil while the broker is down
	wakeGeneration int     // generation of the latest Wake timer; older timers are ignored
	applied        []string
	restoreCount   int // snapshots restored since the last start
	results        map[Token]error
	resultIndexes  map[Token]log.Offset
	pendingData    map[Token]string // data of the unresolved proposals
	checkedEntries int              // number of applied entries that checkInvariants has verified
}

func newEngineSim(t testing.TB, seed uint64, n int) *engineSim {
	r := &engineSim{t: t, afterEvent: func() {}, linkDown: func(_, _ partition.BrokerID) bool { return false }, rng: rand.New(rand.NewPCG(seed, 7)), isolated: make(map[partition.BrokerID]bool)}
	for _, v := range testVoters(n) {
		h := &simHost{sim: r, disk: logtest.NewDisk(log.NewMemFS())}
		h.cfg = Config{Self: v.ID, Directory: testDirectoryID(byte(v.ID)), Dir: "quorum", FS: h.disk, Voters: testVoters(n)}
		r.hosts = append(r.hosts, h)
	}
	return r
}

// addObserver adds a host that is not a voter and is configured with the first n hosts as voters.
// It does not start the host.
func (r *engineSim) addObserver(n int) *simHost {
	id := partition.BrokerID(len(r.hosts) + 1)
	h := &simHost{sim: r, disk: logtest.NewDisk(log.NewMemFS())}
	h.cfg = Config{Self: id, Addr: fmt.Sprint("addr-", id), Directory: testDirectoryID(byte(id)), Dir: "quorum", FS: h.disk, Voters: testVoters(n)}
	r.hosts = append(r.hosts, h)
	return h
}

// setSnapshotLimits sets SnapshotBytes and KeepEntries for all hosts, from their next start.
func (r *engineSim) setSnapshotLimits(bytes int64, keep int) {
	for _, h := range r.hosts {
		h.cfg.SnapshotBytes, h.cfg.KeepEntries = bytes, keep
	}
}

func (r *engineSim) startAll() {
	for _, h := range r.hosts {
		h.start()
	}
}

// awaitConvergence waits until all running hosts have applied the same entries, and returns them.
func (r *engineSim) awaitConvergence(limit time.Duration) []string {
	r.t.Helper()
	var all []string
	r.runUntil(limit, func() bool {
		all = nil
		for _, h := range r.hosts {
			if h.engine == nil {
				continue
			}
			if all == nil {
				all = h.applied
			}
			if !slices.Equal(all, h.applied) {
				return false
			}
		}
		return true
	})
	return all
}

func (r *engineSim) addToTrace(format string, args ...any) {
	h := fnv.New64a()
	fmt.Fprintf(h, "%d %d ", r.trace, r.now)
	fmt.Fprintf(h, format, args...)
	r.trace = h.Sum64()
}

// schedule runs do after the delay d. Events with the same time keep their order.
func (r *engineSim) schedule(d time.Duration, do func()) {
	at := r.now + d
	i := len(r.events)
	for i > 0 && r.events[i-1].at > at {
		i--
	}
	r.events = append(r.events[:i], append([]event{{at, do}}, r.events[i:]...)...)
}

// runUntil runs events until done returns true, and fails the test if that takes longer than limit.
func (r *engineSim) runUntil(limit time.Duration, done func() bool) {
	r.t.Helper()
	for end := r.now + limit; !done(); {
		require.NotEmpty(r.t, r.events)
		e := r.events[0]
		r.events = r.events[1:]
		if e.at > end {
			for _, h := range r.hosts {
				if h.engine != nil {
					r.t.Logf("%+v", h.engine.Status())
				}
			}
			require.FailNow(r.t, "timed out")
		}
		r.now = e.at
		e.do()
		r.afterEvent()
	}
}

func (r *engineSim) advance(d time.Duration) {
	end := r.now + d
	r.schedule(d, func() {})
	r.runUntil(d, func() bool { return r.now >= end })
}

func (h *simHost) start() {
	h.applied, h.restoreCount, h.checkedEntries = nil, 0, 0
	h.results, h.resultIndexes, h.pendingData = make(map[Token]error), make(map[Token]log.Offset), make(map[Token]string)
	engine, err := OpenEngine(h.cfg, h)
	require.NoError(h.sim.t, err)
	h.engine = engine
	h.do(func() { engine.Begin() })
	h.scheduleTick(engine)
}

// crash simulates a process crash or, if powerLoss is set, a power failure.
func (h *simHost) crash(powerLoss bool) {
	h.engine = nil
	h.disk.Fail(errDisk)
	if powerLoss {
		require.NoError(h.sim.t, h.disk.PowerFail(nil))
	}
	h.disk.Revive()
}

func (h *simHost) scheduleTick(engine *Engine) {
	h.sim.schedule(100*time.Millisecond, func() {
		if h.engine != engine {
			return
		}
		if engine.NeedsTicks() {
			h.deliver(false, engine.Tick)
		}
		h.scheduleTick(engine)
	})
}

// do calls input, and runs all of the engine's pending work before and after it.
func (h *simHost) do(input func()) {
	h.drainWork()
	input()
	h.drainWork()
}

// deliver is like do, for ticks and network input. As in a real broker, the work may be delayed, so
// that raft batches that arrive next are processed together with this input.
func (h *simHost) deliver(isRaftBatch bool, input func()) {
	if !isRaftBatch {
		h.drainWork()
	}
	input()
	if r, engine := h.sim, h.engine; r.delayWorkOneIn > 0 && r.rng.IntN(r.delayWorkOneIn) == 0 {
		r.schedule(time.Duration(r.rng.IntN(4))*time.Millisecond, func() {
			if h.engine == engine {
				h.drainWork()
			}
		})
		return
	}
	h.drainWork()
}

func (h *simHost) drainWork() {
	for {
		worked, err := h.engine.Work()
		require.NoError(h.sim.t, err)
		if !worked {
			return
		}
	}
}

func (h *simHost) Send(m Message) bool {
	r, from := h.sim, h.engine
	lost := r.dropOneIn > 0 && r.rng.IntN(r.dropOneIn) == 0 || r.isolated[h.cfg.Self] || r.isolated[m.To] || r.linkDown(h.cfg.Self, m.To)
	r.addToTrace("send %d %d %x", h.cfg.Self, m.To, m.Bytes())
	r.schedule(time.Duration(1+r.rng.IntN(5))*time.Millisecond, func() {
		var response []byte
		err := errors.New("lost")
		if to := r.hosts[m.To-1]; to.engine != nil && !lost {
			to.deliver(m.kind == kindRaftBatch, func() { response, err = to.engine.Step(m.Bytes()) })
		}
		r.schedule(time.Millisecond, func() {
			if h.engine == from {
				h.deliver(false, func() { from.Answered(m, response, err) })
			}
		})
	})
	return true
}

func (h *simHost) Apply(index log.Offset, data []byte) {
	h.sim.addToTrace("apply %d %d %s", h.cfg.Self, index, data)
	require.EqualValues(h.sim.t, len(h.applied)+1, index)
	h.applied = append(h.applied, string(data))
}

func (h *simHost) Snapshot() ([]byte, error) { return []byte(strings.Join(h.applied, "\n")), nil }

func (h *simHost) Restore(index log.Offset, state []byte) error {
	h.sim.addToTrace("restore %d %d", h.cfg.Self, index)
	h.applied = strings.Split(string(state), "\n")
	require.EqualValues(h.sim.t, len(h.applied), index)
	h.restoreCount++
	return nil
}

func (h *simHost) Decided(token Token, index log.Offset, err error) {
	h.results[token], h.resultIndexes[token] = err, index
}

func (h *simHost) Wake(after time.Duration) {
	h.wakeGeneration++
	generation, engine := h.wakeGeneration, h.engine
	if after < 0 {
		return
	}
	h.sim.schedule(after, func() {
		if h.wakeGeneration == generation && h.engine == engine {
			h.do(engine.Wake)
		}
	})
}

func (r *engineSim) leader() *simHost {
	for _, h := range r.hosts {
		if h.engine != nil && h.engine.Status().Leading && !r.isolated[h.cfg.Self] {
			return h
		}
	}
	return nil
}

func (r *engineSim) awaitLeader(limit time.Duration) *simHost {
	r.t.Helper()
	r.runUntil(limit, func() bool { return r.leader() != nil })
	return r.leader()
}

// commit proposes text on the current leader, and retries until it is committed.
func (r *engineSim) commit(text string) {
	r.t.Helper()
	for range 200 { // a leader rejects proposals for over a second during a leadership transfer
		h := r.awaitLeader(time.Minute)
		var token Token
		var err error
		h.do(func() { token, err = h.engine.Propose(log.NoEpoch, []byte(text)) })
		if err != nil { // the leader is transferring leadership or has been deposed
			r.advance(10 * time.Millisecond)
			continue
		}
		r.runUntil(time.Minute, func() bool { _, ok := h.results[token]; return ok })
		if h.results[token] == nil {
			return
		}
	}
	require.FailNow(r.t, "not committed", text)
}

// awaitSuccess waits for the result of token and requires it to be nil.
func (h *simHost) awaitSuccess(token Token) {
	h.sim.t.Helper()
	h.sim.runUntil(time.Minute, func() bool { _, ok := h.results[token]; return ok })
	require.NoError(h.sim.t, h.results[token])
}

func (h *simHost) changeVoters(c Change) {
	h.sim.t.Helper()
	var token Token
	h.do(func() {
		var err error
		token, err = h.engine.ChangeVoters(c)
		require.NoError(h.sim.t, err)
	})
	h.awaitSuccess(token)
}

func (h *simHost) member() Member { return h.engine.self }

func (h *simHost) voterIDs() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, v := range h.engine.Status().Voters {
		ids = append(ids, v.ID)
	}
	return ids
}

func (h *simHost) propose(text string) Token {
	var token Token
	h.do(func() {
		var err error
		token, err = h.engine.Propose(log.NoEpoch, []byte(text))
		require.NoError(h.sim.t, err)
	})
	return token
}
