package log_test

import (
	"syscall"
	"testing"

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
