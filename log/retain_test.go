package log_test

import (
	"fmt"
	"math/rand"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// smallSegmentsConfig configures segments that hold about eight of the batches that appendBatches
// writes.
var smallSegmentsConfig = log.Config{SegmentBytes: 800, IndexInterval: 150, Memory: log.NewMemory(300)}

// batchWithTimestamps returns a batch with one record per timestamp. Each value contains its
// timestamp.
func batchWithTimestamps(times ...int64) log.Batch {
	var b log.Builder
	for _, t := range times {
		b.Append(t, nil, fmt.Appendf(nil, "at %d", t), nil)
	}
	return b.Build()
}

// appendBatches appends batches of two records, with timestamps that start at 1000 and a new epoch
// every 20 batches.
func appendBatches(t testing.TB, l *log.Log, batches int) {
	for i := range batches {
		_, err := l.Append(max(log.Epoch(i/20), l.LastEpoch()), batchWithTimestamps(int64(1000+10*i), int64(1005+10*i)))
		require.NoError(t, err)
	}
}

// appendedBatchSize is the size of a batch of appendBatches.
var appendedBatchSize = int64(len(batchWithTimestamps(1000, 1005)))

// logWithSegmentsOf returns an unflushed log in "d" with one segment for each count of batches.
// Its clock stands still.
func logWithSegmentsOf(t *testing.T, batches ...int) (*logtest.Disk, *log.Log) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", log.Config{Now: tickingClock(0)})
	for _, n := range batches {
		require.NoError(t, l.Roll())
		appendBatches(t, l, n)
	}
	return d, l
}

func segmentFileAt(base log.Offset) string {
	return filepath.Join("d", fmt.Sprintf("%020d.log", base))
}

// countCallsOnFiles counts the following calls of ops on the names that have the given suffix.
func countCallsOnFiles(d *logtest.Disk, ops logtest.Op, suffix string) *int {
	var calls int
	d.Before(func(op logtest.Op, name string) {
		if op&ops != 0 && strings.HasSuffix(name, suffix) {
			calls++
		}
	})
	return &calls
}

// listFiles returns the names in directory "d" that have the given suffix.
func listFiles(t testing.TB, fsys log.FS, suffix string) []string {
	names, err := fsys.ReadDir("d")
	require.NoError(t, err)
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, suffix) })
}

// shutDownAndReopen stops a log in the way that how names, which is one of shutdownModes, and opens
// it again.
func shutDownAndReopen(t testing.TB, d *logtest.Disk, l *log.Log, how string, cfg log.Config) *log.Log {
	switch how {
	case "closed":
		require.NoError(t, l.Close())
	case "killed":
		d.Fail(logtest.ErrCrashed)
		_ = l.Close()
		d.Revive()
	case "power failed":
		_, err := l.Flush()
		require.NoError(t, err)
		d.Fail(logtest.ErrCrashed)
		_ = l.Close()
		require.NoError(t, d.PowerFail(nil))
	}
	return openLog(t, d, "d", cfg)
}

var shutdownModes = []string{"closed", "killed", "power failed"}

func TestDeleteBeforeAlignsStartToBatchAndRemovesSegments(t *testing.T) {
	for _, how := range shutdownModes {
		t.Run(how, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			l := openLog(t, d, "d", smallSegmentsConfig)
			appendBatches(t, l, 50)
			before := listFiles(t, d, ".log")
			_, err := l.Flush()
			require.NoError(t, err)

			require.NoError(t, l.DeleteBefore(61), "in the middle of a batch")
			require.Equal(t, log.Offset(60), l.Start())
			require.NoError(t, l.DeleteBefore(40), "below the start")
			require.Equal(t, log.Offset(60), l.Start())
			require.ErrorIs(t, l.DeleteBefore(101), log.ErrOutOfRange)
			_, err = l.Read(59, 100, 100)
			require.ErrorIs(t, err, log.ErrOutOfRange)
			require.Less(t, len(listFiles(t, d, ".log")), len(before))
			require.Equal(t, "at 1300", readValues(t, l, 60)[0])

			l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
			require.Equal(t, log.Offset(60), l.Start())
			require.Equal(t, log.Offset(100), l.End())
			require.Len(t, readValues(t, l, 60), 40)
			for _, suffix := range []string{".index", ".timeindex", ".sum"} {
				require.LessOrEqual(t, len(listFiles(t, d, suffix)), len(listFiles(t, d, ".log")), "orphans")
			}

			require.NoError(t, l.DeleteBefore(l.End()))
			require.Equal(t, l.End(), l.Start())
			require.Len(t, listFiles(t, d, ".log"), 1, "the active segment is kept")
			l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
			require.Equal(t, log.Offset(100), l.Start())
			appendBatches(t, l, 1)
			require.Len(t, readValues(t, l, 100), 2)
		})
	}
}

