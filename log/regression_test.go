package log_test

import (
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// Each test in this file is a minimal reproduction of a bug that a randomized test found.

// killedDuringTruncate returns a disk whose process died while truncating a log from eight batches
// to two. The segment file has been truncated but not synced.
func killedDuringTruncate(t *testing.T, cfg log.Config) *logtest.Disk {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", cfg)
	appendValues(t, l, 1, "a", "b", "c", "d", "e", "f", "g", "h")
	_, err := l.Flush()
	require.NoError(t, err)
	d.Inject(logtest.Fault{Op: logtest.Sync, Name: "*.log", Err: errProcessDied})
	require.ErrorIs(t, l.Truncate(2), errProcessDied)
	d.Fail(errProcessDied)
	_ = l.Close()
	d.Revive()
	return d
}

func TestTruncatedBatchesDoNotReappearAfterNewBatches(t *testing.T) {
	d := killedDuringTruncate(t, log.Config{})
	l := openLog(t, d, "d", log.Config{})
	require.Equal(t, []string{"a", "b"}, readValues(t, l, 0))
	appendValues(t, l, 1, "C") // same size and epoch as the batch that it replaces
	for share := range 2 {
		c, err := d.Clone("d", log.NewMemFS())
		require.NoError(t, err)
		require.NoError(t, c.PowerFailKeeping(float64(share), nil))
		require.Equal(t, []string{"a", "b", "C"}[:2+share], readValues(t, openLog(t, c, "d", log.Config{}), 0))
	}
}

func TestTruncatedBatchesDoNotReappearBeforeNewSegment(t *testing.T) {
	cfg := log.Config{SegmentBytes: int64(9 * len(batchOf("a")))}
	d := killedDuringTruncate(t, cfg)
	l := openLog(t, d, "d", cfg)
	long := strings.Repeat("x", 10*len(batchOf("a")))
	appendValues(t, l, 1, long)
	_, err := l.Flush()
	require.NoError(t, err)
	d.Fail(errProcessDied)
	_ = l.Close()
	require.NoError(t, d.PowerFail(nil))
	require.Equal(t, []string{"a", "b", long}, readValues(t, openLog(t, d, "d", cfg), 0))
}

func TestFailedWriteRollsBackEpochs(t *testing.T) {
	at := func(first log.Offset, epoch log.Epoch) log.Batch {
		b := batchOf(fmt.Sprint(first, epoch))
		b.Place(first, epoch)
		return b
	}
	for _, op := range []logtest.Op{logtest.Write, logtest.Rename, logtest.Create} {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		appendValues(t, l, 1, "a", "b")
		require.NoError(t, l.BeginEpoch(2))
		d.Inject(logtest.Fault{Op: op, Every: 1, Err: syscall.ENOSPC})
		_, err := l.Replicate(append(append(at(2, 3), at(3, 3)...), at(4, 6)...))
		require.ErrorIs(t, err, syscall.ENOSPC)
		_, err = l.Append(7, batchOf("x"))
		require.ErrorIs(t, err, syscall.ENOSPC)
		require.EqualValues(t, 2, l.LastEpoch(), "%b", op)
		e, end, ok := l.EndOf(1)
		require.Equal(t, []any{log.Epoch(1), log.Offset(2), true}, []any{e, end, ok})

		// A different leader may have a different epoch history.
		d.Revive()
		_, err = l.Replicate(at(2, 6))
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "2 6"}, readValues(t, l, 0))
		require.NoError(t, l.Close())
		require.Equal(t, []string{"a", "b", "2 6"}, readValues(t, openLog(t, d, "d", log.Config{}), 0))
	}
}

func TestFailedRollLeavesNoSegment(t *testing.T) {
	for _, op := range []logtest.Op{logtest.Remove, logtest.Create, logtest.SyncDir} {
		cfg := log.Config{SegmentBytes: 200}
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", cfg)
		appendValues(t, l, 0, "a")
		d.FailNth(op, 1, syscall.EIO)
		long := strings.Repeat("x", 150)
		_, err := l.Append(0, batchOf(long))
		require.ErrorIs(t, err, syscall.EIO)
		if !errors.Is(err, log.ErrFailed) {
			appendValues(t, l, 0, "b", "c") // the first of these fits in the old segment
			require.NoError(t, l.Close())
			require.Equal(t, []string{"a", "b", "c"}, readValues(t, openLog(t, d, "d", cfg), 0))
		}
	}
}

