package log_test

import (
	"io"
	"math/rand"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

// diskWithClosedLog returns a disk with a cleanly closed log of several segments, and all values
// that were written to it. The log starts at offset 22.
func diskWithClosedLog(t *testing.T) (*logtest.Disk, []string) {
	d := logtest.NewDisk(log.NewMemFS())
	l := openLog(t, d, "d", smallSegmentsConfig)
	appendBatches(t, l, 50)
	_, err := l.Flush()
	require.NoError(t, err)
	want := readValues(t, l, 0)
	require.NoError(t, l.DeleteBefore(22))
	require.NoError(t, l.Close())
	return d, want
}

func fileSize(t *testing.T, d log.FS, name string) int64 {
	f, err := d.Open("d/" + name)
	require.NoError(t, err)
	defer f.Close()
	size, err := f.Size()
	require.NoError(t, err)
	return size
}

func fileContents(t *testing.T, d log.FS, name string) []byte {
	b := make([]byte, fileSize(t, d, name))
	f, err := d.Open("d/" + name)
	require.NoError(t, err)
	defer f.Close()
	_, err = f.ReadAt(b, 0)
	if err != nil {
		require.ErrorIs(t, err, io.EOF)
	}
	return b
}

func TestVerifyAndRepairLeaveIntactLogUnchanged(t *testing.T) {
	d, want := diskWithClosedLog(t)
	before := d.Mutations()
	r, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, r.Damage)
	require.Empty(t, r.Hints)
	require.Equal(t, log.Offset(100), r.End)
	require.Equal(t, log.Offset(22), r.Start)
	require.Len(t, want, 100)
	require.Equal(t, before, d.Mutations())
	repaired, err := log.Repair(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.Equal(t, log.Repairs{End: 100}, repaired)
	require.Equal(t, before, d.Mutations())
}

// For a random bit flip or truncation in any file, Verify detects the damage, and Repair yields a
// log that opens and holds a prefix of the original records.
func TestVerifyDetectsDamageAndRepairKeepsPrefix(t *testing.T) {
	sample.Heavy(t)
	rng := newSeededRand(t)
	for range 400 {
		d, want := diskWithClosedLog(t)
		names := slices.DeleteFunc(listFiles(t, d, ""), func(n string) bool { return fileSize(t, d, n) == 0 })
		name := names[rng.Intn(len(names))]
		at := rng.Int63n(fileSize(t, d, name))
		what := "bit"
		if rng.Intn(4) == 0 {
			what = "cut"
			f, err := d.Open("d/" + name)
			require.NoError(t, err)
			require.NoError(t, f.Truncate(at))
		} else {
			require.NoError(t, d.FlipBit("d/"+name, at, uint(rng.Intn(8))))
		}
		r, err := log.Verify(d, "d")
		if err != nil {
			require.ErrorIs(t, err, log.ErrNewer, "%s of %s at %d", what, name, at)
			continue
		}
		if name == "flushed" && len(r.Damage) == 0 {
			continue // the other slot is still valid
		}
		active := listFiles(t, d, ".log")[len(listFiles(t, d, ".log"))-1]
		if len(r.Damage) == 0 && (name == active[:20]+".index" || name == active[:20]+".timeindex") {
			continue // the active segment's indexes are validated by the flush checkpoint
		}
		require.NotEmpty(t, append(r.Damage, r.Hints...), "%s of %s at %d", what, name, at)

		whole := fileContents(t, d, name)
		repaired, err := log.Repair(d, "d", smallSegmentsConfig)
		require.NoError(t, err, "%s of %s at %d", what, name, at)
		l, rec, err := log.Open(d, "d", smallSegmentsConfig)
		require.NoError(t, err, "%s of %s at %d", what, name, at)
		require.Equal(t, len(r.Damage) > 0, rec.Lost)
		require.Equal(t, repaired.End, l.End())
		got := readValues(t, l, l.Start())
		require.Equal(t, append([]string{}, want[l.Start():l.End()]...), append([]string{}, got...))
		if len(repaired.Aside) > 0 && repaired.Aside[len(repaired.Aside)-1] == name+".damaged" {
			require.Equal(t, whole, fileContents(t, d, name+".damaged"), "nothing is thrown away")
		}
		appendBatches(t, l, 3)
		require.NoError(t, l.Close())
		r, err = log.Verify(d, "d")
		require.NoError(t, err)
		require.Empty(t, r.Damage)
	}
}

func TestRepairSurvivesCrashAtEveryDiskMutation(t *testing.T) {
	for _, mode := range crashModes {
		for n := 1; ; n++ {
			d, want := diskWithClosedLog(t)
			require.NoError(t, d.FlipBit("d/"+listFiles(t, d, ".log")[2], 200, 3))
			require.NoError(t, d.FlipBit("d/leader-epoch-checkpoint", 20, 3))
			_, _, err := log.Open(d, "d", smallSegmentsConfig)
			require.ErrorIs(t, err, log.ErrCorrupt)
			d.Crash(n)
			if _, err := log.Repair(d, "d", smallSegmentsConfig); err == nil {
				break
			}
			if mode == "killed" {
				d.Revive()
			} else {
				require.NoError(t, d.PowerFail(rand.New(rand.NewSource(int64(n)))))
			}
			repaired, err := log.Repair(d, "d", smallSegmentsConfig)
			require.NoError(t, err, "%s, change %d", mode, n)
			l, _, err := log.Open(d, "d", smallSegmentsConfig)
			require.NoError(t, err, "%s, change %d", mode, n)
			require.Equal(t, repaired.End, l.End())
			got := readValues(t, l, l.Start())
			require.Greater(t, len(got), 4)
			require.Equal(t, append([]string{}, want[l.Start():l.End()]...), append([]string{}, got...))
			require.NoError(t, l.Close())
		}
	}
}

// Repair must complete an interrupted compaction swap before it quarantines anything, because some
// of the original segments may already be gone.
func TestRepairCompletesInterruptedCompaction(t *testing.T) {
	for n := 1; ; n++ {
		d := logtest.NewDisk(log.NewMemFS())
		k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), 3)
		k.appendRandomBatches(80)
		d.Inject(logtest.Fault{Op: logtest.Rename, Name: "*.log", Nth: n, Err: errProcessDied})
		_, err := k.compact(20_000, log.CompactConfig{UpTo: k.End()})
		_ = k.Close()
		d.Revive()
		if err == nil {
			require.Greater(t, n, 5)
			break
		}
		first := listFiles(t, d, ".log")[0]
		swaps := listFiles(t, d, ".swap")
		require.Len(t, swaps, 1)
		if swaps[0] < first {
			first = swaps[0] // the swap file replaces the oldest segments
		}
		require.NoError(t, d.FlipBit("d/"+first, fileSize(t, d, first)-1, 3))

		r, err := log.Repair(d, "d", compactTestConfig)
		require.NoError(t, err)
		require.Empty(t, listFiles(t, d, ".swap"))
		require.NotEmpty(t, r.Aside)
		for _, name := range r.Aside {
			require.True(t, strings.HasSuffix(name, ".log.damaged"), name)
		}
		found, err := log.Verify(d, "d")
		require.NoError(t, err)
		require.Empty(t, found.Damage, "rename %d", n)
		k.Log = openLog(t, d, "d", compactTestConfig)
		require.Equal(t, r.End, k.End())
		for _, rec := range k.readRecordsFrom(k.Start()) {
			require.Equal(t, k.writtenRecords[rec.Offset], rec)
		}
		require.NoError(t, k.Close())
	}
}

