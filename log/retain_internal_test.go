package log

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestOldestSegmentsAreChosenFirstToFreeDiskSpace(t *testing.T) {
	at := func(times ...int64) (all []deletableSegment) { // each segment has 10 bytes
		for _, time := range times {
			all = append(all, deletableSegment{size: 10, maxTimestamp: time})
		}
		return all
	}
	for name, tt := range map[string]struct {
		logs  [][]deletableSegment
		bytes int64
		want  []int
	}{
		"nothing to free":                                  {[][]deletableSegment{at(1)}, 0, []int{0}},
		"nothing to delete":                                {[][]deletableSegment{at(), at()}, 5, []int{0, 0}},
		"one byte needs a whole segment":                   {[][]deletableSegment{at(5, 6), at(3, 9)}, 1, []int{0, 1}},
		"by time, across logs":                             {[][]deletableSegment{at(1, 4, 7), at(2, 3, 9)}, 40, []int{2, 2}},
		"a segment is not deleted before its predecessors": {[][]deletableSegment{at(8, 1), at(5, 6)}, 20, []int{0, 2}},
		"ties go to the larger log":                        {[][]deletableSegment{at(1, 1), at(1, 1, 1, 1)}, 20, []int{0, 2}},
		"ties go to the larger log if it comes first":      {[][]deletableSegment{at(1, 1), at(1)}, 10, []int{1, 0}},
		"ties in age and size go to the first log":         {[][]deletableSegment{at(1), at(1)}, 10, []int{1, 0}},
		"more than there is":                               {[][]deletableSegment{at(1, 2), at(3)}, 1000, []int{2, 1}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, selectOldestSegments(tt.logs, tt.bytes)) })
	}
}

// logWithOneFullSegment returns a log with one flushed record, and an empty active segment.
func logWithOneFullSegment(t *testing.T) *Log {
	l, _, err := Open(NewMemFS(), "d", Config{Now: func() time.Time { return time.Unix(1, 0) }})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	_, err = l.Append(0, batchOfSize(100))
	require.NoError(t, err)
	require.NoError(t, l.Roll())
	_, err = l.Flush()
	require.NoError(t, err)
	return l
}

// Expired reads the start before the segments, so after a concurrent Reset they may end below it.
func TestExpiredNeverLowersTheStartThatItRead(t *testing.T) {
	l := logWithOneFullSegment(t)
	l.startOffset.Store(5)
	start, _, err := l.Expired(time.Unix(1, 0), Retention{}, 5)
	require.NoError(t, err)
	require.EqualValues(t, 5, start)
}
