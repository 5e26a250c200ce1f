package window

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// A producerModel simulates one producer that writes to one partition, whose leaders have real
// logs. Messages are lost or delayed, leaders change, and deadlines expire.
type producerModel struct {
	t                    *testing.T
	rng                  *rand.Rand
	nowMs                int // simulated time in milliseconds
	messagesPerLinkStall int // average number of messages between two link stalls
	linkStalledUntilMs   int // time at which the current stall ends
	maxDeliveryTimeout   int // upper bound of a batch's random delivery timeout
	eventsByTime         map[int][]func()

	files                *log.MemFS
	epoch                log.Epoch
	leaderLog            *log.Log
	highWatermark        log.Offset // every future leader has the records below it
	outOfSequenceRetries []func() bool

	window          Window
	inFlightBatches []*modelBatch
	allBatches      []*modelBatch
}

// A modelBatch is the producer's state for one batch.
type modelBatch struct {
	Flight
	serialNumber      int
	deadline          int
	attemptPending    bool
	lastAttemptResult Verdict
	baseOffset        log.Offset
	completed         bool
}

func (m *producerModel) scheduleAfter(ms int, do func()) {
	at := m.nowMs + max(ms, 1)
	m.eventsByTime[at] = append(m.eventsByTime[at], do)
}

// messageDelay returns a random latency for a message, which takes one of two links. One link
// stalls occasionally, and then delivers a burst of messages that their sender has long abandoned.
func (m *producerModel) messageDelay() int {
	if m.nowMs >= m.linkStalledUntilMs && m.rng.IntN(m.messagesPerLinkStall) == 0 {
		m.linkStalledUntilMs = m.nowMs + m.rng.IntN(800)
	}
	if m.rng.IntN(2) == 0 {
		return max(m.linkStalledUntilMs-m.nowMs, 0) + m.rng.IntN(4)
	}
	return m.rng.IntN(4)
}

func (m *producerModel) shouldDropMessage() bool { return m.rng.IntN(20) == 0 }

func (m *producerModel) openNextEpochLog() *log.Log {
	m.epoch++
	l, _, err := log.Open(m.files, fmt.Sprint("epoch-", m.epoch), log.Config{})
	require.NoError(m.t, err)
	return l
}

// failOver switches to a new leader that has all committed records and a random prefix of the rest.
func (m *producerModel) failOver() {
	old, next := m.leaderLog, m.openNextEpochLog()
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
	m.leaderLog, m.outOfSequenceRetries = next, nil
}

// sendNewBatch adds a batch to the window and makes its first attempt.
func (m *producerModel) sendNewBatch() {
	s := &modelBatch{serialNumber: len(m.allBatches), deadline: m.nowMs + m.rng.IntN(m.maxDeliveryTimeout)}
	m.allBatches = append(m.allBatches, s)
	m.window.Add(time.UnixMilli(int64(m.nowMs)), &s.Flight, 1+s.serialNumber%3)
	m.inFlightBatches = append(m.inFlightBatches, s)
	m.sendAttempt(s)
}

func (m *producerModel) sendAttempt(s *modelBatch) {
	var b log.Builder
	for range 1 + s.serialNumber%3 {
		b.Append(0, nil, strconv.AppendInt(nil, int64(s.serialNumber), 10), nil)
	}
	id := m.window.Begin(&s.Flight)
	b.Identify(id.ID, id.Epoch, id.First)
	batch := b.Build()

	s.attemptPending = true
	finished := false
	end := func(v func() Verdict) {
		if !finished {
			finished, s.attemptPending, s.lastAttemptResult = true, false, v()
			m.completeBatches()
		}
	}
	m.scheduleAfter(200, func() { end(func() Verdict { return m.window.Lost(&s.Flight) }) })
	if m.shouldDropMessage() {
		return
	}
	m.scheduleAfter(m.messageDelay(), func() {
		m.handleProduceAsLeader(batch, func(first log.Offset, code partition.Code) {
			if !m.shouldDropMessage() {
				m.scheduleAfter(m.messageDelay(), func() {
					end(func() Verdict { s.baseOffset = first; return m.window.Answered(&s.Flight, code) })
				})
			}
		})
	})
}

