package log_test

import (
	"errors"
	"fmt"
	"math/rand"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// A pageCacheFS models an operating system that reports a failed sync once and then marks the
// unwritten pages as clean. Their data stays readable, even by the next process, until the power
// fails. Names and file sizes are immediately durable.
type pageCacheFS struct {
	log.FS
	mu             sync.Mutex
	failSyncSuffix string                    // syncs of files with this suffix fail; empty for none
	durableBytes   map[string]map[int64]byte // durable value of each byte whose write has not reached the disk
	dirtyPositions map[string]map[int64]bool // positions that the next sync writes back
}

func newPageCacheFS() *pageCacheFS {
	return &pageCacheFS{FS: log.NewMemFS(), durableBytes: map[string]map[int64]byte{}, dirtyPositions: map[string]map[int64]bool{}}
}

func (f *pageCacheFS) Open(name string) (log.File, error) {
	file, err := f.FS.Open(name)
	return &pageCacheFile{File: file, disk: f, name: name}, err
}

func (f *pageCacheFS) Create(name string) (log.File, error) {
	f.mu.Lock()
	delete(f.durableBytes, name)
	delete(f.dirtyPositions, name)
	f.mu.Unlock()
	file, err := f.FS.Create(name)
	return &pageCacheFile{File: file, disk: f, name: name}, err
}

func (f *pageCacheFS) Rename(from, to string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.durableBytes[to], f.dirtyPositions[to] = f.durableBytes[from], f.dirtyPositions[from]
	delete(f.durableBytes, from)
	delete(f.dirtyPositions, from)
	return f.FS.Rename(from, to)
}

// powerFail reverts all files to their durable contents.
func (f *pageCacheFS) powerFail(t *testing.T) {
	for name, bytes := range f.durableBytes {
		file, err := f.FS.Open(name)
		require.NoError(t, err)
		for at, b := range bytes {
			_, err := file.WriteAt([]byte{b}, at)
			require.NoError(t, err)
		}
	}
	f.durableBytes, f.dirtyPositions = map[string]map[int64]byte{}, map[string]map[int64]bool{}
}

type pageCacheFile struct {
	log.File
	disk *pageCacheFS
	name string
}

func (f *pageCacheFile) WriteAt(p []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	was := make([]byte, len(p))
	_, _ = f.ReadAt(was, off) // bytes beyond the end of the file stay zero
	old, dirty := f.disk.durableBytes[f.name], f.disk.dirtyPositions[f.name]
	if old == nil {
		old, dirty = map[int64]byte{}, map[int64]bool{}
		f.disk.durableBytes[f.name], f.disk.dirtyPositions[f.name] = old, dirty
	}
	for i := range p {
		at := off + int64(i)
		if _, known := old[at]; !known {
			old[at] = was[i]
		}
		dirty[at] = true
	}
	return f.File.WriteAt(p, off)
}

func (f *pageCacheFile) Sync() error {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	dirty := f.disk.dirtyPositions[f.name]
	failed := f.disk.failSyncSuffix != "" && strings.HasSuffix(f.name, f.disk.failSyncSuffix)
	for at := range dirty {
		if !failed {
			delete(f.disk.durableBytes[f.name], at)
		}
		delete(dirty, at)
	}
	if failed {
		return errProcessDied
	}
	return nil
}

// After a failed sync, a restarted process may still read data that never reached the disk.
// Everything that it reports as flushed must survive a power failure.
func TestOpenRewritesBatchesAfterFailedSync(t *testing.T) {
	for _, segment := range []int64{1 << 20, 800} {
		cfg := log.Config{SegmentBytes: segment}
		d := newPageCacheFS()
		l, _, err := log.Open(d, "d", cfg)
		require.NoError(t, err)
		appendValues(t, l, 1, "a", "b")
		_, err = l.Flush()
		require.NoError(t, err)
		want := []string{"a", "b"}
		d.failSyncSuffix = ".log"
		for i := range 20 {
			v := fmt.Sprint("unsynced ", i)
			if _, err := l.Append(1, batchOf(v)); err != nil {
				break // rolling to a new segment syncs, and therefore fails
			}
			want = append(want, v)
		}
		_, err = l.Flush()
		require.ErrorIs(t, err, log.ErrFailed)
		_ = l.Close()

		d.failSyncSuffix = "" // the process restarts
		l, rec, err := log.Open(d, "d", cfg)
		require.NoError(t, err)
		require.False(t, rec.Lost)
		require.Equal(t, want, readValues(t, l, 0))
		require.EqualValues(t, len(want), l.Flushed())
		require.NoError(t, l.Checkpoint())
		_ = l.Close()
		d.powerFail(t)
		l, _, err = log.Open(d, "d", cfg)
		require.NoError(t, err)
		require.Equal(t, want, readValues(t, l, 0))
		require.NoError(t, l.Close())
	}
}

// The flush checkpoint must also be rewritten after its sync has failed.
func TestCheckpointIsRewrittenAfterFailedSync(t *testing.T) {
	d := newPageCacheFS()
	l, _, err := log.Open(d, "d", log.Config{})
	require.NoError(t, err)
	appendValues(t, l, 1, "a")
	_, err = l.Flush()
	require.NoError(t, err)
	require.NoError(t, l.Checkpoint())
	appendValues(t, l, 1, "b")
	_, err = l.Flush()
	require.NoError(t, err)
	d.failSyncSuffix = "flushed"
	require.ErrorIs(t, l.Checkpoint(), log.ErrFailed)
	_ = l.Close()

	d.failSyncSuffix = ""
	l, _, err = log.Open(d, "d", log.Config{})
	require.NoError(t, err)
	require.NoError(t, l.Checkpoint(), "the checkpoint covers all records")
	d.powerFail(t)
	f, err := d.Open("d/00000000000000000000.log")
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("?"), int64(2*len(batchOf("a")))-1)
	require.NoError(t, err)
	_, _, err = log.Open(d, "d", log.Config{})
	require.ErrorIs(t, err, log.ErrCorrupt, "corruption below the flushed end is not a torn tail")
}

