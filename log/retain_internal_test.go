package log

import (
	"testing"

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
		"more than there is":                               {[][]deletableSegment{at(1, 2), at(3)}, 1000, []int{2, 1}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, selectOldestSegments(tt.logs, tt.bytes)) })
	}
}
