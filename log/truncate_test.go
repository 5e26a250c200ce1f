package log_test

import (
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

func TestRecordsSavedToFileSurviveLogTruncation(t *testing.T) {
	d, _ := diskWithClosedLog(t)
	l := openLog(t, d, "d", smallSegmentsConfig)
	next, end, before := l.Start(), l.End(), listFiles(t, d, "")
	d.FailNth(logtest.Write, 2, syscall.ENOSPC)
	_, err := l.SaveTailToFile(next)
	require.True(t, log.NoRoom(err))
	require.Equal(t, before, listFiles(t, d, ""), "a failed attempt leaves no file")

	_, err = l.SaveTailToFile(next)
	require.NoError(t, err)
	require.NoError(t, l.Truncate(next))
	require.NoError(t, d.PowerFail(nil))
	require.NoError(t, log.SetAside(d, "d"))
	_, err = log.DropAside(d, "d")
	require.NoError(t, err)

	for data := fileContents(t, d, listFiles(t, d, ".truncated")[0]); len(data) > 0; {
		var b log.Batch
		b, data, err = log.SplitBatch(data)
		require.NoError(t, err)
		require.NoError(t, b.Check())
		require.Equal(t, next, b.First())
		next = b.Next()
	}
	require.Equal(t, end, next)
}

func TestSaveTailToFileFromDeletedOffsetBeginsAtStart(t *testing.T) {
	d, l := logWithSegmentsOf(t, 3)
	require.NoError(t, l.DeleteBefore(2))
	path, err := l.SaveTailToFile(0)
	require.NoError(t, err)
	require.Equal(t, 2*appendedBatchSize, fileSize(t, d, filepath.Base(path)))
}

func TestSaveTailToFileKeepsDiskReserveFree(t *testing.T) {
	const reserve = 1000
	d, l := logWithSegmentsOf(t, 3)
	l = shutDownAndReopen(t, d, l, "closed", log.Config{Space: log.NewSpace(d, "d", reserve)})
	d.Limit(d.Used() + reserve)
	_, err := l.SaveTailToFile(0)
	require.ErrorIs(t, err, log.ErrFull)
}

func TestTruncateDoesNotExcuseSequenceGaps(t *testing.T) {
	_, l := logWithSegmentsOf(t)
	appendAll(t, l, idempotentBatch(0), idempotentBatch(1))
	require.NoError(t, l.Truncate(1))
	require.False(t, l.MayHaveForgotten(idempotentBatch(5), time.Time{}))
}

func TestTruncateDoesNotLeakFileOfLastReadSegment(t *testing.T) {
	d, l := logWithSegmentsOf(t, 1, 1, 2)
	l = shutDownAndReopen(t, d, l, "closed", log.Config{})
	_, err := l.Read(0, 2, 1)
	require.NoError(t, err)
	require.NoError(t, l.Truncate(6))
	require.Contains(t, d.Handles(), segmentFileAt(0))
	_, err = l.Read(2, 4, 1)
	require.NoError(t, err)
	require.NotContains(t, d.Handles(), segmentFileAt(0))
}

func TestTruncateDoesNotCountUnsyncedRecordsAsFlushed(t *testing.T) {
	_, l := logWithSegmentsOf(t, 1)
	_, err := l.Flush()
	require.NoError(t, err)
	appendBatches(t, l, 2)
	require.NoError(t, l.Truncate(4))
	require.EqualValues(t, 2, l.Flushed())
}
