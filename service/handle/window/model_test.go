package window

import (
	"flag"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/sample"
)

var (
	firstSeed = flag.Uint64("window.first", 1, "the first seed of the model")
	seeds     = flag.Int("window.seeds", 1000, "how many seeds the model runs")
)

// A model simulates one partition and its committed position while owners take it over, hand it
// over or crash.
type model struct {
	t            *testing.T
	rng          *rand.Rand
	now          time.Time
	log          []samsa.Record
	poisonOffset samsa.Offset // offset of a record that crashes every owner that attempts it, or -1
	commit       samsa.Position
	window       *Window
	next         samsa.Offset // next offset that the consumer reads
	running      []*Item

	handled        map[samsa.Offset]int // number of successful attempts per record
	deadLettered   map[samsa.Offset]bool
	uncommitted    map[samsa.Offset]bool // records completed since the last commit
	mayRepeat      map[samsa.Offset]bool // records that may be handled again because an owner crashed
	ranDuringCrash map[samsa.Offset]bool // records that were running during a crash
}

func (m *model) isOpen(at samsa.Offset) bool { return m.handled[at] == 0 && !m.deadLettered[at] }

func (m *model) commitPosition() {
	if pos := m.window.Position(m.now); pos.Offset >= 0 {
		require.LessOrEqual(m.t, len(pos.Metadata), maxMetadataBytes)
		require.True(m.t, len(pos.Metadata) > 0 || len(m.window.open) == 0)
		m.commit = pos
		clear(m.uncommitted)
	}
}

// takeOver starts a new owner from the last commit.
func (m *model) takeOver() {
	m.window, m.running = New(m.commit, 3), nil
	m.next = max(m.commit.Offset, 0)
}

func (m *model) crash() {
	for _, it := range m.running {
		m.ranDuringCrash[it.offset] = true
	}
	for at := range m.uncommitted {
		m.mayRepeat[at] = true
	}
	clear(m.uncommitted)
	m.takeOver()
}

// read adds some records to the window, and commits the takeover before any handler starts.
func (m *model) read() {
	first := m.next == max(m.commit.Offset, 0)
	for range m.rng.IntN(Limit / 2) {
		if int(m.next) < len(m.log) {
			require.Zero(m.t, m.window.Take(m.now, m.next, 0, &Item{Record: m.log[m.next]}))
			m.next++
		}
	}
	require.LessOrEqual(m.t, len(m.window.open)+len(m.window.inherited), Limit)
	if first {
		m.commitPosition()
	}
}

func (m *model) startAttempt() {
	it := m.window.Start(m.now)
	if it == nil {
		return
	}
	if it.Alone {
		m.commitPosition()
	}
	for at := range it.offset { // all earlier records with the same key must be complete
		if key := m.log[at].Key; key != nil && string(key) == string(it.Record.Key) && m.isOpen(at) {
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
		require.True(m.t, m.ranDuringCrash[it.offset] || !m.isOpen(it.offset), "offset %d was not running during any crash", it.offset)
		m.deadLetter(it, true)
	case it.offset == m.poisonOffset:
		m.running = append(m.running, it)
		m.crash()
	default:
		m.running = append(m.running, it)
	}
}

func (m *model) deadLetter(it *Item, exhausted bool) {
	m.deadLettered[it.offset], m.uncommitted[it.offset] = true, true
	m.window.DeadLettered(m.now, it, exhausted)
}

func (m *model) finishAttempt() {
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
		if m.window.Exhausted(it) {
			m.deadLetter(it, true)
			return
		}
		require.Less(m.t, it.Attempt, 3)
		m.window.Failed(m.now, it, time.Duration(m.rng.IntN(5000))*time.Millisecond)
	default:
		if !m.isOpen(it.offset) {
			require.True(m.t, m.mayRepeat[it.offset], "offset %d is handled again without a reason", it.offset)
		}
		m.handled[it.offset]++
		m.uncommitted[it.offset] = true
		m.window.Handled(m.now, it)
	}
}

// TestModel runs random handovers, crashes and handler failures. Every record must be handled or
// dead-lettered, in order per key. A record may be handled twice only if its owner crashed before
// committing it.
func TestModel(t *testing.T) {
	seed := *firstSeed
	defer func() {
		if t.Failed() {
			t.Logf("seed %d: go test ./service/handle/window -run Model -window.first=%d -window.seeds=1", seed, seed)
		}
	}()
	for ; seed < *firstSeed+uint64(sample.Of(*seeds)); seed++ {
		m := &model{
			t: t, rng: rand.New(rand.NewPCG(seed, 0)), now: now, commit: samsa.Position{Offset: -1}, poisonOffset: -1,
			handled: map[samsa.Offset]int{}, deadLettered: map[samsa.Offset]bool{}, uncommitted: map[samsa.Offset]bool{}, mayRepeat: map[samsa.Offset]bool{}, ranDuringCrash: map[samsa.Offset]bool{},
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
		m.takeOver()
		crashes := 1 + m.rng.IntN(100)
		for steps := 0; int(m.commit.Offset) < len(m.log); steps++ {
			require.Less(t, steps, 1_000_000, "no progress")
			switch n := m.rng.IntN(1000); {
			case n < 2 && crashes > 0:
				crashes--
				m.crash()
			case n < 4 && crashes > 0:
				crashes--
				for _, it := range m.running { // the handlers' contexts are canceled
					m.window.Postponed(m.now, it, 0)
				}
				m.window.Release()
				m.commitPosition()
				m.takeOver()
			case n < 20:
				m.commitPosition()
			case n < 100 && !m.window.Full():
				m.read()
			case n < 200:
				m.now = m.now.Add(time.Duration(m.rng.IntN(1000)) * time.Millisecond)
			case n < 600:
				m.startAttempt()
			default:
				m.finishAttempt()
			}
		}
		for _, rec := range m.log {
			require.False(t, m.isOpen(rec.Offset), "offset %d is lost", rec.Offset)
		}
	}
}
