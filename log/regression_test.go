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

// Each test here is of what a random script has found once, by the shortest way.

// cutAndKilled returns a disk on which a process died within a cut of eight batches
// to two: the file is cut, but that is not synced.
func cutAndKilled(t *testing.T, cfg log.Config) *logtest.Disk {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", cfg)
	appendTo(t, l, 1, "a", "b", "c", "d", "e", "f", "g", "h")
	_, err := l.Flush()
	require.NoError(t, err)
	d.Inject(logtest.Fault{Op: logtest.Sync, Name: "*.log", Err: errDied})
	require.ErrorIs(t, l.Truncate(2), errDied)
	d.Fail(errDied)
	_ = l.Close()
	d.Revive()
	return d
}

func TestWhatACutHasLeftUnsyncedDoesNotComeBackBehindNewBatches(t *testing.T) {
	d := cutAndKilled(t, log.Config{})
	l := open(t, d, "d", log.Config{})
	require.Equal(t, []string{"a", "b"}, values(t, l, 0))
	appendTo(t, l, 1, "C") // as long as the one before, in the same epoch
	for share := range 2 {
		c, err := d.Clone("d", log.NewMemFS())
		require.NoError(t, err)
		require.NoError(t, c.PowerFailKeeping(float64(share), nil))
		require.Equal(t, []string{"a", "b", "C"}[:2+share], values(t, open(t, c, "d", log.Config{}), 0))
	}
}

func TestWhatACutHasLeftUnsyncedDoesNotComeBackBeforeANewSegment(t *testing.T) {
	cfg := log.Config{SegmentBytes: int64(9 * len(batchOf("a")))}
	d := cutAndKilled(t, cfg)
	l := open(t, d, "d", cfg)
	long := strings.Repeat("x", 10*len(batchOf("a")))
	appendTo(t, l, 1, long)
	_, err := l.Flush()
	require.NoError(t, err)
	d.Fail(errDied)
	_ = l.Close()
	require.NoError(t, d.PowerFail(nil))
	require.Equal(t, []string{"a", "b", long}, values(t, open(t, d, "d", cfg), 0))
}

func TestEpochsOfBatchesThatWereNotWrittenAreForgotten(t *testing.T) {
	at := func(first log.Offset, epoch log.Epoch) log.Batch {
		b := batchOf(fmt.Sprint(first, epoch))
		b.Place(first, epoch)
		return b
	}
	for _, op := range []logtest.Op{logtest.Write, logtest.Rename, logtest.Create} {
		d := logtest.NewDisk(log.NewMemFS())
		l := open(t, d, "d", log.Config{})
		appendTo(t, l, 1, "a", "b")
		require.NoError(t, l.BeginEpoch(2))
		d.Inject(logtest.Fault{Op: op, Every: 1, Err: syscall.ENOSPC})
		_, err := l.Replicate(append(append(at(2, 3), at(3, 3)...), at(4, 6)...))
		require.ErrorIs(t, err, syscall.ENOSPC)
		_, err = l.Append(7, batchOf("x"))
		require.ErrorIs(t, err, syscall.ENOSPC)
		require.EqualValues(t, 2, l.LastEpoch(), "%b", op)
		e, end, ok := l.EndOf(1)
		require.Equal(t, []any{log.Epoch(1), log.Offset(2), true}, []any{e, end, ok})

		// Another leader has another history.
		d.Revive()
		_, err = l.Replicate(at(2, 6))
		require.NoError(t, err)
		require.Equal(t, []string{"a", "b", "2 6"}, values(t, l, 0))
		require.NoError(t, l.Close())
		require.Equal(t, []string{"a", "b", "2 6"}, values(t, open(t, d, "d", log.Config{}), 0))
	}
}

