package journal_test

import (
	"encoding/binary"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

const (
	journalID        = 0x1D
	secondGeneration = stateFile + ".0"
	generationFiles  = "__journal.*.?"

	frameOverhead = headerSize + rowSize // of a frame with one entry
	maxFrameSize  = 4 << 20
)

// errDisk is not transient, and does not mean that data is lost.
var errDisk = errors.New("disk error")

// A fixture is a journal with fake logs. Unlike a broker, it lets a test choose the exact size of
// each frame, and run maintenance one step at a time.
type fixture struct {
	*journal.Journal
	t          *testing.T
	disk       *logtest.Disk
	logs       []*fakeLog
	now        time.Time
	nearlyFull bool
}

type fakeLog struct {
	*journal.RoundMember
	syncs      int
	writeBacks int
	syncErr    error

	entry     journal.Entry // for the next round
	commitErr error         // from the last round
}

func (l *fakeLog) SyncSegments() error {
	l.syncs++
	return l.syncErr
}

func (l *fakeLog) WriteBack() error {
	l.writeBacks++
	return l.syncErr
}

func (l *fakeLog) WriteBufferEarly() error            { return nil }
func (l *fakeLog) CanCommit() bool                    { return true }
func (l *fakeLog) BeginCommit() (journal.Entry, bool) { return l.entry, true }
func (l *fakeLog) EndCommit(_ bool, err error)        { l.commitErr = err }
func (l *fakeLog) WriteBuffer() error                 { return nil }

func entryOfSize(size int) journal.Entry {
	return journal.Entry{Size: size, Data: make([]byte, size)}
}

func (l *fakeLog) commit(size int) (bool, error) {
	return l.Commit(journal.Extent{Size: size}, make([]byte, size), 0)
}

// flush reports a flush without its data, as a log does until it has joined.
func (l *fakeLog) flush() error {
	_, err := l.Commit(journal.Extent{Size: 1}, nil, 0)
	return err
}

func newFixture(t *testing.T, logs int, cfg journal.Config) *fixture {
	f := &fixture{t: t, disk: logtest.NewDisk(log.NewMemFS()), now: time.Unix(1e9, 0)}
	require.NoError(t, log.MakeDir(f.disk, dataDir))
	cfg.FS, cfg.Dir, cfg.ID, cfg.CanGrow = f.disk, dataDir, journalID, func() bool { return !f.nearlyFull }
	f.Journal = journal.New(cfg)
	f.Enable()
	for range logs {
		l := new(fakeLog)
		l.RoundMember = journal.NewRoundMember(f.Journal, l)
		f.logs = append(f.logs, l)
	}
	return f
}

// newJoinedFixture returns a fixture whose logs are members, and whose first generation is empty.
func newJoinedFixture(t *testing.T, logs int, cfg journal.Config) *fixture {
	f := newFixture(t, logs, cfg)
	f.flushRounds(4)
	require.True(t, f.due(), "a new journal requests maintenance")
	f.step(0)
	return f
}

func (f *fixture) flushRounds(n int) {
	for i := range n * len(f.logs) {
		require.NoError(f.t, f.logs[i%len(f.logs)].flush())
	}
}

func (f *fixture) leaveAll() {
	for _, l := range f.logs {
		l.Leave()
	}
}

// commitFrame reports whether the journal accepts a frame of the given size from log i.
func (f *fixture) commitFrame(i, size int) bool {
	committed, err := f.logs[i].commit(size - frameOverhead)
	require.NoError(f.t, err)
	return committed
}

// commitTogether has an entry of sizes[i] bytes for each log i wait for a round, and then runs the rounds.
func (f *fixture) commitTogether(sizes ...int) (committed []bool, errs []error) {
	committed = make([]bool, len(sizes))
	for i, size := range sizes {
		f.logs[i].entry = entryOfSize(size)
		accepted, start := f.logs[i].RequestRound(func(flushed bool) { committed[i] = flushed })
		require.True(f.t, accepted)
		require.Equal(f.t, i == 0, start)
	}
	f.logs[0].RunRounds()
	for i := range sizes {
		errs = append(errs, f.logs[i].commitErr)
	}
	return committed, errs
}

// due consumes a request for maintenance, and reports whether there was one.
func (f *fixture) due() bool {
	select {
	case <-f.Due():
		return true
	default:
		return false
	}
}

// step calls Maintain once, after some time.
func (f *fixture) step(after time.Duration) (active bool) {
	f.now = f.now.Add(after)
	active, err := f.Maintain(f.now)
	require.NoError(f.t, err)
	return active
}

// maintain does all the background work that is due after some time.
func (f *fixture) maintain(after time.Duration) {
	f.step(after)
	for f.due() {
		f.step(0)
	}
}

func (f *fixture) syncCounts() (counts []int) {
	for _, l := range f.logs {
		counts = append(counts, l.syncs)
	}
	return counts
}

func (f *fixture) fileSize(name string) int { return len(readFile(f.t, f.disk, name)) }

// A state is the payload of the state file.
type state struct{ First, Last, CommittedInFirst, CommittedInNext int64 }

func (f *fixture) state() (s state) {
	_, err := binary.Decode(readFile(f.t, f.disk, stateFile)[16:], binary.BigEndian, &s)
	require.NoError(f.t, err)
	return s
}

// countCalls runs do, and counts its calls of ops on the files whose base names match pattern.
func countCalls(disk *logtest.Disk, ops logtest.Op, pattern string, do func()) (n int) {
	disk.Before(func(op logtest.Op, name string) {
		if match, _ := filepath.Match(pattern, filepath.Base(name)); match && op&ops != 0 {
			n++
		}
	})
	defer disk.Before(nil)
	do()
	return n
}
