package log

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOldestSegmentsAreChosenFirst(t *testing.T) {
	at := func(times ...int64) (all []spare) { // segments of 10 bytes
		for _, time := range times {
			all = append(all, spare{size: 10, time: time})
		}
		return all
	}
	for name, tt := range map[string]struct {
		logs  [][]spare
		bytes int64
		want  []int
	}{
		"nothing to free":                        {[][]spare{at(1)}, 0, []int{0}},
		"nothing to delete":                      {[][]spare{at(), at()}, 5, []int{0, 0}},
		"one byte takes a segment":               {[][]spare{at(5, 6), at(3, 9)}, 1, []int{0, 1}},
		"by time, across logs":                   {[][]spare{at(1, 4, 7), at(2, 3, 9)}, 40, []int{2, 2}},
		"a segment waits for those before it":    {[][]spare{at(8, 1), at(5, 6)}, 20, []int{0, 2}},
		"equally old: the larger log gives more": {[][]spare{at(1, 1), at(1, 1, 1, 1)}, 20, []int{0, 2}},
		"more than there is":                     {[][]spare{at(1, 2), at(3)}, 1000, []int{2, 1}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, oldest(tt.logs, tt.bytes)) })
	}
}
