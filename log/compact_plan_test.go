package log

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestPolicySelectsSegmentsToBeCompacted(t *testing.T) {
	segments := []compactSegment{
		{base: 0, end: 10, size: 100, maxTimestamp: 1000},
		{base: 10, end: 20, size: 100, maxTimestamp: 3000},
		{base: 20, end: 30, size: 100, maxTimestamp: 2000},
		{base: 30, end: 40, size: 100, maxTimestamp: 9000},
	}
	for name, c := range map[string]struct {
		segments []compactSegment
		lag      int64
		upTo     Offset
		want     int
	}{
		"no log":                                 {nil, 0, 100, 0},
		"never the active segment":               {segments[:1], 0, 100, 0},
		"all full segments":                      {segments, 0, 100, 3},
		"a segment that ends at upTo":            {segments, 0, 20, 2},
		"no segment that extends beyond upTo":    {segments, 0, 19, 1},
		"a segment exactly as old as the lag":    {segments, 2000, 100, 3},
		"no segment after one that is too young": {segments, 2001, 100, 1},
		"maximum lag":                            {segments, math.MaxInt64, 100, 0},
		"future timestamp without a lag":         {[]compactSegment{{end: 1, maxTimestamp: 6000}, {}}, 0, 100, 1},
	} {
		p := compactPolicy{minLag: c.lag}
		require.Len(t, p.compactable(c.segments, c.upTo, 5000), c.want, name)
	}
}

func TestPolicyRequiresDirtyRatioOrExpiredTombstone(t *testing.T) {
	segments := []compactSegment{{base: 0, end: 10, size: 100}, {base: 10, end: 20, size: 50}, {base: 20, end: 30, size: 50}}
	for name, c := range map[string]struct {
		segments []compactSegment
		ratio    float64
		cleanTo  Offset
		horizon  int64
		want     bool
	}{
		"no segments":                           {nil, 0, 0, 0, false},
		"all dirty":                             {segments, 1, 0, noHorizon, true},
		"half dirty":                            {segments, 0.5, 10, noHorizon, true},
		"below the dirty ratio":                 {segments, 0.51, 10, noHorizon, false},
		"a partly dirty segment counts in full": {segments, 0.5, 19, noHorizon, true},
		"nothing dirty":                         {segments, 0, 30, noHorizon, false},
		"nothing dirty, expired tombstone":      {segments, 0.5, 30, 5000, true},
		"nothing dirty, unexpired tombstone":    {segments, 0.5, 30, 5001, false},
	} {
		p := compactPolicy{dirtyRatio: c.ratio}
		require.Equal(t, c.want, p.worthwhile(c.segments, c.cleanTo, c.horizon, 5000), name)
	}
}

func TestPolicyMergesAdjacentSegmentsUpToSegmentSize(t *testing.T) {
	sized := func(sizes ...int64) []compactSegment {
		var segments []compactSegment
		for i, size := range sizes {
			segments = append(segments, compactSegment{base: Offset(i) * 10, end: Offset(i+1) * 10, size: size})
		}
		return segments
	}
	for name, c := range map[string]struct {
		segments []compactSegment
		end      Offset
		want     []int // number of segments in each group
	}{
		"none":                                  {nil, 100, nil},
		"one":                                   {sized(5), 100, []int{1}},
		"as many as fit":                        {sized(40, 60, 1, 99, 1), 100, []int{2, 2, 1}},
		"one that is too large":                 {sized(10, 200, 10, 10), 100, []int{1, 1, 2}},
		"no segment beyond the key map":         {sized(10, 10, 10), 20, []int{2}},
		"the segment in which the key map ends": {sized(10, 10, 10), 21, []int{3}},
		"an empty map":                          {sized(10), 0, nil},
		"limited by the offset range of an index": {[]compactSegment{
			{base: 0, end: 1, size: 1}, {base: 1, end: math.MaxInt32 + 1, size: 1}, {base: math.MaxInt32 + 1, end: math.MaxInt32 + 2, size: 1},
		}, math.MaxInt64, []int{2, 1}},
	} {
		p := compactPolicy{segmentBytes: 100}
		var got []int
		var all []compactSegment
		for _, g := range p.mergeGroups(c.segments, c.end) {
			got, all = append(got, len(g)), append(all, g...)
		}
		require.Equal(t, c.want, got, name)
		require.True(t, slices.Equal(c.segments[:len(all)], all), name)
	}
}