func TestASegmentThatCouldNotBeBegunIsNotThere(t *testing.T) {
	for _, op := range []logtest.Op{logtest.Remove, logtest.Create, logtest.SyncDir} {
		cfg := log.Config{SegmentBytes: 200}
		d := logtest.NewDisk(log.NewMemFS())
		l := open(t, d, "d", cfg)
		appendTo(t, l, 0, "a")
		d.FailNth(op, 1, syscall.EIO)
		long := strings.Repeat("x", 150)
		_, err := l.Append(0, batchOf(long))
		require.ErrorIs(t, err, syscall.EIO)
		if !errors.Is(err, log.ErrFailed) {
			appendTo(t, l, 0, "b", "c") // the first of them goes into the old segment
			require.NoError(t, l.Close())
			require.Equal(t, []string{"a", "b", "c"}, values(t, open(t, d, "d", cfg), 0))
		}
	}
}

func TestNoEpochBeginsBehindTheEndOfALogWhoseCutFailed(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", log.Config{})
	appendTo(t, l, 1, "a", "b", "c")
	appendTo(t, l, 2, "d")
	d.FailNth(logtest.Truncate, 1, syscall.EIO)
	require.ErrorIs(t, l.Truncate(1), log.ErrFailed)
	e, end, ok := l.EndOf(1)
	require.Equal(t, []any{log.Epoch(1), log.Offset(1), true}, []any{e, end, ok})
}

func TestASyncThatFailsWhileALogIsOpenedIsFinal(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", log.Config{})
	appendTo(t, l, 1, "a")
	_, err := l.Flush()
	require.NoError(t, err)
	appendTo(t, l, 1, "b", "c")
	d.Fail(errDied)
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
			require.Greater(t, n, 5, "the note of the loss, the cut, what was found, the names, the flushed end")
			return
		}
		require.ErrorIs(t, err, log.ErrFailed)
		require.ErrorIs(t, err, syscall.EIO)
		require.Empty(t, c.Handles())
	}
}

// The log would go on at a place where its offsets are not.
func TestASegmentThatEndsBeforeTheRecoveryPointIsDamage(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", log.Config{})
	appendTo(t, l, 1, "a", "b", "c")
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

// A segment that has no batch yet may be gone after a crash: its name is synced
// before its first batch. The recovery point must not lie in it alone.
func TestTheRecoveryPointIsNotInASegmentThatMayBeGone(t *testing.T) {
	now := time.Unix(0, 0)
	cfg := log.Config{SegmentBytes: 200, Now: func() time.Time { return now }}
	long := strings.Repeat("x", 150)
	for name, roll := range map[string]func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log{
		"its checkpoint found no room": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			d.Inject(logtest.Fault{Op: logtest.Write, Name: "*.tmp", Err: syscall.ENOSPC})
			_, err := l.Append(2, batchOf(long))
			require.ErrorIs(t, err, syscall.ENOSPC)
			return l
		},
		"its process died": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			_, err := l.Flush()
			require.NoError(t, err)
			d.Inject(logtest.Fault{Op: logtest.SyncDir, Err: errDied})
			_, err = l.Append(1, batchOf(long))
			require.ErrorIs(t, err, errDied)
			d.Fail(errDied)
			_ = l.Close()
			d.Revive()
			return open(t, d, "d", cfg)
		},
		"a checkpoint flushed all before it": func(t *testing.T, d *logtest.Disk, l *log.Log) *log.Log {
			require.NoError(t, l.Roll())
			for range 2 {
				now = now.Add(time.Hour)
				require.NoError(t, l.Checkpoint())
			}
			require.Equal(t, l.End(), l.Flushed())
			d.Fail(errDied)
			_ = l.Close()
			require.NoError(t, d.PowerFail(nil))
			return open(t, d, "d", cfg)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			l := open(t, d, "d", cfg)
			appendTo(t, l, 1, "a", "b")
			l = roll(t, d, l)
			require.NoError(t, l.Close())
			require.NoError(t, d.PowerFail(nil))
			require.Equal(t, []string{"a", "b"}, values(t, open(t, d, "d", cfg), 0))
		})
	}
}

