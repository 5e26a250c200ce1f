package journal_test

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

const (
	dataDir         = "data"
	stateFile       = dataDir + "/__journal.000000000000001d"
	firstGeneration = stateFile + ".1"
)

// A broker is a journal and the logs that share it, on a disk with fault injection.
type broker struct {
	t       testing.TB
	disk    *logtest.Disk
	journal *journal.Journal
	reserve *fakeReserve
	config  log.Config
	logs    []*log.Log
	now     time.Time
	serial  int // makes every record unique
}

func newBroker(t testing.TB, logs int, segmentBytes int64, cfg journal.Config) *broker {
	b := &broker{t: t, disk: logtest.NewDisk(log.NewMemFS()), logs: make([]*log.Log, logs), now: time.Unix(1e9, 0)}
	require.NoError(t, log.MakeDir(b.disk, dataDir))
	b.config = log.Config{SegmentBytes: segmentBytes, ZerosAhead: 512, Now: func() time.Time { return b.now }}
	b.reserve = &fakeReserve{Disk: b.disk}
	b.config.Space = log.NewSpace(b.reserve, dataDir, 0)
	cfg.FS, cfg.Dir, cfg.ID = b.disk, dataDir, 0x1D
	b.journal = journal.New(cfg)
	b.journal.Enable()
	for i := range logs {
		require.NoError(t, b.open(i))
	}
	return b
}

// A fakeReserve pledges up to limit bytes, but has no space to release. The logs buffer nothing while
// the limit is 0.
type fakeReserve struct {
	*logtest.Disk
	limit   atomic.Int64
	pledged atomic.Int64
}

func (r *fakeReserve) Pledge(n int64) bool {
	if r.pledged.Add(n) > r.limit.Load() {
		r.pledged.Add(-n)
		return false
	}
	return true
}

func (r *fakeReserve) Unpledge(n int64) { r.pledged.Add(-n) }

func (r *fakeReserve) Redeem(err error, _ int64, _ float64, _ func() error) error { return err }

// bufferAtRandom lets none, some or all of the logs buffer their appends.
func (b *broker) bufferAtRandom(rng *rand.Rand) {
	b.reserve.limit.Store([]int64{0, 8 << 10, 1 << 20, 1 << 20}[rng.Intn(4)])
}

// newBusyBroker returns a broker with three logs that have joined the journal.
func newBusyBroker(t testing.TB, cfg journal.Config) *broker {
	b := newBroker(t, 3, 0, cfg)
	b.writeRounds(7)
	for i := range b.logs {
		require.True(t, b.joined(i))
	}
	return b
}

func logDir(i int) string { return fmt.Sprintf("%s/t-%d", dataDir, i) }

func (b *broker) open(i int) (err error) {
	b.logs[i], _, err = log.Open(journal.FS{FS: b.disk, Journal: b.journal}, logDir(i), b.config)
	return err
}

func (b *broker) joined(i int) bool { return isMember(b.t, b.disk, i) }

// isMember reports whether either slot of a log's flush checkpoint has version 2, which makes release
// 0.2.0 reject the log.
func isMember(t testing.TB, disk log.FS, i int) bool {
	slots := readFile(t, disk, logDir(i)+"/flushed")
	return slots[5] == 2 || slots[512+5] == 2
}

func hasJournal(t testing.TB, disk log.FS) bool { return journal.IDs(listDir(t, disk, dataDir)) != nil }

func listDir(t testing.TB, fsys log.FS, dir string) []string {
	names, err := fsys.ReadDir(dir)
	require.NoError(t, err)
	return names
}

func (b *broker) append(i, padding int) error {
	b.serial++
	var batch log.Builder
	batch.Append(1, fmt.Append(nil, b.serial%5), fmt.Append(nil, b.serial, strings.Repeat(".", padding)), nil)
	_, err := b.logs[i].Append(1, batch.Build())
	return err
}

// write appends a record, flushes it, and does the background work that follows from that.
func (b *broker) write(i, padding int) error {
	if err := b.append(i, padding); err != nil {
		return err
	}
	err := <-b.startFlush(b.logs[i])
	journal.MemberOf(b.journal, b.logs[i]).StartTasks(func(task func()) { task() })
	if err == nil {
		require.Equal(b.t, b.logs[i].End(), b.logs[i].Flushed())
	}
	return err
}

// startFlush flushes a log as a replica does: in a round if possible. The caller runs the rounds if
// nobody else does.
func (b *broker) startFlush(l *log.Log) <-chan error {
	result := make(chan error, 1)
	flush := func() {
		_, err := l.Flush()
		result <- err
	}
	accepted, start := journal.MemberOf(b.journal, l).RequestRound(func(flushed bool) {
		if flushed {
			result <- nil
		} else {
			go flush()
		}
	})
	switch {
	case !accepted:
		flush()
	case start:
		journal.MemberOf(b.journal, l).RunRounds()
	}
	return result
}