// Every operation that syncs must report a failed sync as ErrFailed, even if the cause is a full
// disk. A caller that retried would wrongly consider the data durable.
func TestFileOperationsReportFailedSyncAsErrFailed(t *testing.T) {
	damaged := func(t *testing.T) *logtest.Disk {
		d, _ := diskWithClosedLog(t)
		require.NoError(t, d.FlipBit("d/"+listFiles(t, d, ".log")[1], 200, 3))
		return d
	}
	for name, call := range map[string]struct {
		disk func(t *testing.T) *logtest.Disk
		do   func(d *logtest.Disk) error
	}{
		"WriteFile": {damaged, func(d *logtest.Disk) error { return log.WriteFile(d, "d/x", 1, 1, []byte("x")) }},
		"MakeDir":   {damaged, func(d *logtest.Disk) error { return log.MakeDir(d, "d/x/y") }},
		"SetAside":  {damaged, func(d *logtest.Disk) error { return log.SetAside(d, "d") }},
		"Repair": {damaged, func(d *logtest.Disk) error {
			_, err := log.Repair(d, "d", smallSegmentsConfig)
			return err
		}},
		"DropAside": {func(t *testing.T) *logtest.Disk {
			d := damaged(t)
			require.NoError(t, log.SetAside(d, "d"))
			return d
		}, func(d *logtest.Disk) error {
			_, err := log.DropAside(d, "d")
			return err
		}},
		"Reported": {func(t *testing.T) *logtest.Disk {
			d := damaged(t)
			_, err := log.Repair(d, "d", smallSegmentsConfig)
			require.NoError(t, err)
			return d
		}, func(d *logtest.Disk) error {
			l, _, err := log.Open(d, "d", smallSegmentsConfig)
			if err != nil {
				return err
			}
			return errors.Join(l.Reported(), l.Close())
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for n := 1; ; n++ {
				d := call.disk(t)
				d.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.ENOSPC)
				err := call.do(d)
				if err == nil {
					require.Greater(t, n, 1)
					return
				}
				require.ErrorIs(t, err, log.ErrFailed, "sync %d", n)
				require.ErrorIs(t, err, syscall.ENOSPC, "sync %d", n)
			}
		})
	}
}