// handleProduceAsLeader handles a batch as a leader would.
func (m *producerModel) handleProduceAsLeader(b log.Batch, respond func(log.Offset, partition.Code)) {
	if m.rng.IntN(20) == 0 {
		respond(0, partition.NotLeader)
		return
	}
	l := m.leaderLog
	first, known, err := l.CheckProducer(b)
	switch {
	case errors.Is(err, log.ErrStaleProducer):
		respond(0, partition.StaleProducer)
		return
	case err != nil:
		until := m.nowMs + 100
		m.outOfSequenceRetries = append(m.outOfSequenceRetries, func() bool {
			_, _, err := l.CheckProducer(b)
			switch {
			case err == nil:
				m.handleProduceAsLeader(b, respond)
			case m.nowMs >= until:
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
	m.respondOnceCommitted(l, first, first+log.Offset(b.Count()), respond)
}

// respondOnceCommitted responds once the followers have replicated the batch.
func (m *producerModel) respondOnceCommitted(l *log.Log, first, end log.Offset, respond func(log.Offset, partition.Code)) {
	m.scheduleAfter(m.rng.IntN(8), func() {
		switch {
		case m.leaderLog != l:
			respond(0, partition.Resigned)
		case m.rng.IntN(4) == 0:
			m.respondOnceCommitted(l, first, end, respond)
		default:
			m.highWatermark = max(m.highWatermark, end)
			respond(first, partition.OK)
		}
	})
}

// completeBatches removes finished batches in order, and schedules a retry if the oldest needs one.
func (m *producerModel) completeBatches() {
	for len(m.inFlightBatches) > 0 && !m.inFlightBatches[0].attemptPending {
		s := m.inFlightBatches[0]
		if s.lastAttemptResult == Retry && m.nowMs < s.deadline {
			s.attemptPending = true
			m.scheduleAfter(m.rng.IntN(20), func() { m.sendAttempt(s) })
			return
		}
		s.completed = true
		m.inFlightBatches = m.inFlightBatches[1:]
		m.window.RemoveOldest(s.lastAttemptResult == Written)
	}
}

func (m *producerModel) run() {
	m.leaderLog = m.openNextEpochLog()
	require.NoError(m.t, m.leaderLog.BeginEpoch(m.epoch))
	for last := 0; m.nowMs < 5000 || len(m.eventsByTime) > 0 || len(m.outOfSequenceRetries) > 0; m.nowMs++ {
		if m.nowMs < 5000 {
			for m.window.CanSend() && m.rng.IntN(3) == 0 {
				m.sendNewBatch()
			}
			if m.nowMs-last > 20 && m.rng.IntN(300) == 0 {
				last = m.nowMs
				m.failOver()
			}
		}
		due := m.eventsByTime[m.nowMs]
		delete(m.eventsByTime, m.nowMs)
		for _, do := range due {
			do()
		}
		waiting := m.outOfSequenceRetries
		m.outOfSequenceRetries = nil
		for _, again := range waiting {
			if again() {
				m.outOfSequenceRetries = append(m.outOfSequenceRetries, again)
			}
		}
	}
}

// checkLogMatchesReportedResults verifies that the log agrees with the results that the producer
// reported.
func (m *producerModel) checkLogMatchesReportedResults() {
	at, last := make(map[int]log.Offset), -1
	for from := log.Offset(0); from < m.leaderLog.End(); {
		data, err := m.leaderLog.Read(from, m.leaderLog.End(), 1)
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
	for _, s := range m.allBatches {
		first, there := at[s.serialNumber]
		require.True(m.t, s.completed, "batch %d", s.serialNumber)
		switch {
		case s.lastAttemptResult == Written:
			require.True(m.t, there, "batch %d was acknowledged", s.serialNumber)
			require.Equal(m.t, s.baseOffset, first, "batch %d", s.serialNumber)
		case !s.InDoubt():
			require.False(m.t, there, "batch %d was rejected but is in the log", s.serialNumber)
		}
	}
}

func runModelWithSeed(t *testing.T, seed uint64) []*modelBatch {
	rng := rand.New(rand.NewPCG(seed, 0))
	m := &producerModel{t: t, rng: rng, messagesPerLinkStall: 10 + rng.IntN(200), maxDeliveryTimeout: 100 + rng.IntN(2000), eventsByTime: make(map[int][]func()), files: log.NewMemFS()}
	m.window = New(func() int64 { return 1 + rng.Int64N(1<<62) })
	m.run()
	m.checkLogMatchesReportedResults()
	return m.allBatches
}

func TestModelProducerNeverDuplicatesOrReordersBatches(t *testing.T) {
	written, unknown := 0, 0
	seeds := sample.Seeds(t, 1, sample.Of(600), func(t *testing.T, seed uint64) {
		for _, s := range runModelWithSeed(t, seed) {
			if s.lastAttemptResult == Written {
				written++
			} else if s.InDoubt() {
				unknown++
			}
		}
	})
	t.Logf("%d batches written, %d in doubt", written, unknown)
	if seeds > 1 {
		require.Positive(t, unknown)
	}
}