// A segment that is missing is no torn tail of the one before it.
func TestAMissingSegmentAtTheRecoveryPointIsDamage(t *testing.T) {
	cfg := log.Config{SegmentBytes: 200}
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", cfg)
	appendTo(t, l, 1, "a", "b", strings.Repeat("x", 150))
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
	require.Equal(t, before, d.Used(), "nothing was cut")
}

func TestWhatIsFlushedAfterAResetThatWasCutShortIsThere(t *testing.T) {
	for n := 1; ; n++ {
		d := logtest.NewDisk(log.NewMemFS())
		l := open(t, d, "d", log.Config{})
		appendTo(t, l, 1, "a", "b")
		d.Crash(n)
		if l.Reset(7) == nil {
			require.Greater(t, n, 5)
			return
		}
		require.NoError(t, d.PowerFail(nil))
		l = open(t, d, "d", log.Config{})
		start := l.End()
		appendTo(t, l, 1, "c")
		_, err := l.Flush()
		require.NoError(t, err)
		require.NoError(t, d.PowerFail(nil))
		require.Equal(t, []string{"c"}, values(t, open(t, d, "d", log.Config{}), start))
	}
}

// A read that came to nothing for ever would hold its reader up for ever.
func TestABatchThatReachesIntoTheNextSegmentIsDamage(t *testing.T) {
	fsys, cfg := log.NewMemFS(), log.Config{SegmentBytes: 200, Memory: log.NewMemory(1)}
	l := open(t, fsys, "d", cfg)
	appendTo(t, l, 1, "a", "b", strings.Repeat("x", 150))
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
	l = open(t, fsys, "d", cfg)
	require.EqualValues(t, 3, l.End())
	_, err = l.Read(1, 3, 1)
	c, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{name, at, log.Offset(1)}, []any{c.File, c.At, c.Offset})
}

func TestWhatCouldNotBeRemovedIsNotThereAfterAReset(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", smallSegments)
	fill(t, l, 60)
	d.FailNth(logtest.Remove, 2, syscall.EIO)
	require.ErrorIs(t, l.DeleteBefore(100), syscall.EIO)
	require.Equal(t, log.Offset(100), l.Start())
	require.NoError(t, l.Reset(10)) // below what is left on the disk
	fill(t, l, 2)
	want := values(t, l, 10)
	require.NoError(t, l.Close())
	l, rec, err := log.Open(d, "d", smallSegments)
	require.NoError(t, err)
	require.False(t, rec.Lost)
	require.Equal(t, want, values(t, l, 10))
	require.NoError(t, l.Close())
}

// A log that a crash caught within a reset is sound: it is to be forgotten.
func TestALookAtALogThatIsBeingReset(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", smallSegments)
	fill(t, l, 20)
	_, err := l.Flush()
	require.NoError(t, err)
	d.Inject(logtest.Fault{Op: logtest.Remove, Every: 1, Err: errDied})
	require.ErrorIs(t, l.Reset(1000), errDied)
	_ = l.Close()
	d.Revive()

	v, _, err := log.View(d, "d", smallSegments)
	require.NoError(t, err)
	require.Equal(t, []log.Offset{1000, 1000}, []log.Offset{v.Start(), v.End()})
	require.NoError(t, v.Close())
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Equal(t, log.Report{Start: 1000, End: 1000}, r)
	fixed, err := log.Repair(d, "d", smallSegments)
	require.NoError(t, err)
	require.Equal(t, log.Repairs{End: 1000}, fixed)
	l, found, err := log.Open(d, "d", smallSegments)
	require.NoError(t, err)
	require.False(t, found.Lost)
	require.EqualValues(t, 1000, l.Start())
	require.NoError(t, l.Close())
	require.Empty(t, d.Handles())
}