func TestDeleteBeforeSurvivesCrashAtEveryDiskMutation(t *testing.T) {
	for _, mode := range crashModes {
		for n := 1; ; n++ {
			d := logtest.NewDisk(log.NewMemFS())
			l := openLog(t, d, "d", smallSegmentsConfig)
			appendBatches(t, l, 60)
			if n%2 == 0 {
				_, err := l.Flush()
				require.NoError(t, err)
			}
			d.Crash(n)
			err := l.DeleteBefore(90)
			if err == nil {
				break
			}
			require.ErrorIs(t, err, logtest.ErrCrashed)
			_ = l.Close()
			switch mode {
			case "killed":
				d.Revive()
			case "all unsynced lost":
				require.NoError(t, d.PowerFail(nil))
			default:
				require.NoError(t, d.PowerFail(rand.New(rand.NewSource(int64(n)))))
			}
			l, _, err = log.Open(d, "d", smallSegmentsConfig)
			require.NoError(t, err, "%s, change %d", mode, n)
			require.Contains(t, []log.Offset{0, 90}, l.Start())
			if end := l.End(); end > l.Start() {
				require.Len(t, readValues(t, l, l.Start()), int(end-l.Start()))
			}
			appendBatches(t, l, 1)
			require.NoError(t, l.Close())
		}
	}
}

// NoteRemoved may be the first write to a follower's new log.
func TestTombstoneRemovalOffsetOfNewLogSurvivesPowerFailure(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "data/orders-0", smallSegmentsConfig)
	require.NoError(t, l.NoteRemoved(7))
	_ = l.Close()
	require.NoError(t, d.PowerFail(nil))
	l = openLog(t, d, "data/orders-0", smallSegmentsConfig)
	require.Equal(t, log.Offset(7), l.RemovedBelow())
}

// LowerRemoved never raises RemovedBelow or lowers it below the end of the log, and its result
// survives a power failure.
func TestTombstoneRemovalOffsetIsNotLoweredBelowLogEnd(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 5)
	_, err := l.Flush()
	require.NoError(t, err)
	end := l.End()
	require.NoError(t, l.NoteRemoved(end-1))
	before := d.Mutations()
	require.NoError(t, l.LowerRemoved(0))
	require.Equal(t, end-1, l.RemovedBelow())
	require.Equal(t, before, d.Mutations(), "there is nothing to write")
	require.NoError(t, l.NoteRemoved(end+7))
	require.NoError(t, l.LowerRemoved(end+9))
	require.Equal(t, end+7, l.RemovedBelow(), "it is not raised")
	require.NoError(t, l.LowerRemoved(end+3))
	require.Equal(t, end+3, l.RemovedBelow())
	require.NoError(t, l.LowerRemoved(0))
	require.Equal(t, end, l.RemovedBelow())
	l = shutDownAndReopen(t, d, l, "power failed", smallSegmentsConfig)
	require.Equal(t, end, l.RemovedBelow())
}

// A killed process may leave the recovery point unsynced. The next process must sync it before
// deleting the segments below it.
func TestDeleteBeforeSyncsRecoveryPointAfterKill(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 50)
	_, err := l.Flush()
	require.NoError(t, err)

	l = shutDownAndReopen(t, d, l, "killed", smallSegmentsConfig)
	require.NoError(t, l.DeleteBefore(90))
	l = shutDownAndReopen(t, d, l, "power failed", smallSegmentsConfig)
	require.Equal(t, log.Offset(90), l.Start())
	require.Len(t, readValues(t, l, 90), 10)
}