func TestFailedTruncateLeavesNoEpochBeyondEnd(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{})
	appendValues(t, l, 1, "a", "b", "c")
	appendValues(t, l, 2, "d")
	d.FailNth(logtest.Truncate, 1, syscall.EIO)
	require.ErrorIs(t, l.Truncate(1), log.ErrFailed)
	e, end, ok := l.EndOf(1)
	require.Equal(t, []any{log.Epoch(1), log.Offset(1), true}, []any{e, end, ok})
}

func TestFailedSyncDuringOpenIsPermanent(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{})
	appendValues(t, l, 1, "a")
	_, err := l.Flush()
	require.NoError(t, err)
	appendValues(t, l, 1, "b", "c")
	d.Fail(errProcessDied)
	d.Revive()
	name := "d/00000000000000000000.log"
	f, err := d.Open(name)
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	require.NoError(t, f.Close())
	require.NoError(t, d.FlipBit(name, size-1, 0))
	for n := 1; ; n++ {
		c, err := d.Clone(".", log.NewMemFS())
		require.NoError(t, err)
		c.FailNth(logtest.Sync|logtest.SyncDir, n, syscall.EIO)
		_, _, err = log.Open(c, "d", log.Config{})
		if err == nil {
			require.Greater(t, n, 5, "Open syncs the loss marker, the truncation, the recovered batches, the directory and the checkpoint")
			return
		}
		require.ErrorIs(t, err, log.ErrFailed)
		require.ErrorIs(t, err, syscall.EIO)
		require.Empty(t, c.Handles())
	}
}

// Open must fail, or the log would continue at a file position that does not match its offsets.
func TestSegmentEndingBeforeRecoveryPointIsCorrupt(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{})
	appendValues(t, l, 1, "a", "b", "c")
	require.NoError(t, l.Close())
	name := "00000000000000000000.log"
	f, err := d.Open("d/" + name)
	require.NoError(t, err)
	size := int64(2 * len(batchOf("a")))
	require.NoError(t, f.Truncate(size))
	require.NoError(t, f.Close())
	_, _, err = log.Open(d, "d", log.Config{})
	c, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{name, size}, []any{c.File, c.At})
}

// An empty segment may disappear in a crash, because its directory entry is synced only before its
// first batch. Recovery must not depend on such a segment to find the recovery point.
func TestRecoveryPointSurvivesLossOfEmptySegment(t *testing.T) {
	now := time.Unix(0, 0)
	cfg := log.Config{SegmentBytes: 200, Now: func() time.Time { return now }}
	long := strings.Repeat("x", 150)
	for name, roll := range map[string]func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log{
		"the epoch checkpoint hit a full disk": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			d.Inject(logtest.Fault{Op: logtest.Write, Name: "*.tmp", Err: syscall.ENOSPC})
			_, err := l.Append(2, batchOf(long))
			require.ErrorIs(t, err, syscall.ENOSPC)
			return l
		},
		"the process died during the roll": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			_, err := l.Flush()
			require.NoError(t, err)
			d.Inject(logtest.Fault{Op: logtest.SyncDir, Err: errProcessDied})
			_, err = l.Append(1, batchOf(long))
			require.ErrorIs(t, err, errProcessDied)
			d.Fail(errProcessDied)
			_ = l.Close()
			d.Revive()
			return openLog(t, d, "d", cfg)
		},
		"Checkpoint flushed all earlier segments": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			require.NoError(t, l.Roll())
			for range 2 {
				now = now.Add(time.Hour)
				require.NoError(t, l.Checkpoint())
			}
			require.Equal(t, l.End(), l.Flushed())
			d.Fail(errProcessDied)
			_ = l.Close()
			require.NoError(t, d.PowerFail(nil))
			return openLog(t, d, "d", cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			l := openLog(t, d, "d", cfg)
			appendValues(t, l, 1, "a", "b")
			l = roll(t, d, l)
			require.NoError(t, l.Close())
			require.NoError(t, d.PowerFail(nil))
			require.Equal(t, []string{"a", "b"}, readValues(t, openLog(t, d, "d", cfg), 0))
		})
	}
}

