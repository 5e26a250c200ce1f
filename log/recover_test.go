package log_test

import (
	"encoding/binary"
	"hash/crc32"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func TestOpenReportsWhyFlushedBatchesAreMissing(t *testing.T) {
	for name, tt := range map[string]struct {
		damage func(*logtest.Disk)
		want   string
	}{
		"a flipped bit": {
			func(d *logtest.Disk) { require.NoError(t, d.FlipBit(segmentFileAt(0), 3*appendedBatchSize-2, 0)) },
			"checksum",
		},
		"a file that lacks a whole batch": {
			func(d *logtest.Disk) {
				f, err := d.Open(segmentFileAt(0))
				require.NoError(t, err)
				require.NoError(t, f.Truncate(2*appendedBatchSize))
				require.NoError(t, f.Close())
			},
			"the log ends below its flushed end, 6",
		},
		"a start beyond the end": {
			func(d *logtest.Disk) { writeBoundsFile(t, d, 8, 9) },
			"the log ends below its flushed end, 8",
		},
	} {
		d, l := logWithSegmentsOf(t, 3)
		_, err := l.Flush()
		require.NoError(t, err)
		d.Fail(logtest.ErrCrashed)
		d.Revive()
		tt.damage(d)
		_, _, err = log.Open(d, "d", log.Config{})
		require.ErrorIs(t, err, log.ErrCorrupt, name)
		require.ErrorContains(t, err, tt.want, name)
	}
}

func TestOpenReportsMissingFirstSegmentAfterDeletion(t *testing.T) {
	d, l := logWithSegmentsOf(t, 1, 1, 1)
	require.NoError(t, l.DeleteBefore(2))
	require.NoError(t, l.Close())
	require.NoError(t, d.Remove(segmentFileAt(2)))
	_, _, err := log.Open(d, "d", log.Config{})
	require.ErrorContains(t, err, "an earlier segment is missing")
}

func TestLogWithoutBoundsFileStartsAtItsFirstSegment(t *testing.T) {
	d, l := logWithSegmentsOf(t)
	require.NoError(t, l.Reset(100))
	appendBatches(t, l, 1)
	require.NoError(t, l.Close())
	require.NoError(t, d.Remove("d/bounds"))
	require.EqualValues(t, 100, openLog(t, d, "d", log.Config{}).Start())
}

func TestOpenVerifiesRecoveryPointIfOtherSlotIsCorrupt(t *testing.T) {
	const offsetField, positionField, digestField, crcField = 28, 32, 36, 60
	for name, tt := range map[string]struct {
		field, delta   int
		scannedBatches int64
	}{
		"unchanged":                  {positionField, 0, 0},
		"another offset":             {offsetField, -1, 3},
		"another digest":             {digestField, 1, 3},
		"a position inside a batch":  {positionField, -1, 3},
		"a position beyond the file": {positionField, 1000, 3},
	} {
		d, l := logWithSegmentsOf(t, 3)
		require.NoError(t, l.Close())
		slots := fileContents(t, d, "flushed")
		field := slots[tt.field:]
		binary.BigEndian.PutUint32(field, binary.BigEndian.Uint32(field)+uint32(tt.delta))
		binary.BigEndian.PutUint32(slots[crcField:], crc32.Checksum(slots[:crcField], crc32.MakeTable(crc32.Castagnoli)))
		slots[512] ^= 1 // the older slot
		f, err := d.Open("d/flushed")
		require.NoError(t, err)
		_, err = f.WriteAt(slots, 0)
		require.NoError(t, err)
		require.NoError(t, f.Close())

		reads := countCallsOnFiles(d, logtest.Read, ".log")
		l, recovery, err := log.Open(d, "d", log.Config{})
		require.NoError(t, err, name)
		require.Equal(t, tt.scannedBatches*appendedBatchSize, recovery.Scanned, name)
		require.LessOrEqual(t, *reads, 4, "%s: the check and the scan each read the size and the data once", name)
		require.EqualValues(t, 6, l.End(), name)
		require.NoError(t, l.Close())
	}
}

func TestOpenDoesNotVerifyRecoveryPointAtStartOfSegment(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3, 0)
	require.NoError(t, l.Close())
	require.NoError(t, d.FlipBit("d/flushed", 512, 0)) // the older slot
	opens := countCallsOnFiles(d, logtest.Open, ".log")
	openLog(t, d, "d", log.Config{})
	require.Equal(t, 1, *opens)
}

func TestOpenReadsIndexOnlyForBatchesThatItDoesNotScan(t *testing.T) {
	for activeBatches, want := range map[int]int{0: 0, 3: 1} {
		d, l := logWithSegmentsOf(t, 3, activeBatches)
		require.NoError(t, l.Close())
		opens := countCallsOnFiles(d, logtest.Open, ".index")
		openLog(t, d, "d", log.Config{})
		require.Equal(t, want, *opens, "%d batches below the recovery point", activeBatches)
	}
}

func TestOpenOfClosedLogSyncsNothing(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	require.NoError(t, l.Close())
	syncs := countCallsOnFiles(d, logtest.Sync|logtest.SyncDir, "")
	openLog(t, d, "d", log.Config{})
	require.Zero(t, *syncs)
}

func TestOpenRewritesAndCheckpointsUnsyncedBatches(t *testing.T) {
	d, l := logWithSegmentsOf(t)
	appendValues(t, l, 0, strings.Repeat("x", 300<<10))
	checkpointedEnd := func() log.Offset {
		v, _, err := log.View(d, "d", log.Config{})
		require.NoError(t, err)
		defer v.Close()
		return v.Flushed()
	}
	require.Zero(t, checkpointedEnd())

	d.Fail(logtest.ErrCrashed)
	d.Revive()
	writes := countCallsOnFiles(d, logtest.Write, ".log")
	openLog(t, d, "d", log.Config{})
	require.Equal(t, 2, *writes, "the buffer holds 256 KiB")
	require.EqualValues(t, 1, checkpointedEnd())
}