// A bit of a header decides nothing that is for good, before the checksum was asked.
func TestDeleteBeforeDoesNotTrustAHeader(t *testing.T) {
	cfg := log.Config{SegmentBytes: 800}
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", cfg)
	fill(t, l, 30)
	require.NoError(t, l.Close())
	names := files(t, d, ".log")
	require.NoError(t, d.FlipBit("d/"+names[0], 26, 2)) // its last offset is 5, and not 1
	l = open(t, d, "d", cfg)
	err := l.DeleteBefore(4)
	bad, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{names[0], int64(0), log.Offset(0)}, []any{bad.File, bad.At, bad.Offset})
	require.Zero(t, l.Start())
	require.NoError(t, l.Close())

	// What is damaged leaves with its segment, as before.
	require.NoError(t, d.FlipBit("d/"+names[1], 26, 2))
	l = open(t, d, "d", cfg)
	next, err := strconv.ParseInt(strings.TrimSuffix(names[1], ".log"), 10, 64)
	require.NoError(t, err)
	require.NoError(t, l.DeleteBefore(log.Offset(next)))
	require.EqualValues(t, next, l.Start())
	require.Equal(t, names[1:], files(t, d, ".log"))
}

// Of a sealed segment that has lost its end, a cut would make a log that is shorter than
// what it was asked for: what is missing may have been acknowledged.
func TestACutIntoWhatIsMissingIsDamage(t *testing.T) {
	cfg := log.Config{SegmentBytes: 800}
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", cfg)
	fill(t, l, 30)
	require.NoError(t, l.Close())
	name := files(t, d, ".log")[0]
	f, err := d.Open("d/" + name)
	require.NoError(t, err)
	n := int64(len(timed(1000, 1005)))
	require.NoError(t, f.Truncate(2*n))
	require.NoError(t, f.Close())
	l = open(t, d, "d", cfg)
	before := files(t, d, "")
	err = l.Truncate(8)
	bad, ok := errors.AsType[*log.CorruptError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, []any{name, 2 * n, log.Offset(4)}, []any{bad.File, bad.At, bad.Offset})
	require.EqualValues(t, 60, l.End())
	require.Equal(t, before, files(t, d, ""))
	require.NoError(t, l.Truncate(4), "up to there it is sound")
	require.EqualValues(t, 4, l.End())
	appendTo(t, l, 9, "x")
	require.Len(t, values(t, l, 0), 5)
}