func TestRetentionExpiresSegmentsByAgeAndBySize(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 60) // timestamps 1000 to 1595
	now := time.UnixMilli(2000)
	expired := func(keep log.Retention, upTo log.Offset) log.Offset {
		t.Helper()
		start, _, err := l.Expired(now, keep, upTo)
		require.NoError(t, err)
		return start
	}
	everything := log.Offset(120)
	require.Equal(t, log.Offset(0), expired(log.Retention{}, everything))
	require.Equal(t, log.Offset(0), expired(log.Retention{Age: time.Second}, everything))
	require.Equal(t, log.Offset(0), expired(log.Retention{Bytes: 1 << 20}, everything))

	start := expired(log.Retention{Age: 700 * time.Millisecond}, everything) // expires timestamps below 1300
	require.Greater(t, start, log.Offset(40))
	require.LessOrEqual(t, start, log.Offset(60), "younger records are kept")
	require.Equal(t, start, expired(log.Retention{Age: 700 * time.Millisecond}, start))
	require.Less(t, expired(log.Retention{Age: 700 * time.Millisecond}, start-1), start, "not beyond upTo")

	total, err := l.Size()
	require.NoError(t, err)
	start = expired(log.Retention{Bytes: 2000}, everything)
	require.NoError(t, l.DeleteBefore(start))
	left, err := l.Size()
	require.NoError(t, err)
	require.GreaterOrEqual(t, left, int64(2000), "at least Retention.Bytes remain")
	require.Less(t, left, min(total, int64(2000+800)))
	require.Equal(t, start, expired(log.Retention{Bytes: 2000}, everything))
}

func TestIdleLogExpiresCompletelyAfterRoll(t *testing.T) {
	for _, how := range shutdownModes {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", smallSegmentsConfig)
		appendBatches(t, l, 20)
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		keep, now := log.Retention{Age: time.Second}, time.UnixMilli(100_000)
		start, roll, err := l.Expired(now, keep, 40)
		require.NoError(t, err)
		require.True(t, roll)
		require.Less(t, start, log.Offset(40))
		require.NoError(t, l.Roll())
		require.NoError(t, l.Roll(), "an empty segment is not left behind")
		start, roll, err = l.Expired(now, keep, 40)
		require.NoError(t, err)
		require.False(t, roll)
		require.Equal(t, log.Offset(40), start)
		require.NoError(t, l.DeleteBefore(start))
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		require.Equal(t, []log.Offset{40, 40}, []log.Offset{l.Start(), l.End()})
		require.Len(t, listFiles(t, d, ".log"), 1)
	}
}

func TestReadsTolerateConcurrentSegmentRemoval(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	l := openLog(t, log.OS(), filepath.Join(t.TempDir(), "d"), smallSegmentsConfig)
	appendBatches(t, l, 200)
	stop := make(chan struct{})
	done := make(chan error, 2)
	for range 2 {
		go func() {
			for {
				select {
				case <-stop:
					done <- nil
					return
				default:
				}
				at := l.Start()
				data, err := l.Read(at, l.End(), 200)
				if err == nil && len(data) == 0 && at < l.Start() {
					continue
				}
				if r, ok := err.(*log.RangeError); ok && r.Want < l.Start() {
					continue
				}
				if err != nil {
					done <- err
					return
				}
			}
		}()
	}
	for at := log.Offset(2); at < 396; at += log.Offset(10 / repetitionsToRun(5)) {
		require.NoError(t, l.DeleteBefore(at))
	}
	close(stop)
	require.NoError(t, <-done)
	require.NoError(t, <-done)
}

