package log_test

import (
	"bytes"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// newFlushPreallocModel returns a model whose log preallocates because it is flushed often: it
// flushes after every append, and its clock advances in smaller steps.
func newFlushPreallocModel(t *testing.T, seed int64) *logModel {
	m := newLogModel(t, seed)
	m.cfg.ZerosAhead, m.cfg.Now, m.flushEachAppend = 500, tickingClock(50*time.Millisecond), true
	return m
}

// newAppendPreallocModel returns a model whose log preallocates for the appends between two
// flushes.
func newAppendPreallocModel(t *testing.T, seed int64) *logModel {
	m := newLogModel(t, seed)
	m.cfg.ZerosAhead = 400
	return m
}

// checkNoPreallocatedZeros checks that a closed log has no preallocated zeros left.
func (m *logModel) checkNoPreallocatedZeros() {
	fsys := m.fsys
	if fsys == nil {
		fsys = m.disk
	}
	for name, zeros := range trailingZeros(m.t, fsys, modelDir) {
		require.Zero(m.t, zeros, name)
	}
}

// trailingZeros returns the number of zero bytes after the last batch of each segment file. It
// fails the test if anything else follows the batches.
func trailingZeros(t require.TestingT, fsys log.FS, dir string) map[string]int {
	names, err := fsys.ReadDir(dir)
	require.NoError(t, err)
	zeros := map[string]int{}
	for _, name := range names {
		if !strings.HasSuffix(name, ".log") {
			continue
		}
		f, err := fsys.Open(filepath.Join(dir, name))
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		data := make([]byte, size)
		if size > 0 {
			_, err = f.ReadAt(data, 0)
			require.NoError(t, err)
		}
		require.NoError(t, f.Close())
		for len(data) > 0 && bytes.ContainsAny(data[:min(len(data), log.BatchOverhead)], "\x02") { // the magic byte of a batch header
			_, data, err = log.SplitBatch(data)
			require.NoError(t, err, name)
		}
		require.Empty(t, bytes.Trim(data, "\x00"), name)
		zeros[name] = len(data)
	}
	return zeros
}

func lastSegment(t *testing.T, fsys log.FS, dir string) string {
	names := slices.Sorted(maps.Keys(trailingZeros(t, fsys, dir)))
	return names[len(names)-1]
}

const firstSegmentName = "00000000000000000000.log"

// appendAndFlushEach appends the values one at a time, and flushes after each.
func appendAndFlushEach(t *testing.T, l *log.Log, values ...string) {
	t.Helper()
	for _, v := range values {
		appendValues(t, l, 0, v)
		_, err := l.Flush()
		require.NoError(t, err)
	}
}

func TestPreallocationDependsOnWritePattern(t *testing.T) {
	some := make([]string, 20)
	for i := range some {
		some[i] = strings.Repeat("x", i)
	}
	for _, c := range []struct {
		name  string
		cfg   log.Config
		do    func(t *testing.T, l *log.Log)
		zeros bool
	}{
		{name: "frequent small flushes", zeros: true, do: func(t *testing.T, l *log.Log) { appendAndFlushEach(t, l, some...) }},
		{name: "disabled", cfg: log.Config{ZerosAhead: -1}, do: func(t *testing.T, l *log.Log) { appendAndFlushEach(t, l, some...) }},
		{name: "too few flushes", do: func(t *testing.T, l *log.Log) { appendAndFlushEach(t, l, "a", "b") }},
		{name: "not flushed", do: func(t *testing.T, l *log.Log) { appendValues(t, l, 0, some...) }},
		{name: "many small batches between flushes", zeros: true, do: func(t *testing.T, l *log.Log) {
			for range 70 {
				appendValues(t, l, 0, strings.Repeat("x", 1000))
			}
		}},
		{name: "many large batches between flushes", do: func(t *testing.T, l *log.Log) {
			for range 70 {
				appendValues(t, l, 0, strings.Repeat("x", 40_000))
			}
		}},
		{name: "few small batches between flushes", do: func(t *testing.T, l *log.Log) {
			for i := range 150 {
				appendValues(t, l, 0, strings.Repeat("x", 1000))
				if i%50 == 0 {
					time.Sleep(2 * time.Second)
					_, err := l.Flush()
					require.NoError(t, err)
				}
			}
		}},
		{name: "large flushes", do: func(t *testing.T, l *log.Log) {
			for range some {
				appendAndFlushEach(t, l, strings.Repeat("x", 20_000))
			}
		}},
		{name: "alternating small and large flushes", do: func(t *testing.T, l *log.Log) {
			for _, v := range some {
				appendAndFlushEach(t, l, v, strings.Repeat("x", 20_000))
			}
		}},
		{name: "infrequent flushes", do: func(t *testing.T, l *log.Log) {
			for _, v := range some {
				appendAndFlushEach(t, l, v)
				time.Sleep(2 * time.Second)
			}
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := log.NewMemFS()
				l := openLog(t, fsys, "d", c.cfg)
				c.do(t, l)
				zeros := trailingZeros(t, fsys, "d")[firstSegmentName]
				require.Equal(t, c.zeros, zeros > 0, "%d zeros", zeros)
				require.LessOrEqual(t, zeros, 64<<10) // the size of the first preallocation step
				require.NoError(t, l.Close())
				require.Zero(t, trailingZeros(t, fsys, "d")[firstSegmentName])
			})
		})
	}
}

