package window

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// A partitionModel simulates one partition and its committed position while owners take it over,
// hand it over or crash.
type partitionModel struct {
	t                 *testing.T
	rng               *rand.Rand
	now               time.Time
	log               []samsa.Record
	poisonOffset      samsa.Offset // offset of a record that crashes every owner that attempts it, or -1
	committedPosition samsa.Position
	window            *Window
	nextOffset        samsa.Offset // next offset that the consumer reads
	running           []*Item

	successCounts        map[samsa.Offset]int // number of successful attempts per record
	deadLettered         map[samsa.Offset]bool
	completedSinceCommit map[samsa.Offset]bool // records completed since the last commit
	mayBeHandledAgain    map[samsa.Offset]bool // records that may be handled again because an owner crashed
	ranDuringCrash       map[samsa.Offset]bool // records that were running during a crash
}

func (m *partitionModel) isUnfinished(at samsa.Offset) bool {
	return m.successCounts[at] == 0 && !m.deadLettered[at]
}

func (m *partitionModel) commitPosition() {
	if pos := m.window.Position(m.now); pos.Offset >= 0 {
		require.LessOrEqual(m.t, len(pos.Metadata), handlercommit.MaxBytes)
		require.True(m.t, len(pos.Metadata) > 0 || len(m.window.unfinishedItems) == 0)
		m.committedPosition = pos
		clear(m.completedSinceCommit)
	}
}

// takeOverPartition starts a new owner from the last commit.
func (m *partitionModel) takeOverPartition() {
	m.window, m.running = New(m.committedPosition, 3), nil
	m.nextOffset = max(m.committedPosition.Offset, 0)
}

func (m *partitionModel) crashConsumer() {
	for _, it := range m.running {
		m.ranDuringCrash[it.offset] = true
	}
	for at := range m.completedSinceCommit {
		m.mayBeHandledAgain[at] = true
	}
	clear(m.completedSinceCommit)
	m.takeOverPartition()
}

// readRecords adds some records to the window, and commits the takeover before any handler starts.
func (m *partitionModel) readRecords() {
	first := m.nextOffset == max(m.committedPosition.Offset, 0)
	for range m.rng.IntN(Limit / 2) {
		if int(m.nextOffset) < len(m.log) {
			require.Zero(m.t, m.window.Take(m.now, m.nextOffset, 0, &Item{Record: m.log[m.nextOffset]}))
			m.nextOffset++
		}
	}
	require.LessOrEqual(m.t, len(m.window.unfinishedItems)+len(m.window.inheritedRecords), Limit)
	if first {
		m.commitPosition()
	}
}

func (m *partitionModel) startAttempt() {
	it := m.window.Start(m.now)
	if it == nil {
		return
	}
	if it.Alone {
		m.commitPosition()
	}
	for at := range it.offset { // all earlier records with the same key must be complete
		if key := m.log[at].Key; key != nil && string(key) == string(it.Record.Key) && m.isUnfinished(at) {
			require.Fail(m.t, "order", "offset %d runs before %d", it.offset, at)
		}
	}
	for _, other := range m.running {
		if it.Alone || other.Alone {
			require.Fail(m.t, "a crash suspect runs concurrently with another record")
		}
		if it.Record.Key != nil && string(other.Record.Key) == string(it.Record.Key) {
			require.Fail(m.t, "two records with the same key run concurrently")
		}
	}
	switch {
	case m.window.Crashed(it):
		require.True(m.t, m.ranDuringCrash[it.offset] || !m.isUnfinished(it.offset), "offset %d was not running during any crash", it.offset)
		m.deadLetterRecord(it, true)
	case it.offset == m.poisonOffset:
		m.running = append(m.running, it)
		m.crashConsumer()
	default:
		m.running = append(m.running, it)
	}
}

func (m *partitionModel) deadLetterRecord(it *Item, exhausted bool) {
	m.deadLettered[it.offset], m.completedSinceCommit[it.offset] = true, true
	m.window.MarkDeadLettered(m.now, it, exhausted)
}

func (m *partitionModel) finishAttempt() {
	if len(m.running) == 0 {
		return
	}
	i := m.rng.IntN(len(m.running))
	it := m.running[i]
	m.running = append(m.running[:i:i], m.running[i+1:]...)
	switch m.rng.IntN(10) {
	case 0:
		m.window.Postponed(m.now, it, time.Duration(m.rng.IntN(5000))*time.Millisecond)
	case 1, 2:
		if m.window.AttemptsExhausted(it) {
			m.deadLetterRecord(it, true)
			return
		}
		require.Less(m.t, it.Attempt, 3)
		m.window.Failed(m.now, it, time.Duration(m.rng.IntN(5000))*time.Millisecond)
	default:
		if !m.isUnfinished(it.offset) {
			require.True(m.t, m.mayBeHandledAgain[it.offset], "offset %d is handled again without a reason", it.offset)
		}
		m.successCounts[it.offset]++
		m.completedSinceCommit[it.offset] = true
		m.window.Handled(m.now, it)
	}
}

// TestModelHandlesEveryRecordInKeyOrderDespiteCrashes runs random handovers, crashes and handler
// failures. Every record must be handled or dead-lettered, in order per key. A record may be
// handled twice only if its owner crashed before committing it.
func TestModelHandlesEveryRecordInKeyOrderDespiteCrashes(t *testing.T) {
	sample.Seeds(t, 1, sample.Of(1000), func(t *testing.T, seed uint64) {
		m := &partitionModel{
			t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: now, committedPosition: samsa.Position{Offset: -1}, poisonOffset: -1,
			successCounts: map[samsa.Offset]int{}, deadLettered: map[samsa.Offset]bool{}, completedSinceCommit: map[samsa.Offset]bool{},
			mayBeHandledAgain: map[samsa.Offset]bool{}, ranDuringCrash: map[samsa.Offset]bool{},
		}
		for i := range samsa.Offset(100 + m.rng.IntN(500)) {
			rec := samsa.Record{Offset: i}
			if key := m.rng.IntN(30); key > 0 {
				rec.Key = []byte{byte(key)}
			}
			m.log = append(m.log, rec)
		}
		if m.rng.IntN(2) == 0 {
			m.poisonOffset = samsa.Offset(m.rng.IntN(len(m.log)))
		}
		m.takeOverPartition()
		crashes := 1 + m.rng.IntN(100)
		for steps := 0; int(m.committedPosition.Offset) < len(m.log); steps++ {
			require.Less(t, steps, 1_000_000, "no progress")
			switch n := m.rng.IntN(1000); {
			case n < 2 && crashes > 0:
				crashes--
				m.crashConsumer()
			case n < 4 && crashes > 0:
				crashes--
				for _, it := range m.running { // the handlers' contexts are canceled
					m.window.Postponed(m.now, it, 0)
				}
				m.window.Release()
				m.commitPosition()
				m.takeOverPartition()
			case n < 20:
				m.commitPosition()
			case n < 100 && !m.window.Full():
				m.readRecords()
			case n < 200:
				m.now = m.now.Add(time.Duration(m.rng.IntN(1000)) * time.Millisecond)
			case n < 600:
				m.startAttempt()
			default:
				m.finishAttempt()
			}
		}
		for _, rec := range m.log {
			require.False(t, m.isUnfinished(rec.Offset), "offset %d is lost", rec.Offset)
		}
	})
}