// A missing segment must not be mistaken for a torn tail of the previous segment.
func TestMissingSegmentAtRecoveryPointIsCorruption(t *testing.T) {
	cfg := log.Config{SegmentBytes: 200}
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", cfg)
	appendValues(t, l, 1, "a", "b", strings.Repeat("x", 150))
	_, err := l.Flush()
	require.NoError(t, err)
	require.NoError(t, l.Truncate(2))
	require.NoError(t, l.Close())
	name := "00000000000000000002.log"
	require.NoError(t, d.Remove("d/"+name))
	before := d.Used()
	_, _, err = log.Open(d, "d", cfg)
	c, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, name, c.File)
	require.Equal(t, before, d.Used(), "nothing was truncated")
}

func TestFlushAfterInterruptedResetIsDurable(t *testing.T) {
	for n := 1; ; n++ {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		appendValues(t, l, 1, "a", "b")
		d.Crash(n)
		if l.Reset(7) == nil {
			require.Greater(t, n, 5)
			return
		}
		require.NoError(t, d.PowerFail(nil))
		l = openLog(t, d, "d", log.Config{})
		start := l.End()
		appendValues(t, l, 1, "c")
		_, err := l.Flush()
		require.NoError(t, err)
		require.NoError(t, d.PowerFail(nil))
		require.Equal(t, []string{"c"}, readValues(t, openLog(t, d, "d", log.Config{}), start))
	}
}

// The read must fail, because a reader would retry an empty result forever.
func TestBatchOverlappingNextSegmentIsCorrupt(t *testing.T) {
	fsys, cfg := log.NewMemFS(), log.Config{SegmentBytes: 200, Memory: log.NewMemory(1)}
	l := openLog(t, fsys, "d", cfg)
	appendValues(t, l, 1, "a", "b", strings.Repeat("x", 150))
	require.NoError(t, l.Close())
	name := "00000000000000000000.log"
	f, err := fsys.Open("d/" + name)
	require.NoError(t, err)
	b := batchOf("b", "c")
	b.Place(1, 1)
	at := int64(len(batchOf("a")))
	_, err = f.WriteAt(b, at)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	l = openLog(t, fsys, "d", cfg)
	require.EqualValues(t, 3, l.End())
	_, err = l.Read(1, 3, 1)
	c, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{name, at, log.Offset(1)}, []any{c.File, c.At, c.Offset})
}

func TestResetRemovesSegmentsLeftByFailedDelete(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 60)
	d.FailNth(logtest.Remove, 2, syscall.EIO)
	require.ErrorIs(t, l.DeleteBefore(100), syscall.EIO)
	require.Equal(t, log.Offset(100), l.Start())
	require.NoError(t, l.Reset(10)) // below the segments that could not be removed
	appendBatches(t, l, 2)
	want := readValues(t, l, 10)
	require.NoError(t, l.Close())
	l, rec, err := log.Open(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.False(t, rec.Lost)
	require.Equal(t, want, readValues(t, l, 10))
	require.NoError(t, l.Close())
}