func TestPreallocationStaysWithinLimitAndSegment(t *testing.T) {
	fsys := log.NewMemFS()
	l := openLog(t, fsys, "d", log.Config{SegmentBytes: 300_000, ZerosAhead: 100_000})
	most := 0
	for i := range 1000 {
		appendAndFlushEach(t, l, strings.Repeat("x", 1000))
		if i%7 != 0 {
			continue
		}
		active := 0
		for _, zeros := range trailingZeros(t, fsys, "d") {
			require.True(t, zeros == 0 || active == 0, "a sealed segment has zeros")
			active = max(active, zeros)
		}
		f, err := fsys.Open(filepath.Join("d", lastSegment(t, fsys, "d")))
		require.NoError(t, err)
		size, err := f.Size()
		require.NoError(t, err)
		require.LessOrEqual(t, size, int64(300_000))
		most = max(most, active)
	}
	require.LessOrEqual(t, most, 100_000)
	require.Greater(t, most, 90_000, "the steps grow")
}

// Trimming would require a slow sync of the whole segment, which has never been flushed.
func TestSegmentRollNeedsNoTruncationAfterPreallocatedAppends(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, disk, "d", log.Config{SegmentBytes: 1 << 20})
	trims := 0
	disk.Before(func(op logtest.Op, _ string) {
		if op == logtest.Truncate {
			trims++
		}
	})
	for range 3000 {
		appendValues(t, l, 0, strings.Repeat("x", 1000))
	}
	require.Greater(t, len(trailingZeros(t, disk, "d")), 2)
	require.Positive(t, trailingZeros(t, disk, "d")[lastSegment(t, disk, "d")])
	require.Zero(t, trims)
}

// Reads, truncation and recovery must neither mistake preallocated zeros for batches nor lose
// batches because of them.
func TestPreallocatedLogSupportsReadTruncateAndRecovery(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	cfg := log.Config{Memory: log.NewMemory(0), IndexInterval: 100}
	l := openLog(t, disk, "d", cfg)
	var want []string
	for i := range 30 {
		want = append(want, strings.Repeat("x", i))
		appendAndFlushEach(t, l, want[i])
	}
	require.Positive(t, trailingZeros(t, disk, "d")[firstSegmentName])
	require.Equal(t, want, readValues(t, l, 0))
	require.Equal(t, want[29:], readValues(t, l, 29))

	require.NoError(t, l.Truncate(20))
	require.Zero(t, trailingZeros(t, disk, "d")[firstSegmentName])
	appendAndFlushEach(t, l, want[20:]...)
	require.Positive(t, trailingZeros(t, disk, "d")[firstSegmentName])
	require.Equal(t, want, readValues(t, l, 0))

	for _, power := range []bool{false, true} {
		disk.Fail(logtest.ErrCrashed)
		_ = l.Close()
		if power {
			require.NoError(t, disk.PowerFail(nil))
		} else {
			disk.Revive()
		}
		var rec log.Recovery
		var err error
		l, rec, err = log.Open(disk, "d", cfg)
		require.NoError(t, err)
		require.False(t, rec.Lost)
		require.Equal(t, want, readValues(t, l, 0))
		appendAndFlushEach(t, l, want...)
		want = append(want, want...)
	}
	disk.Fail(logtest.ErrCrashed)
	_ = l.Close()
	disk.Revive()
	l, _, err := log.Open(disk, "d", cfg)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	require.Zero(t, trailingZeros(t, disk, "d")[firstSegmentName])
}

