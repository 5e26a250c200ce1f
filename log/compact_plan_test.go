package log

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOnlyOldCommittedInactiveSegmentsAreCompacted(t *testing.T) {
	segments := []compactionCandidate{
		{baseOffset: 0, endOffset: 10, size: 100, maxTimestamp: 1000},
		{baseOffset: 10, endOffset: 20, size: 100, maxTimestamp: 3000},
		{baseOffset: 20, endOffset: 30, size: 100, maxTimestamp: 2000},
		{baseOffset: 30, endOffset: 40, size: 100, maxTimestamp: 9000},
	}
	for name, c := range map[string]struct {
		segments []compactionCandidate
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
		"future timestamp without a lag":         {[]compactionCandidate{{endOffset: 1, maxTimestamp: 6000}, {}}, 0, 100, 1},
	} {
		p := compactionPolicy{minLagMillis: c.lag}
		require.Len(t, p.compactableSegments(c.segments, c.upTo, 5000), c.want, name)
	}
}

func TestCompactionRequiresDirtyRatioOrExpiredTombstone(t *testing.T) {
	segments := []compactionCandidate{{baseOffset: 0, endOffset: 10, size: 100}, {baseOffset: 10, endOffset: 20, size: 50}, {baseOffset: 20, endOffset: 30, size: 50}}
	for name, c := range map[string]struct {
		segments []compactionCandidate
		ratio    float64
		cleanTo  Offset
		horizon  int64
		want     bool
	}{
		"no segments":                           {nil, 0, 0, 0, false},
		"all dirty":                             {segments, 1, 0, noDeleteHorizon, true},
		"half dirty":                            {segments, 0.5, 10, noDeleteHorizon, true},
		"below the dirty ratio":                 {segments, 0.51, 10, noDeleteHorizon, false},
		"a partly dirty segment counts in full": {segments, 0.5, 19, noDeleteHorizon, true},
		"nothing dirty":                         {segments, 0, 30, noDeleteHorizon, false},
		"nothing dirty, expired tombstone":      {segments, 0.5, 30, 5000, true},
		"nothing dirty, unexpired tombstone":    {segments, 0.5, 30, 5001, false},
	} {
		p := compactionPolicy{minDirtyRatio: c.ratio}
		require.Equal(t, c.want, p.shouldCompact(c.segments, c.cleanTo, c.horizon, 5000), name)
	}
}

func TestCompactionMergesAdjacentSegmentsUpToSegmentSize(t *testing.T) {
	sized := func(sizes ...int64) []compactionCandidate {
		var segments []compactionCandidate
		for i, size := range sizes {
			segments = append(segments, compactionCandidate{baseOffset: Offset(i) * 10, endOffset: Offset(i+1) * 10, size: size})
		}
		return segments
	}
	for name, c := range map[string]struct {
		segments []compactionCandidate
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
		"limited by the offset range of an index": {[]compactionCandidate{
			{baseOffset: 0, endOffset: 1, size: 1}, {baseOffset: 1, endOffset: math.MaxInt32 + 1, size: 1}, {baseOffset: math.MaxInt32 + 1, endOffset: math.MaxInt32 + 2, size: 1},
		}, math.MaxInt64, []int{2, 1}},
	} {
		p := compactionPolicy{segmentBytes: 100}
		var got []int
		var all []compactionCandidate
		for _, g := range p.groupSegmentsForMerge(c.segments, c.end) {
			got, all = append(got, len(g)), append(all, g...)
		}
		require.Equal(t, c.want, got, name)
		require.True(t, slices.Equal(c.segments[:len(all)], all), name)
	}
}

func TestSegmentIsRewrittenIfItFreesAtLeastMinFreed(t *testing.T) {
	p := compactionPolicy{minFreedRatio: 0.25}
	require.True(t, p.isWorthRewriting(compactionStats{outputDiffers: true, bytesIn: 100, bytesOut: 75}, 100))
	require.False(t, p.isWorthRewriting(compactionStats{outputDiffers: true, bytesIn: 100, bytesOut: 76}, 100))
}

func TestCompactionSplitsGroupAtDominantSegment(t *testing.T) {
	for name, c := range map[string]struct {
		sizes []int64
		want  int
	}{
		"a sixteenth of the segment size": {[]int64{100, 1}, 0},
		"more than a sixteenth":           {[]int64{101, 1}, 1},
		"neighbours of half its size":     {[]int64{50, 200, 50}, 0},
		"smaller neighbours":              {[]int64{50, 201, 50}, 1},
		"its predecessors stay together":  {[]int64{1, 1, 1, 200}, 3},
	} {
		var group []compactionCandidate
		for i, size := range c.sizes {
			group = append(group, compactionCandidate{baseOffset: Offset(i), endOffset: Offset(i + 1), size: size})
		}
		p := compactionPass{log: &Log{}, policy: compactionPolicy{segmentBytes: 1600}}
		require.Equal(t, c.want, p.splitIndex(group), name)
		p.deferred = &compactionCandidate{}
		require.Equal(t, c.want, p.splitIndex(group), "%s, after a deferred segment", name)
	}
}
