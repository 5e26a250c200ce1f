package log_test

import (
	"math/rand"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func TestStartForSizeKeepsAtLeastTheLimit(t *testing.T) {
	l := openLog(t, log.NewMemFS(), "d", log.Config{})
	appendBatches(t, l, 50)
	require.NoError(t, l.DeleteBefore(10))
	batch := int64(len(batchWithTimestamps(1000, 1005)))
	for _, tt := range []struct {
		bytes      int64
		upTo, want log.Offset
	}{{1, 100, 98}, {3 * batch, 100, 94}, {3*batch + 1, 100, 92}, {1, 41, 40}, {1, 40, 40}, {48 * batch, 100, 10}, {60 * batch, 100, 10}} {
		got, err := l.StartForSize(tt.bytes, tt.upTo)
		require.NoError(t, err)
		require.Equal(t, tt.want, got, "%+v", tt)
	}
}

func TestSizeFromCountsTheBatchesFromAnOffset(t *testing.T) {
	l := openLog(t, log.NewMemFS(), "d", log.Config{})
	for range 3 {
		require.NoError(t, l.Roll())
		appendBatches(t, l, 5)
	}
	batch := int64(len(batchWithTimestamps(1000, 1005)))
	for off, want := range map[log.Offset]int64{0: 15, 1: 15, 2: 14, 10: 10, 14: 8, 29: 1, 30: 0} {
		got, err := l.SizeFrom(off)
		require.NoError(t, err)
		require.Equal(t, want*batch, got, "from %d", off)
	}
}

func TestReclaimFreesOnlyDeletedBatches(t *testing.T) {
	for _, how := range shutdownModes {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		appendBatches(t, l, 50)
		require.NoError(t, l.DeleteBefore(70))
		want := readValues(t, l, 70)
		freed, written, err := l.Reclaimable()
		require.NoError(t, err)
		require.Greater(t, freed, written)
		sizeAfterReclaim := func(upTo log.Offset) int64 {
			require.NoError(t, l.Reclaim(t.Context(), log.CompactConfig{UpTo: upTo}))
			return l.Segments()[0].Size
		}
		require.Equal(t, freed+written, sizeAfterReclaim(100), "the segment is active")
		require.NoError(t, l.Roll())
		require.Equal(t, freed+written, sizeAfterReclaim(99), "the segment may be truncated")
		require.Equal(t, written, sizeAfterReclaim(100))

		l = shutDownAndReopen(t, d, l, how, log.Config{})
		require.EqualValues(t, 70, l.Start())
		require.Equal(t, want, readValues(t, l, 70))
		freed, _, err = l.Reclaimable()
		require.NoError(t, err)
		require.Zero(t, freed)
	}
}

func TestReclaimSurvivesCrashAtEveryDiskMutation(t *testing.T) {
	for n, done := 1, false; !done; n++ {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		appendBatches(t, l, 50)
		require.NoError(t, l.DeleteBefore(70))
		require.NoError(t, l.Roll())
		want := readValues(t, l, 70)
		d.Crash(n)
		done = l.Reclaim(t.Context(), log.CompactConfig{UpTo: 100}) == nil
		d.Fail(logtest.ErrCrashed)
		_ = l.Close()
		require.NoError(t, d.PowerFail(rand.New(rand.NewSource(int64(n)))))
		l = openLog(t, d, "d", log.Config{})
		require.EqualValues(t, 70, l.Start())
		require.Equal(t, want, readValues(t, l, 70), "crash at mutation %d", n)
	}
}

func TestReclaimIgnoresDamageInDeletedBatchesAndKeepsTheirEpochs(t *testing.T) {
	for _, how := range shutdownModes {
		d := logtest.NewDisk(log.NewMemFS())
		l := openLog(t, d, "d", log.Config{})
		for i := range 50 {
			_, err := l.Append(log.Epoch(i/10), batchWithTimestamps(1000, 1005))
			require.NoError(t, err)
		}
		require.NoError(t, l.DeleteBefore(71)) // within a batch of the fourth epoch
		require.NoError(t, l.Roll())
		want := readValues(t, l, 72)
		require.NoError(t, d.FlipBit("d/00000000000000000000.log", log.BatchOverhead+3, 0))
		require.NoError(t, l.Reclaim(t.Context(), log.CompactConfig{UpTo: 100}))
		require.EqualValues(t, 4*log.BatchOverhead+15*len(batchWithTimestamps(1000, 1005)), l.Segments()[0].Size)

		l = shutDownAndReopen(t, d, l, how, log.Config{})
		require.Equal(t, want, readValues(t, l, 72), "the seek checks the offsets and epochs of the fillers")
	}
}

func TestStartForSizeReadsNothingUnlessPartOfOldestSegmentIsExcess(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3, 2)
	reads := countCallsOnFiles(d, logtest.Read, "")
	for _, batches := range []int64{5, 2} {
		start, err := l.StartForSize(batches*appendedBatchSize, 10)
		require.NoError(t, err)
		require.Zero(t, start, "keeping %d batches", batches)
		require.Zero(t, *reads, "keeping %d batches", batches)
	}
}

func TestStartForSizeReportsDamageOnlyInExcessBatches(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	require.NoError(t, d.FlipBit(segmentFileAt(0), 2*appendedBatchSize-2, 0)) // in the second batch
	start, err := l.StartForSize(2*appendedBatchSize, 6)
	require.NoError(t, err)
	require.EqualValues(t, 2, start)
	_, err = l.StartForSize(appendedBatchSize, 6)
	require.ErrorIs(t, err, log.ErrCorrupt)
}

func TestSizeFromRemovedOffsetCountsWholeLog(t *testing.T) {
	_, l := logWithSegmentsOf(t, 1, 2)
	require.NoError(t, l.DeleteBefore(2))
	size, err := l.SizeFrom(0)
	require.NoError(t, err)
	require.Equal(t, 2*appendedBatchSize, size)
}

func TestSizeFromIsNotNegativeIfLogIsRewrittenMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, l := logWithSegmentsOf(t, 1, 1, 1)
		l = shutDownAndReopen(t, d, l, "closed", log.Config{})
		release := d.Hold(logtest.Open, "*2.log") // after the first segment has been measured
		var size int64
		var err error
		go func() { size, err = l.SizeFrom(1) }()
		synctest.Wait()
		require.NoError(t, l.Truncate(0))
		appendValues(t, l, 0, strings.Repeat("x", 1000), "y")
		release()
		synctest.Wait()
		require.NoError(t, err)
		require.GreaterOrEqual(t, size, int64(0))
	})
}

func TestReclaimableIsZeroIfNoneOrAllOfSegmentIsDeleted(t *testing.T) {
	_, l := logWithSegmentsOf(t, 3)
	for _, start := range []log.Offset{0, 6} {
		require.NoError(t, l.DeleteBefore(start))
		freed, written, err := l.Reclaimable()
		require.NoError(t, err)
		require.Zero(t, freed, "start %d", start)
		require.Zero(t, written, "start %d", start)
	}
}