// An append succeeds if the disk has space for the batch but not for the preallocation.
func TestFailedPreallocationDoesNotFailAppend(t *testing.T) {
	errFull := errors.New("no space left on device")
	disk := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, disk, "d", log.Config{})
	appendAndFlushEach(t, l, "0", "1", "2", "3", "4", "5", "6", "7")
	disk.FailNth(logtest.Write, 2, errFull)
	appendAndFlushEach(t, l, "8")
	require.Zero(t, trailingZeros(t, disk, "d")[firstSegmentName])
	appendAndFlushEach(t, l, "9", "10", "11", "12", "13", "14", "15")
	require.Zero(t, trailingZeros(t, disk, "d")[firstSegmentName], "preallocation is not retried immediately")
	appendAndFlushEach(t, l, "16")
	require.Positive(t, trailingZeros(t, disk, "d")[firstSegmentName])
	require.Len(t, readValues(t, l, 0), 17)

	disk.FailNth(logtest.Write, 1, errFull)
	_, err := l.Append(0, batchOf("17"))
	require.ErrorIs(t, err, errFull)
	require.Zero(t, trailingZeros(t, disk, "d")[firstSegmentName], "rolling back a write also removes the zeros")
	appendAndFlushEach(t, l, "17", "18")
	require.Positive(t, trailingZeros(t, disk, "d")[firstSegmentName])
}

// If a failed preallocation cannot be truncated away, the append is rolled back. If the rollback
// fails too, the log fails permanently.
func TestAppendFailsIfPreallocationCannotBeUndone(t *testing.T) {
	errFull := errors.New("no space left on device")
	for cuts := 1; cuts <= 2; cuts++ {
		disk := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, disk, "d", log.Config{})
		appendAndFlushEach(t, l, "0", "1", "2", "3", "4", "5", "6", "7")
		disk.FailNth(logtest.Write, 2, errFull)
		for n := range cuts {
			disk.FailNth(logtest.Truncate, n+1, errFull)
		}
		_, err := l.Append(0, batchOf("8"))
		require.ErrorIs(t, err, errFull)
		require.Equal(t, cuts == 2, errors.Is(err, log.ErrFailed))
		require.Len(t, readValues(t, l, 0), 8)
	}
}

// A closeLogOnWriteFS closes a log in the middle of a write.
type closeLogOnWriteFS struct {
	log.FS
	logToClose *log.Log // log to close during the next write, or nil
}

type closeLogOnWriteFile struct {
	log.File
	fsys *closeLogOnWriteFS
}

func (f *closeLogOnWriteFS) Create(name string) (log.File, error) {
	file, err := f.FS.Create(name)
	return closeLogOnWriteFile{file, f}, err
}

func (f closeLogOnWriteFile) Close() error { return nil }

func (f closeLogOnWriteFile) WriteAt(p []byte, off int64) (int, error) {
	l := f.fsys.logToClose
	if f.fsys.logToClose = nil; l == nil {
		return f.File.WriteAt(p, off)
	}
	n, err := f.File.WriteAt(p[:len(p)/2], off)
	if err == nil {
		err = l.Close()
	}
	if err == nil {
		n, err = f.File.WriteAt(p[len(p)/2:], off+int64(n))
	}
	return n, err
}

// Close must not trim the zeros during an append. That would tear the batch, and recovery would
// report a loss.
func TestCloseDuringAppendDoesNotTearBatch(t *testing.T) {
	fsys := &closeLogOnWriteFS{FS: log.NewMemFS()}
	l := openLog(t, fsys, "d", log.Config{})
	appendAndFlushEach(t, l, make([]string, 10)...)
	require.Positive(t, trailingZeros(t, fsys, "d")[firstSegmentName])
	fsys.logToClose = l
	_, err := l.Append(0, batchOf("last"))
	require.ErrorIs(t, err, log.ErrClosed)

	l, rec, err := log.Open(fsys, "d", log.Config{})
	require.NoError(t, err)
	require.False(t, rec.Lost)
	require.Equal(t, []string{"last"}, readValues(t, l, 10))
	require.NoError(t, l.Close())
}
