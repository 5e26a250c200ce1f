package archive

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
)

func TestMergingBoundsExtentsAndRewrittenBytes(t *testing.T) {
	const points = 20_000
	for _, size := range []int32{70, 3_000, 100_000, 2 << 20} {
		var p Partition
		var rewritten int64
		for n := range min(points, 1<<30/int(size)) {
			p.Extents, p.End = append(p.Extents, Extent{First: p.End, Next: p.End + 1, Size: size}), p.End+1
			for _, r := range p.Rewrites(func(Extent) bool { return false }, true) {
				p.Replace(r.Range, []Extent{{First: r.First, Next: r.Next, Size: int32(r.Bytes)}})
				rewritten += r.Bytes
			}
			if limit := mergeCount + 2*(n+1)*int(size)/smallExtentBytes; len(p.Extents) > limit {
				t.Fatalf("%d points of %d bytes have %d extents", n+1, size, len(p.Extents))
			}
		}
		_, total := Size(slices.Values(p.Extents))
		require.Equal(t, int64(p.End)*int64(size), total)
		require.Empty(t, p.Rewrites(func(Extent) bool { return false }, true), "an idle partition must not be merged again")
		switch {
		case size >= smallExtentBytes:
			require.Zero(t, rewritten)
		case size >= smallExtentBytes/mergeCount:
			require.LessOrEqual(t, rewritten, total)
		default:
			require.LessOrEqual(t, rewritten, 10*total)
		}
	}
}

func TestRewritesJoinChosenNeighborsUpToLimit(t *testing.T) {
	p := Partition{Start: 5}
	for i := range log.Offset(7) {
		p.Extents = append(p.Extents, Extent{First: 10 * i, Next: 10*i + 8, Size: maxRewriteBytes / 2})
	}
	got := p.Rewrites(func(e Extent) bool { return e.First != 30 && e.First != 60 }, false)
	require.Equal(t, []Rewrite{{Range{5, 18}, maxRewriteBytes}, {Range{20, 28}, maxRewriteBytes / 2}, {Range{40, 58}, maxRewriteBytes}}, got)
}

func TestRewritesMergeOnlyLongRunsOfSmallExtents(t *testing.T) {
	const n = mergeCount
	run := slices.Repeat([]int32{1}, n)
	for name, test := range map[string]struct {
		sizes []int32
		want  []Rewrite
	}{
		"too few":                    {run[1:], nil},
		"just enough":                {run, []Rewrite{{Range{0, n}, n}}},
		"first as large as the rest": {slices.Concat([]int32{n}, run), []Rewrite{{Range{0, n + 1}, 2 * n}}},
		"first larger than the rest": {slices.Concat([]int32{n + 1}, run), []Rewrite{{Range{1, n + 1}, n}}},
		"large extent between runs": {
			slices.Concat(run, []int32{smallExtentBytes}, run),
			[]Rewrite{{Range{0, n}, n}, {Range{n + 1, 2*n + 1}, n}},
		},
	} {
		var p Partition
		for i, size := range test.sizes {
			p.Extents = append(p.Extents, Extent{First: log.Offset(i), Next: log.Offset(i + 1), Size: size})
		}
		require.Equal(t, test.want, p.Rewrites(func(Extent) bool { return false }, true), name)
	}
}

func TestChainIsDueAfterAPeriodOrAtItsMaximumLength(t *testing.T) {
	start := time.UnixMilli(1_800_000_000_000)
	h := Header{Base: 1, Number: maxChainLength - 1, BaseTime: start}
	for keep, period := range map[time.Duration]time.Duration{
		time.Nanosecond: time.Millisecond,
		8 * time.Minute: time.Minute,
		24 * time.Hour:  time.Hour,
	} {
		require.False(t, h.ChainIsDue(start.Add(period-1), keep), "keep %v", keep)
		require.True(t, h.ChainIsDue(start.Add(period), keep), "keep %v", keep)
		require.True(t, h.ChainIsDue(start.Add(-period), keep), "keep %v", keep)
	}
	h.Number++
	require.True(t, h.ChainIsDue(start, time.Hour))
}