func TestTimestampLookupMatchesLinearScan(t *testing.T) {
	sample.Heavy(t)
	rng := newSeededRand(t)
	for i := range 60 {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", smallSegmentsConfig)
		var times []int64
		base := int64(1000)
		for range 40 + rng.Intn(40) {
			batch := make([]int64, 1+rng.Intn(3))
			for j := range batch {
				base += int64(rng.Intn(5)) - 1
				batch[j] = base + int64(rng.Intn(20))
			}
			_, err := l.Append(0, batchWithTimestamps(batch...))
			require.NoError(t, err)
			times = append(times, batch...)
			if rng.Intn(15) == 0 {
				_, err := l.Flush()
				require.NoError(t, err)
			}
		}
		if i%3 == 0 {
			require.NoError(t, l.Truncate(log.Offset(rng.Intn(len(times)))))
			times = times[:l.End()]
		}
		check := func(l *log.Log) {
			for range 30 {
				at, upTo := 990+rng.Int63n(base-950), log.Offset(rng.Intn(len(times)+2))
				want, found := log.Offset(0), false
				for o := l.Start(); o < min(upTo, l.End()); o++ {
					// A batch counts only if it lies entirely below upTo.
					data, err := l.Read(o, upTo, 1)
					require.NoError(t, err)
					if len(data) > 0 && times[o] >= at {
						want, found = o, true
						break
					}
				}
				got, ok, err := l.OffsetAt(at, upTo)
				require.NoError(t, err)
				require.Equal(t, found, ok, "time %d up to %d", at, upTo)
				require.Equal(t, want, got, "time %d up to %d", at, upTo)
			}
		}
		check(l)
		if l.End() > 10 {
			require.NoError(t, l.DeleteBefore(l.End()/3))
			check(l)
		}
		how := shutdownModes[i%len(shutdownModes)]
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		check(l)
		// Missing or corrupt sidecar files must not change the results.
		require.NoError(t, l.Close())
		for _, suffix := range []string{".sum", ".index", ".timeindex"} {
			for _, name := range listFiles(t, d, suffix) {
				switch rng.Intn(4) {
				case 0:
					require.NoError(t, d.Remove("d/"+name))
				case 1:
					// Skip the version field, which could make the file look newer instead of
					// corrupt. The error is ignored because a short file may not have this byte.
					_ = d.FlipBit("d/"+name, 6+rng.Int63n(30), uint(rng.Intn(8)))
				}
			}
		}
		l = openLog(t, d, "d", smallSegmentsConfig)
		check(l)
		require.NoError(t, l.Close())
		l = openLog(t, d, "d", smallSegmentsConfig)
		check(l)
		require.Len(t, listFiles(t, d, ".sum"), len(listFiles(t, d, ".log"))-1, "the seals were rebuilt")
	}
}

func TestMissingFirstSegmentIsCorruption(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 60)
	require.NoError(t, l.Close())
	require.NoError(t, d.Remove("d/00000000000000000000.log"))
	_, _, err := log.Open(d, "d", smallSegmentsConfig)
	require.ErrorIs(t, err, log.ErrCorrupt)
}

func TestLogInUseCanBeOpenedReadOnly(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 30)
	_, err := l.Flush()
	require.NoError(t, err)
	appendBatches(t, l, 1)
	before := d.Mutations()

	v, rec, err := log.View(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.False(t, rec.Lost)
	require.Equal(t, log.Offset(62), v.End())
	require.Equal(t, readValues(t, l, 0), readValues(t, v, 0))
	off, ok, err := v.OffsetAt(1100, v.End())
	require.NoError(t, err)
	require.True(t, ok)
	require.Equal(t, log.Offset(20), off)
	for call, err := range map[string]error{
		"Truncate": v.Truncate(3), "Reset": v.Reset(0), "DeleteBefore": v.DeleteBefore(10),
		"BeginEpoch": v.BeginEpoch(9), "Roll": v.Roll(), "Checkpoint": v.Checkpoint(), "NoteRemoved": v.NoteRemoved(9),
		"LowerRemoved": v.LowerRemoved(0),
	} {
		require.ErrorIs(t, err, log.ErrReadOnly, call)
	}
	_, err = v.Append(9, batchWithTimestamps(1))
	require.ErrorIs(t, err, log.ErrReadOnly)
	_, err = v.Flush()
	require.ErrorIs(t, err, log.ErrReadOnly)
	require.NoError(t, v.Close())
	require.Equal(t, before, d.Mutations())

	// A view ignores a partly written batch.
	f, err := d.Open("d/" + listFiles(t, d, ".log")[len(listFiles(t, d, ".log"))-1])
	require.NoError(t, err)
	size, err := f.Size()
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("half a batch, or garbage"), size)
	require.NoError(t, err)
	v, _, err = log.View(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.Equal(t, log.Offset(62), v.End())
	require.NoError(t, v.Close())
}