// writeRounds writes n records to each log, in turn.
func (b *broker) writeRounds(n int) {
	for i := range n * len(b.logs) {
		require.NoError(b.t, b.write(i%len(b.logs), 0))
	}
}

// maintain does all the background work that is due after some time.
func (b *broker) maintain(after time.Duration) error {
	b.now = b.now.Add(after)
	for {
		if _, err := b.journal.Maintain(b.now); err != nil {
			return err
		}
		select {
		case <-b.journal.Due():
		default:
			return nil
		}
	}
}

func (b *broker) writeBuffers() error { return journal.BuffersOf(b.journal).Write() }

// checkpoint retires the current generation.
func (b *broker) checkpoint() error { return errors.Join(b.maintain(0), b.maintain(time.Minute)) }

func (b *broker) close() error {
	var err error
	for _, l := range b.logs {
		err = errors.Join(err, l.Close())
	}
	return errors.Join(err, b.journal.Close())
}

func clone(t testing.TB, disk *logtest.Disk) *logtest.Disk {
	c, err := disk.Clone(dataDir, log.NewMemFS())
	require.NoError(t, err)
	return c
}

// afterPowerFailure returns a copy of the disk. If rng is nil, all unsynced data is lost.
func (b *broker) afterPowerFailure(rng *rand.Rand) *logtest.Disk {
	c := clone(b.t, b.disk)
	require.NoError(b.t, c.PowerFail(rng))
	return c
}

// A logState is what a reader sees of a log.
type logState struct {
	records map[log.Offset]string
	flushed log.Offset
	lost    bool
	corrupt bool
}

func readLog(t testing.TB, l *log.Log) logState {
	s := logState{records: make(map[log.Offset]string), flushed: l.Flushed()}
	for at := l.Start(); at < l.End(); {
		data, err := l.Read(at, l.End(), 1<<20)
		require.NoError(t, err)
		for len(data) > 0 {
			var batch log.Batch
			batch, data, err = log.SplitBatch(data)
			require.NoError(t, err)
			for r, err := range batch.Records() {
				require.NoError(t, err)
				s.records[r.Offset] = string(r.Value)
			}
			at = batch.Next()
		}
	}
	return s
}

func (b *broker) states() []logState {
	all := make([]logState, len(b.logs))
	for i, l := range b.logs {
		all[i] = readLog(b.t, l)
	}
	return all
}

// replayAll opens every log, and removes the journals unless a log is corrupt, as a broker does when
// it starts. It then abandons the logs, like a process that is killed.
func replayAll(disk *logtest.Disk) error {
	defer disk.Revive()
	defer disk.Fail(logtest.ErrCrashed)
	names, err := disk.ReadDir(dataDir)
	if err != nil {
		return err
	}
	fsys, journals := journal.FS{FS: disk, Cache: journal.NewCache()}, journal.IDs(names)
	for _, name := range slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "t-") }) {
		if _, _, err := log.Open(fsys, dataDir+"/"+name, log.Config{}); errors.Is(err, log.ErrCorrupt) {
			journals = nil
		} else if err != nil {
			return err
		}
	}
	for _, id := range journals {
		if err := journal.Remove(disk, dataDir, id); err != nil {
			return err
		}
	}
	return nil
}

type openFunc func(log.FS, string, log.Config) (*log.Log, log.Recovery, error)

// readLogs reads the first n logs with log.Open or log.View.
func readLogs(t testing.TB, disk *logtest.Disk, n int, open openFunc) []logState {
	all := make([]logState, n)
	for i := range all {
		l, recovery, err := open(disk, logDir(i), log.Config{})
		if all[i].corrupt = errors.Is(err, log.ErrCorrupt); all[i].corrupt {
			continue
		}
		require.NoError(t, err)
		all[i] = readLog(t, l)
		all[i].lost = recovery.Lost
		require.NoError(t, l.Close())
	}
	return all
}

// restart returns the logs that a broker finds on the disk.
func (b *broker) restart(disk *logtest.Disk) []logState {
	require.NoError(b.t, replayAll(disk))
	return readLogs(b.t, disk, len(b.logs), log.Open)
}

// requireDurable checks that a power failure now would lose nothing, and would not be reported.
func (b *broker) requireDurable() {
	b.t.Helper()
	require.Equal(b.t, b.states(), b.restart(b.afterPowerFailure(nil)))
}