func TestOldestKept(t *testing.T) {
	const keep, day = 7 * 24 * time.Hour, 24 * time.Hour
	now := time.UnixMilli(1_800_000_000_000)
	full := func(number uint64, age time.Duration, lastComplete uint64) Header {
		return Header{Number: number, Base: number, Time: now.Add(-age), LastComplete: lastComplete}
	}
	for name, c := range map[string]struct {
		fulls []Header
		want  uint64
	}{
		"nothing has expired":            {[]Header{full(1, 6*day, 1), full(9, day, 9)}, 0},
		"the state of keep ago stays":    {[]Header{full(1, 9*day, 1), full(5, 8*day, 5), full(9, 6*day, 9)}, 5},
		"all have expired":               {[]Header{full(1, 90*day, 1), full(5, 80*day, 5)}, 5},
		"the last complete point stays":  {[]Header{full(1, 30*day, 1), full(5, 20*day, 5), full(9, 10*day, 7), full(12, 8*day, 7)}, 5},
		"no point is complete":           {[]Header{full(1, 30*day, 0), full(5, 20*day, 0)}, 5},
		"a clock was far behind":         {[]Header{full(1, 3*day, 1), full(5, 9000*day, 5), full(9, day, 9)}, 0},
		"a clock was far ahead":          {[]Header{full(1, 9*day, 1), full(5, -900*day, 5), full(9, 8*day, 9)}, 9},
		"a clock was ahead by keep":      {[]Header{full(1, 9*day, 1), full(5, -keep, 5), full(9, keep, 9)}, 9},
		"a clock was ahead by less":      {[]Header{full(1, 9*day, 1), full(5, 1-keep, 5), full(9, keep, 9)}, 1},
		"the clock is now far behind":    {[]Header{full(1, -900*day, 1), full(5, -901*day, 5)}, 0},
		"the complete point's base lost": {[]Header{full(9, 10*day, 7)}, 0},
	} {
		got, ok := OldestKept(c.fulls, now, keep)
		require.Equal(t, c.want, got.Number, name)
		require.Equal(t, c.want != 0, ok, name)
	}
}

func TestWastefulObjects(t *testing.T) {
	whole, shared, trimmed := ObjectID{Nonce: 1}, ObjectID{Nonce: 2}, ObjectID{Nonce: 3}
	p := Point{Topics: []Topic{{Partitions: []Partition{
		{Extents: []Extent{{Next: 1, Object: whole, Size: 60}, {First: 1, Next: 2, Object: shared, Size: 60}}},
		{Start: 3, Extents: []Extent{{Next: 5, Object: trimmed, Size: 100}, {First: 5, Next: 6, Object: whole, Size: 40}}},
	}}}}
	require.Equal(t, map[ObjectID]bool{shared: true, trimmed: true}, p.WastefulObjects(map[ObjectID]int64{whole: 100, shared: 100, trimmed: 100}))
}

func TestEachTaskIsDueOncePerKeep(t *testing.T) {
	const keep = 7 * 24 * time.Hour
	start, busiest := time.UnixMilli(1_800_000_000_000), 0
	runs := make(map[uint64]int)
	for at := start; at.Before(start.Add(keep)); at = at.Add(time.Hour) {
		due := 0
		for i := range uint64(1000) {
			if Due(i*0x9e3779b97f4a7c15, at, at.Add(time.Hour), keep) {
				runs[i], due = runs[i]+1, due+1
			}
		}
		busiest = max(busiest, due)
	}
	require.Len(t, runs, 1000)
	for _, n := range runs {
		require.Equal(t, 1, n)
	}
	require.Less(t, busiest, 30)
}

func TestTaskIsDueEveryMillisecondIfKeepIsShorter(t *testing.T) {
	at := time.UnixMilli(1_800_000_000_000)
	require.False(t, Due(7, at, at, time.Microsecond))
	require.True(t, Due(7, at, at.Add(time.Millisecond), time.Microsecond))
}