func TestRecordsAreDurablyDeletedUpToExactOffset(t *testing.T) {
	for _, how := range []string{"closed", "killed", "power failed"} {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", smallSegmentsConfig)
		appendBatches(t, l, 10) // two records per batch
		require.NoError(t, l.DeleteRecordsBefore(5))
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		require.EqualValues(t, 4, l.Start(), how)
		require.EqualValues(t, 5, l.FirstUndeletedOffset(), how)
		found, _, err := l.OffsetAt(0, l.End())
		require.NoError(t, err)
		require.EqualValues(t, 5, found, how)

		const boundsMagic = 0x53424E44
		payload, err := log.ReadFile(d, "d/bounds", boundsMagic, 2)
		require.NoError(t, err)
		require.Equal(t, "0000000000000004"+"0000000000000000"+"0000000000000000"+"7fffffffffffffff"+"00"+"0000000000000005", fmt.Sprintf("%x", payload))
		_, err = log.ReadFile(d, "d/bounds", boundsMagic, 1)
		require.ErrorIs(t, err, log.ErrNewer, "an earlier release must not serve the deleted record")

		require.NoError(t, l.Truncate(4))
		appendBatches(t, l, 1)
		l = shutDownAndReopen(t, d, l, how, smallSegmentsConfig)
		require.EqualValues(t, 4, l.FirstUndeletedOffset(), "%s: a new record at the deleted offset is live", how)
		_, err = log.ReadFile(d, "d/bounds", boundsMagic, 1)
		require.NoError(t, err)
	}
}

func TestCloseSegmentRollsAtTheNextAppend(t *testing.T) {
	fsys := log.NewMemFS()
	l := openLog(t, fsys, "d", log.Config{})
	appendBatches(t, l, 1)
	l.RollOnNextAppend(0)
	require.Len(t, listFiles(t, fsys, ".log"), 1, "an idle log gets no new file")
	require.False(t, l.OnlyWrites(0, 1))
	appendBatches(t, l, 1)
	l.RollOnNextAppend(0) // no longer the active segment
	appendBatches(t, l, 1)
	require.Len(t, l.Segments(), 2)
	require.EqualValues(t, 2, l.ActiveSegmentBase())
}

func TestRollOnNextAppendIgnoresEmptySegment(t *testing.T) {
	_, l := logWithSegmentsOf(t, 1, 0)
	l.RollOnNextAppend(2)
	appendBatches(t, l, 2)
	require.Len(t, l.Segments(), 2)
}

func TestExpiredAppliesLimitsExactly(t *testing.T) {
	_, l := logWithSegmentsOf(t, 1, 2)
	now := time.UnixMilli(2005) // a second after the last record of the first segment
	for keep, want := range map[log.Retention]log.Offset{
		{Age: time.Second}:                    0,
		{Age: time.Second - time.Millisecond}: 2,
		{Bytes: 2*appendedBatchSize + 1}:      0,
		{Bytes: 2 * appendedBatchSize}:        2,
	} {
		start, _, err := l.Expired(now, keep, 6)
		require.NoError(t, err)
		require.Equal(t, want, start, "%+v", keep)
	}
}

func TestSegmentWithoutSealExpiresByAge(t *testing.T) {
	d, l := logWithSegmentsOf(t, 1, 2)
	require.NoError(t, l.Close())
	require.NoError(t, d.Remove("d/00000000000000000000.sum"))
	l = openLog(t, d, "d", log.Config{})
	start, _, err := l.Expired(time.UnixMilli(2006), log.Retention{Age: time.Second}, 6)
	require.NoError(t, err)
	require.EqualValues(t, 2, start)
}

