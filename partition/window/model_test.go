package window

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

var (
	firstSeed = flag.Uint64("window.first", 1, "the first seed of the model")
	seeds     = flag.Int("window.seeds", 3000, "how many seeds the model runs")
)

// A model simulates one producer that writes to one partition, whose leaders have real logs.
// Messages are lost or delayed, leaders change, and deadlines expire.
type model struct {
	t                  *testing.T
	rng                *rand.Rand
	now                int // simulated time in milliseconds
	stallEvery         int // average number of messages between two link stalls
	stalledUntil       int // time at which the current stall ends
	maxDeliveryTimeout int // upper bound of a batch's random delivery timeout
	events             map[int][]func()

	files         *log.MemFS
	epoch         log.Epoch
	leader        *log.Log
	highWatermark log.Offset // every future leader has the records below it
	outOfOrder    []func() bool

	window  Window
	flights []*modelBatch
	all     []*modelBatch
}

// A modelBatch is the producer's state for one batch.
type modelBatch struct {
	Flight
	serial         int
	deadline       int
	attemptPending bool
	verdict        Verdict
	first          log.Offset
	completed      bool
}

func (m *model) after(ms int, do func()) {
	at := m.now + max(ms, 1)
	m.events[at] = append(m.events[at], do)
}

// messageDelay returns a random latency for a message, which takes one of two links. One link
// stalls occasionally, and then delivers a burst of messages that their sender has long abandoned.
func (m *model) messageDelay() int {
	if m.now >= m.stalledUntil && m.rng.IntN(m.stallEvery) == 0 {
		m.stalledUntil = m.now + m.rng.IntN(800)
	}
	if m.rng.IntN(2) == 0 {
		return max(m.stalledUntil-m.now, 0) + m.rng.IntN(4)
	}
	return m.rng.IntN(4)
}

func (m *model) dropMessage() bool { return m.rng.IntN(20) == 0 }

func (m *model) openNextEpochLog() *log.Log {
	m.epoch++
	l, _, err := log.Open(m.files, fmt.Sprint("epoch-", m.epoch), log.Config{})
	require.NoError(m.t, err)
	return l
}

// failOver switches to a new leader that has all committed records and a random prefix of the rest.
func (m *model) failOver() {
	old, next := m.leader, m.openNextEpochLog()
	for at := log.Offset(0); at < old.End(); {
		data, err := old.Read(at, old.End(), 1)
		require.NoError(m.t, err)
		b, _, err := log.SplitBatch(data)
		require.NoError(m.t, err)
		if at >= m.highWatermark && m.rng.IntN(3) == 0 {
			break
		}
		_, err = next.Replicate(slices.Clone(b))
		require.NoError(m.t, err)
		at = b.Next()
	}
	require.NoError(m.t, next.BeginEpoch(m.epoch))
	m.leader, m.outOfOrder = next, nil
}

// sendNewBatch adds a batch to the window and makes its first attempt.
func (m *model) sendNewBatch() {
	s := &modelBatch{serial: len(m.all), deadline: m.now + m.rng.IntN(m.maxDeliveryTimeout)}
	m.all = append(m.all, s)
	m.window.Add(time.UnixMilli(int64(m.now)), &s.Flight, 1+s.serial%3)
	m.flights = append(m.flights, s)
	m.attempt(s)
}

func (m *model) attempt(s *modelBatch) {
	var b log.Builder
	for range 1 + s.serial%3 {
		b.Append(0, nil, strconv.AppendInt(nil, int64(s.serial), 10), nil)
	}
	id := m.window.Begin(&s.Flight)
	b.Identify(id.ID, id.Epoch, id.First)
	batch := b.Build()

	s.attemptPending = true
	finished := false
	end := func(v func() Verdict) {
		if !finished {
			finished, s.attemptPending, s.verdict = true, false, v()
			m.completeBatches()
		}
	}
	m.after(200, func() { end(func() Verdict { return m.window.Lost(&s.Flight) }) })
	if m.dropMessage() {
		return
	}
	m.after(m.messageDelay(), func() {
		m.serve(batch, func(first log.Offset, code partition.Code) {
			if !m.dropMessage() {
				m.after(m.messageDelay(), func() {
					end(func() Verdict { s.first = first; return m.window.Answered(&s.Flight, code) })
				})
			}
		})
	})
}