// However long a file has become, no more of it is read than it can have to say.
func TestSmallFilesThatHaveGrown(t *testing.T) {
	d, want := closedLog(t)
	for _, suffix := range []string{"index", "flushed"} { // both of each segment; the flushed end
		for _, name := range files(t, d, suffix) {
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
	l := open(t, d, "d", smallSegments)
	require.Equal(t, want[22:], values(t, l, 22))
	runtime.ReadMemStats(&after)
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(8<<20))
}

// What a crash has left of a seal, or of a snapshot of producers, does not stay for good.
func TestUnfinishedFilesAreRemoved(t *testing.T) {
	for name, reuse := range map[string]func(d *logtest.Disk) error{
		"Open":     func(d *logtest.Disk) error { return open(t, d, "d", smallSegments).Close() },
		"SetAside": func(d *logtest.Disk) error { return log.SetAside(d, "d") },
	} {
		d := logtest.NewDisk(log.NewMemFS())
		for _, pattern := range []string{"*.sum.tmp", "*.snapshot.tmp"} {
			d.Inject(logtest.Fault{Op: logtest.Rename, Name: pattern, Every: 1, Err: errDied})
		}
		l := open(t, d, "d", smallSegments)
		var b log.Builder
		b.Identify(7, 0, 0)
		b.Append(1000, nil, []byte("v"), nil)
		_, err := l.Append(0, b.Build())
		require.NoError(t, err)
		fill(t, l, 20)
		_ = l.Close()
		d.Revive()
		require.Greater(t, len(files(t, d, ".sum.tmp")), 1, name)
		require.NotEmpty(t, files(t, d, ".snapshot.tmp"), name)
		require.NoError(t, reuse(d))
		require.Empty(t, files(t, d, ".tmp"), name)
	}
}

// One sealed segment stays open beside the active one, whatever is removed meanwhile.
func TestOneSealedSegmentStaysOpen(t *testing.T) {
	for name, remove := range map[string]func(l *log.Log) error{
		"at the front": func(l *log.Log) error { return l.DeleteBefore(2) },
		"at the end":   func(l *log.Log) error { return l.Truncate(l.End() - 30) },
	} {
		d := logtest.NewDisk(log.NewMemFS())
		l := open(t, d, "d", log.Config{SegmentBytes: 800, Memory: log.NewMemory(0)})
		fill(t, l, 50)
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

func TestARepairKeepsTheProducersAndWhatEarlierOnesSetAside(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := open(t, d, "d", log.Config{})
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
		l = open(t, d, "d", log.Config{})
		first, twice, err := l.CheckProducer(batch(i - 1))
		require.NoError(t, err)
		require.True(t, twice)
		require.EqualValues(t, i-1, first)
	}
	require.Len(t, aside, 2)
}

func TestNoOffsetBehindTheLast(t *testing.T) {
	l := open(t, log.NewMemFS(), "d", log.Config{})
	require.NoError(t, l.Reset(math.MaxInt64-2))
	_, err := l.Append(0, batchOf("a", "b", "c"))
	require.ErrorIs(t, err, log.ErrOutOfOrder)
	b := batchOf("a", "b", "c")
	b.Place(math.MaxInt64-2, 0)
	_, err = l.Replicate(b)
	require.Error(t, err)
	appendTo(t, l, 0, "a")
	require.Equal(t, log.Offset(math.MaxInt64-1), l.End())
}

func TestEpochsDoNotFallThoughAllRecordsWereRemoved(t *testing.T) {
	m := log.NewMemFS()
	l := open(t, m, "d", log.Config{})
	appendTo(t, l, 5, "a", "b")
	require.NoError(t, l.DeleteBefore(2))
	b := batchOf("c")
	b.Place(2, 3)
	_, err := l.Replicate(b)
	require.ErrorIs(t, err, log.ErrOutOfOrder)
}

// Of a log that was shortened at the front, and then cut to nothing, the last epoch is that
// of what is gone, however its records lay in files.
func TestALogThatWasCutToNothingKnowsItsLastEpoch(t *testing.T) {
	for _, size := range []int64{1, 1 << 20} {
		for _, again := range []bool{false, true} {
			m, cfg := log.NewMemFS(), log.Config{SegmentBytes: size}
			l := open(t, m, "d", cfg)
			for epoch := range log.Epoch(4) {
				appendTo(t, l, epoch, "a", "b")
			}
			require.NoError(t, l.DeleteBefore(4))
			if again {
				require.NoError(t, l.Close())
				l = open(t, m, "d", cfg)
			}
			require.NoError(t, l.Truncate(4))
			require.EqualValues(t, 1, l.LastEpoch(), "segments of %d, opened again: %v", size, again)
			e, end, ok := l.EndOf(1)
			require.Equal(t, []any{log.Epoch(1), log.Offset(4), true}, []any{e, end, ok})
		}
	}
}

// An index that does not fit its seal is made again, whatever was asked first.
func TestAnIndexIsMadeAgain(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	cfg := log.Config{SegmentBytes: 2000, IndexInterval: 100, Memory: log.NewMemory(0)}
	l := open(t, d, "d", cfg)
	for range 40 {
		appendTo(t, l, 0, strings.Repeat("x", 50))
	}
	require.NoError(t, l.Close())
	require.NoError(t, d.FlipBit("d/00000000000000000000.index", 3, 1))
	l = open(t, d, "d", cfg)
	_, err := l.Size()
	require.NoError(t, err)
	_, err = l.Read(10, l.End(), 10)
	require.NoError(t, err)
	require.NoError(t, l.Close())
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, r.Hints)
}