// A log whose reset was interrupted is not corrupt. View, Verify and Repair treat it as already
// reset.
func TestInterruptedLogResetIsNotTreatedAsCorruption(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 20)
	_, err := l.Flush()
	require.NoError(t, err)
	d.Inject(logtest.Fault{Op: logtest.Remove, Every: 1, Err: errProcessDied})
	require.ErrorIs(t, l.Reset(1000), errProcessDied)
	_ = l.Close()
	d.Revive()

	v, _, err := log.View(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.Equal(t, []log.Offset{1000, 1000}, []log.Offset{v.Start(), v.End()})
	require.NoError(t, v.Close())
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Equal(t, log.Report{Start: 1000, End: 1000}, r)
	fixed, err := log.Repair(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.Equal(t, log.Repairs{End: 1000}, fixed)
	l, found, err := log.Open(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.False(t, found.Lost)
	require.EqualValues(t, 1000, l.Start())
	require.NoError(t, l.Close())
	require.Empty(t, d.Handles())
}

// DeleteBefore must verify a batch's checksum before it bases a permanent decision on the header.
func TestDeleteBeforeVerifiesBatchChecksum(t *testing.T) {
	cfg := log.Config{SegmentBytes: 800}
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", cfg)
	appendBatches(t, l, 30)
	require.NoError(t, l.Close())
	names := listFiles(t, d, ".log")
	require.NoError(t, d.FlipBit("d/"+names[0], 26, 2)) // changes the batch's last offset from 1 to 5
	l = openLog(t, d, "d", cfg)
	err := l.DeleteBefore(4)
	bad, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{names[0], int64(0), log.Offset(0)}, []any{bad.File, bad.At, bad.Offset})
	require.Zero(t, l.Start())
	require.NoError(t, l.Close())

	// Corruption does not prevent the deletion of whole segments, including a corrupt one.
	require.NoError(t, d.FlipBit("d/"+names[1], 26, 2))
	l = openLog(t, d, "d", cfg)
	next, err := strconv.ParseInt(strings.TrimSuffix(names[1], ".log"), 10, 64)
	require.NoError(t, err)
	require.NoError(t, l.DeleteBefore(log.Offset(next)))
	require.EqualValues(t, next, l.Start())
	require.Equal(t, names[1:], listFiles(t, d, ".log"))
}

// If a full segment has lost its end, truncating into the missing range would leave the log shorter
// than requested. That must fail, because the missing records may have been acknowledged.
func TestTruncateIntoMissingDataReportsCorruption(t *testing.T) {
	cfg := log.Config{SegmentBytes: 800}
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", cfg)
	appendBatches(t, l, 30)
	require.NoError(t, l.Close())
	name := listFiles(t, d, ".log")[0]
	f, err := d.Open("d/" + name)
	require.NoError(t, err)
	n := int64(len(batchWithTimestamps(1000, 1005)))
	require.NoError(t, f.Truncate(2*n))
	require.NoError(t, f.Close())
	l = openLog(t, d, "d", cfg)
	before := listFiles(t, d, "")
	err = l.Truncate(8)
	bad, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{name, 2 * n, log.Offset(4)}, []any{bad.File, bad.At, bad.Offset})
	require.EqualValues(t, 60, l.End())
	require.Equal(t, before, listFiles(t, d, ""))
	require.NoError(t, l.Truncate(4), "the log is intact up to this offset")
	require.EqualValues(t, 4, l.End())
	appendValues(t, l, 9, "x")
	require.Len(t, readValues(t, l, 0), 5)
}

// However large a metadata file has become, no more of it is read than its valid contents could
// need.
func TestOversizedMetadataFilesAreNotReadInFull(t *testing.T) {
	d, want := diskWithClosedLog(t)
	for _, suffix := range []string{"index", "flushed"} { // "index" matches both kinds of index
		for _, name := range listFiles(t, d, suffix) {
			f, err := d.Open("d/" + name)
			require.NoError(t, err)
			require.NoError(t, f.Truncate(8<<20))
			require.NoError(t, f.Close())
		}
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, r.Damage)
	l := openLog(t, d, "d", smallSegmentsConfig)
	require.Equal(t, want[22:], readValues(t, l, 22))
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8<<20))
}

// Temporary files that a crash leaves behind from seals and producer snapshots are cleaned up.
func TestLeftoverTemporaryFilesAreRemoved(t *testing.T) {
	for name, reuse := range map[string]func(d *logtest.Disk) error{
		"Open":     func(d *logtest.Disk) error { return openLog(t, d, "d", smallSegmentsConfig).Close() },
		"SetAside": func(d *logtest.Disk) error { return log.SetAside(d, "d") },
	} {
		d := logtest.NewDisk(log.NewMemFS())
		for _, pattern := range []string{"*.sum.tmp", "*.snapshot.tmp"} {
			d.Inject(logtest.Fault{Op: logtest.Rename, Name: pattern, Every: 1, Err: errProcessDied})
		}
		l := openLog(t, d, "d", smallSegmentsConfig)
		var b log.Builder
		b.Identify(7, 0, 0)
		b.Append(1000, nil, []byte("v"), nil)
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
		appendBatches(t, l, 20)
		_ = l.Close()
		d.Revive()
		require.Greater(t, len(listFiles(t, d, ".sum.tmp")), 1, name)
		require.NotEmpty(t, listFiles(t, d, ".snapshot.tmp"), name)
		require.NoError(t, reuse(d))
		require.Empty(t, listFiles(t, d, ".tmp"), name)
	}
}

// Exactly one full segment stays open in addition to the active one, even after segments have been
// removed.
func TestOnlyOneInactiveSegmentFileStaysOpen(t *testing.T) {
	for name, remove := range map[string]func(l *log.Log) error{
		"at the front": func(l *log.Log) error { return l.DeleteBefore(2) },
		"at the end":   func(l *log.Log) error { return l.Truncate(l.End() - 30) },
	} {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{SegmentBytes: 800, Memory: log.NewMemory(0)})
		appendBatches(t, l, 50)
		_, err := l.Flush()
		require.NoError(t, err)
		_, err = l.Read(2, l.End(), 100)
		require.NoError(t, err)
		require.NoError(t, remove(l), name)
		_, err = l.Read(30, l.End(), 100)
		require.NoError(t, err)
		open := slices.DeleteFunc(d.Handles(), func(n string) bool { return !strings.HasSuffix(n, ".log") })
		require.Len(t, open, 2, name)
	}
}