func TestUnopenedSegmentHasSizeZero(t *testing.T) {
	d, l := logWithSegmentsOf(t, 1, 1)
	l = shutDownAndReopen(t, d, l, "closed", log.Config{})
	require.Equal(t, []log.SegmentInfo{{Base: 0}, {Base: 2, Size: appendedBatchSize}}, l.Segments())
	require.NoError(t, l.Close())
	size, err := l.Size()
	require.NoError(t, err)
	require.Equal(t, appendedBatchSize, size, "a closed log opens no segment")
}

func TestFullyDeletedActiveSegmentIsRemovedAfterRoll(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	require.NoError(t, l.DeleteBefore(6))
	_, roll, err := l.Expired(time.UnixMilli(0), log.Retention{}, 6)
	require.NoError(t, err)
	require.True(t, roll, "even without a limit")
	require.NoError(t, l.Roll())
	require.NoError(t, l.DeleteBefore(0))
	require.EqualValues(t, 6, l.Start(), "deleted records do not return")
	require.Equal(t, []string{"00000000000000000006.log"}, listFiles(t, d, ".log"))
}

func TestDeletionInsideFirstBatchWritesOnlyForExactOffset(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	before := d.Mutations()
	require.NoError(t, l.DeleteBefore(1))
	require.Equal(t, before, d.Mutations())

	require.NoError(t, l.DeleteRecordsBefore(1))
	require.EqualValues(t, 1, l.FirstUndeletedOffset())

	calls := countCallsOnFiles(d, logtest.Read|logtest.Mutate, "")
	require.NoError(t, l.DeleteRecordsBefore(1))
	require.Zero(t, *calls, "a repeated deletion does no I/O")
}

func TestDeleteBeforeNeverLowersFirstUndeletedOffset(t *testing.T) {
	d, l := logWithSegmentsOf(t)
	appendAll(t, l, batchOf("a"), batchOf("b", "c", "d"))
	require.NoError(t, l.Close())
	writeBoundsFile(t, d, 0, 2)
	l = openLog(t, d, "d", log.Config{})
	require.NoError(t, l.DeleteBefore(3))
	require.EqualValues(t, 1, l.Start())
	require.EqualValues(t, 2, l.FirstUndeletedOffset())
}

func TestDeleteBeforeReadsNothingAfterWaitingForSameDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l := logWithSegmentsOf(t, 3)
		release := d.Hold(logtest.Sync, "")
		done := make(chan error, 2)
		for range 2 {
			go func() { done <- l.DeleteBefore(2) }()
			synctest.Wait()
		}
		reads := countCallsOnFiles(d, logtest.Read, ".log")
		release()
		require.NoError(t, <-done)
		require.NoError(t, <-done)
		require.Zero(t, *reads)
	})
}

func TestOldestSelectsWholeSegmentsBelowUpTo(t *testing.T) {
	for name, tt := range map[string]struct {
		segments []int
		upTo     log.Offset
		bytes    int64
		want     log.Excess
	}{
		"nothing to free":               {[]int{1, 1}, 4, 0, log.Excess{}},
		"one byte":                      {[]int{1, 1}, 4, 1, log.Excess{Below: 2}},
		"upTo inside the first segment": {[]int{1, 1}, 1, 1000, log.Excess{}},
		"upTo at the end of a segment":  {[]int{1, 1}, 2, 1000, log.Excess{Below: 2}},
		"the active segment":            {[]int{1, 1}, 4, 1000, log.Excess{Below: 4, Roll: true}},
		"an empty active segment":       {[]int{1, 0}, 2, 1000, log.Excess{Below: 2}},
	} {
		_, l := logWithSegmentsOf(t, tt.segments...)
		require.Equal(t, []log.Excess{tt.want}, log.Oldest([]*log.Log{l}, []log.Offset{tt.upTo}, tt.bytes), name)
	}
}