// serve handles a batch as a leader would.
func (m *model) serve(b log.Batch, respond func(log.Offset, partition.Code)) {
	if m.rng.IntN(20) == 0 {
		respond(0, partition.NotLeader)
		return
	}
	l := m.leader
	first, known, err := l.CheckProducer(b)
	switch {
	case errors.Is(err, log.ErrStaleProducer):
		respond(0, partition.StaleProducer)
		return
	case err != nil:
		until := m.now + 100
		m.outOfOrder = append(m.outOfOrder, func() bool {
			_, _, err := l.CheckProducer(b)
			switch {
			case err == nil:
				m.serve(b, respond)
			case m.now >= until:
				respond(0, partition.OutOfSequence)
			default:
				return true
			}
			return false
		})
		return
	case !known:
		first, err = l.Append(m.epoch, b)
		require.NoError(m.t, err)
	}
	m.commit(l, first, first+log.Offset(b.Count()), respond)
}

// commit responds once the followers have replicated the batch.
func (m *model) commit(l *log.Log, first, end log.Offset, respond func(log.Offset, partition.Code)) {
	m.after(m.rng.IntN(8), func() {
		switch {
		case m.leader != l:
			respond(0, partition.Resigned)
		case m.rng.IntN(4) == 0:
			m.commit(l, first, end, respond)
		default:
			m.highWatermark = max(m.highWatermark, end)
			respond(first, partition.OK)
		}
	})
}

// completeBatches removes finished batches in order, and schedules a retry if the oldest needs one.
func (m *model) completeBatches() {
	for len(m.flights) > 0 && !m.flights[0].attemptPending {
		s := m.flights[0]
		if s.verdict == Retry && m.now < s.deadline {
			s.attemptPending = true
			m.after(m.rng.IntN(20), func() { m.attempt(s) })
			return
		}
		s.completed = true
		m.flights = m.flights[1:]
		m.window.RemoveOldest(s.verdict == Written)
	}
}

func (m *model) run() {
	m.leader = m.openNextEpochLog()
	require.NoError(m.t, m.leader.BeginEpoch(m.epoch))
	for last := 0; m.now < 5000 || len(m.events) > 0 || len(m.outOfOrder) > 0; m.now++ {
		if m.now < 5000 {
			for m.window.CanSend() && m.rng.IntN(3) == 0 {
				m.sendNewBatch()
			}
			if m.now-last > 20 && m.rng.IntN(300) == 0 {
				last = m.now
				m.failOver()
			}
		}
		due := m.events[m.now]
		delete(m.events, m.now)
		for _, do := range due {
			do()
		}
		waiting := m.outOfOrder
		m.outOfOrder = nil
		for _, again := range waiting {
			if again() {
				m.outOfOrder = append(m.outOfOrder, again)
			}
		}
	}
}

// check verifies that the log agrees with the results that the producer reported.
func (m *model) check() {
	at, last := make(map[int]log.Offset), -1
	for from := log.Offset(0); from < m.leader.End(); {
		data, err := m.leader.Read(from, m.leader.End(), 1)
		require.NoError(m.t, err)
		b, _, err := log.SplitBatch(data)
		require.NoError(m.t, err)
		for r, err := range b.Records() {
			require.NoError(m.t, err)
			serial, err := strconv.Atoi(string(r.Value))
			require.NoError(m.t, err)
			require.Greater(m.t, serial, last, "batch %d follows %d: reordered or duplicated", serial, last)
			at[serial], last = b.First(), serial
			break
		}
		from = b.Next()
	}
	for _, s := range m.all {
		first, there := at[s.serial]
		require.True(m.t, s.completed, "batch %d", s.serial)
		switch {
		case s.verdict == Written:
			require.True(m.t, there, "batch %d was acknowledged", s.serial)
			require.Equal(m.t, s.first, first, "batch %d", s.serial)
		case !s.InDoubt():
			require.False(m.t, there, "batch %d was rejected but is in the log", s.serial)
		}
	}
}

func runSeed(t *testing.T, seed uint64) []*modelBatch {
	defer func() {
		if t.Failed() {
			t.Logf("with -window.seeds=1 -window.first=%d", seed)
		}
	}()
	rng := rand.New(rand.NewPCG(seed, 0))
	m := &model{t: t, rng: rng, stallEvery: 10 + rng.IntN(200), maxDeliveryTimeout: 100 + rng.IntN(2000), events: make(map[int][]func()), files: log.NewMemFS()}
	m.window = New(func() int64 { return 1 + rng.Int64N(1<<62) })
	m.run()
	m.check()
	return m.all
}

func TestModel(t *testing.T) {
	written, unknown := 0, 0
	for seed := *firstSeed; seed < *firstSeed+uint64(sample.Of(*seeds)); seed++ {
		for _, s := range runSeed(t, seed) {
			if s.verdict == Written {
				written++
			} else if s.InDoubt() {
				unknown++
			}
		}
	}
	t.Logf("%d batches written, %d in doubt", written, unknown)
	require.Positive(t, unknown)
}