// logWithoutSegments returns a log that ended at offset 100 before its segments were deleted.
func logWithoutSegments(t *testing.T) *logtest.Disk {
	d, _ := diskWithClosedLog(t)
	for _, name := range listFiles(t, d, ".log") {
		require.NoError(t, d.Remove("d/"+name))
	}
	require.NoError(t, d.SyncDir("d"))
	return d
}

func requireEmptyLogAtOffset100(t *testing.T, d *logtest.Disk) {
	t.Helper()
	repaired, err := log.Repair(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.Equal(t, log.Repairs{End: 100}, repaired)
	l, recovery, err := log.Open(d, "d", smallSegmentsConfig)
	require.NoError(t, err)
	require.True(t, recovery.Lost)
	require.Equal(t, []log.Offset{100, 100}, []log.Offset{l.Start(), l.End()})
	appendBatches(t, l, 3)
	require.NoError(t, l.Close())
	report, err := log.Verify(d, "d")
	require.NoError(t, err)
	require.Empty(t, report.Damage)
}

func TestRepairOfLogWithoutSegmentsRestartsAtFlushedOffset(t *testing.T) {
	for _, alsoDamaged := range []string{"", "bounds", "leader-epoch-checkpoint"} {
		d := logWithoutSegments(t)
		if alsoDamaged != "" {
			require.NoError(t, d.FlipBit("d/"+alsoDamaged, 20, 3))
		}
		report, err := log.Verify(d, "d")
		require.NoError(t, err)
		require.NotEmpty(t, report.Damage)
		require.EqualValues(t, 100, report.End)
		requireEmptyLogAtOffset100(t, d)
	}
}

func TestRepairWithoutSegmentsSurvivesCrashes(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	for _, mode := range crashModes {
		for n := 1; ; n++ {
			d := logWithoutSegments(t)
			d.Crash(n)
			if _, err := log.Repair(d, "d", smallSegmentsConfig); err == nil {
				break
			}
			if mode == "killed" {
				d.Revive()
			} else {
				require.NoError(t, d.PowerFail(rand.New(rand.NewSource(int64(n)))))
			}
			requireEmptyLogAtOffset100(t, d)
		}
	}
}

func TestVerifyAcceptsLogThatCrashedBeforeItsFirstBatch(t *testing.T) {
	for n, crashed := 1, true; crashed; n++ {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		var b log.Builder
		b.Append(1, nil, []byte("value"), nil)
		d.Crash(n)
		_, err := l.Append(1, b.Build())
		crashed = err != nil
		d.Revive()
		report, err := log.Verify(d, "d")
		require.NoError(t, err)
		require.Empty(t, report.Damage, "crash at change %d", n)
	}
}