func TestRepairKeepsProducerStateAndEarlierQuarantinedFiles(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{})
	batch := func(sequence int32) log.Batch {
		var b log.Builder
		b.Identify(7, 0, sequence)
		b.Append(1000, nil, []byte("v"), nil)
		return b.Build()
	}
	for i := range int32(4) {
		_, err := l.Append(0, batch(i))
		require.NoError(t, err)
	}
	n := int64(len(batch(0)))
	aside := map[string]bool{}
	for i := int32(3); i > 1; i-- {
		require.NoError(t, l.Close())
		require.NoError(t, d.FlipBit("d/00000000000000000000.log", int64(i)*n+30, 1))
		r, err := log.Repair(d, "d", log.Config{})
		require.NoError(t, err)
		require.EqualValues(t, i, r.End)
		for _, name := range r.Aside {
			require.False(t, aside[name], "%s is taken", name)
			require.Contains(t, name, ".damaged")
			aside[name] = true
		}
		l = openLog(t, d, "d", log.Config{})
		first, twice, err := l.CheckProducer(batch(i - 1))
		require.NoError(t, err)
		require.True(t, twice)
		require.EqualValues(t, i-1, first)
	}
	require.Len(t, aside, 2)
}

func TestAppendRejectsOffsetOverflow(t *testing.T) {
	l := openLog(t, log.NewMemFS(), "d", log.Config{})
	require.NoError(t, l.Reset(math.MaxInt64-2))
	_, err := l.Append(0, batchOf("a", "b", "c"))
	require.ErrorIs(t, err, log.ErrOutOfOrder)
	b := batchOf("a", "b", "c")
	b.Place(math.MaxInt64-2, 0)
	_, err = l.Replicate(b)
	require.Error(t, err)
	appendValues(t, l, 0, "a")
	require.Equal(t, log.Offset(math.MaxInt64-1), l.End())
}

func TestOlderEpochIsRejectedAfterAllRecordsAreDeleted(t *testing.T) {
	m := log.NewMemFS()
	l := openLog(t, m, "d", log.Config{})
	appendValues(t, l, 5, "a", "b")
	require.NoError(t, l.DeleteBefore(2))
	b := batchOf("c")
	b.Place(2, 3)
	_, err := l.Replicate(b)
	require.ErrorIs(t, err, log.ErrOutOfOrder)
}

// If retention and then a truncation leave a log empty, its last epoch is that of the last deleted
// record, regardless of the segment boundaries.
func TestLogTruncatedToEmptyKeepsLastEpoch(t *testing.T) {
	for _, size := range []int64{1, 1 << 20} {
		for _, again := range []bool{false, true} {
			m, cfg := log.NewMemFS(), log.Config{SegmentBytes: size}
			l := openLog(t, m, "d", cfg)
			for epoch := range log.Epoch(4) {
				appendValues(t, l, epoch, "a", "b")
			}
			require.NoError(t, l.DeleteBefore(4))
			if again {
				require.NoError(t, l.Close())
				l = openLog(t, m, "d", cfg)
			}
			require.NoError(t, l.Truncate(4))
			require.EqualValues(t, 1, l.LastEpoch(), "segments of %d, opened again: %v", size, again)
			e, end, ok := l.EndOf(1)
			require.Equal(t, []any{log.Epoch(1), log.Offset(4), true}, []any{e, end, ok})
		}
	}
}

// An index that does not match its seal is rebuilt, even if Size has loaded the seal first.
func TestCorruptIndexIsRebuilt(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	cfg := log.Config{SegmentBytes: 2000, IndexInterval: 100, Memory: log.NewMemory(0)}
	l := openLog(t, d, "d", cfg)
	for range 40 {
		appendValues(t, l, 0, strings.Repeat("x", 50))
	}
	require.NoError(t, l.Close())
	require.NoError(t, d.FlipBit("d/00000000000000000000.index", 3, 1))
	l = openLog(t, d, "d", cfg)
	_, err := l.Size()
	require.NoError(t, err)
	_, err = l.Read(10, l.End(), 10)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, r.Hints)
}