// skippedSyncPatterns select the files and directories whose syncs do nothing.
var skippedSyncPatterns = []string{"", "*.log", "flushed", "*.tmp", "orders-0"}

// A disk that only pretends to sync may lose any data. Recovery must report the losses that it can
// detect, and a read must return either the data that was written at that offset or an error.
func TestLossIsDetectedWhenDiskLiesAboutSyncs(t *testing.T) {
	for _, lie := range skippedSyncPatterns {
		t.Run("syncs of "+lie, func(t *testing.T) {
			seen := map[string]int{}
			forEachSeed(t, repetitionsToRun(40), func(t *testing.T, seed int64) {
				m := newLogModel(t, seed)
				m.allWrittenBatches = map[string]modelBatch{}
				m.disk.Lie(lie)
				_, err := m.open()
				require.NoError(t, err)
				appendOnly := m.rng.Intn(2) == 0
				for range 20 + m.rng.Intn(100) {
					if appendOnly {
						require.NoError(t, m.runAction(pickAction(m.rng, "append", "replicate", "flush", "reopen")))
						continue
					}
					require.NoError(t, m.runRandomAction())
				}
				require.NoError(t, m.flush())
				require.NoError(t, m.log.Checkpoint())
				m.disk.Fail(errProcessDied)
				_ = m.log.Close()
				require.NoError(t, crashKinds[1+m.rng.Intn(3)].applyDataLoss(m.disk, m.rng))

				rec, err := m.open()
				if err != nil {
					require.ErrorIs(t, err, log.ErrCorrupt)
					seen["damage seen by Open"]++
					return
				}
				missing, err := m.countMissingFlushedBatches()
				if err == nil && appendOnly {
					m.checkTransactions(m.readFrom(0))
				}
				switch {
				case err != nil:
					seen["damage seen by Read"]++
				case missing == 0:
					seen["whole"]++
				case rec.Lost:
					seen["loss reported"]++
				default:
					seen["loss not reported"]++
					// If only segment syncs are skipped, the flush checkpoint is durable and
					// reveals any loss, unless truncated batches have reappeared.
					require.False(t, appendOnly && lie == "*.log", "%d batches of %d", missing, len(m.batches))
				}
			})
			t.Log(seen)
		})
	}
}

// pickAction returns one of the named actions at random.
func pickAction(rng *rand.Rand, names ...string) modelAction {
	name := names[rng.Intn(len(names))]
	all := modelActions()
	return all[slices.IndexFunc(all, func(a modelAction) bool { return a.name == name })]
}

// countMissingFlushedBatches reads the whole log and checks that each batch was once written at its
// offset. It returns the number of flushed batches that are missing, or the error of a read that
// found corruption.
func (m *logModel) countMissingFlushedBatches() (missing int, err error) {
	expected := map[log.Offset]modelBatch{}
	for _, e := range m.batches {
		if e.nextOffset <= m.flushedEnd {
			expected[e.firstOffset] = e
		}
	}
	for from := m.log.Start(); from < m.log.End(); {
		data, err := m.log.Read(from, m.log.End(), 1+m.checkRNG.Intn(1000))
		if err != nil {
			require.ErrorIs(m.t, err, log.ErrCorrupt)
			return 0, err
		}
		got := m.decodeBatches(data)
		require.NotEmpty(m.t, got)
		for _, e := range got {
			require.Equal(m.t, m.allWrittenBatches[e.value], e, "this batch was never written at this offset")
			if expected[e.firstOffset] == e {
				delete(expected, e.firstOffset)
			}
			from = e.nextOffset
		}
	}
	return len(expected), nil
}

var errProcessDied = errors.New("died")
