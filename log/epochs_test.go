package log

import (
	"math/rand"
	"testing"

	"github.com/stretchr/testify/require"
)

func FuzzEpochs(f *testing.F) {
	f.Add(epochCache{{1, 0}, {4, 700}}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if e, err := decodeEpochs(b); err == nil {
			require.Equal(t, b, e.encode())
		}
	})
}

func TestLeaderEpochCacheAssignsTruncatesAndFindsEndOffsets(t *testing.T) {
	e := epochCache{}.assign(1, 0).assign(3, 10).assign(3, 15).assign(5, 20)
	require.Equal(t, epochCache{{1, 0}, {3, 10}, {5, 20}}, e)
	for name, c := range map[string]struct{ got, want epochCache }{
		"a newer epoch at the same offset replaces the last": {e.assign(6, 20), epochCache{{1, 0}, {3, 10}, {6, 20}}},
		"an older epoch drops the newer":                     {e.assign(4, 15), epochCache{{1, 0}, {3, 10}, {4, 15}}},
		"continuing the previous epoch drops the empty one":  {e.assign(3, 20), epochCache{{1, 0}, {3, 10}}},
		"an earlier start drops what begins later":           {e.assign(7, 5), epochCache{{1, 0}, {7, 5}}},
		"truncateEnd drops what begins there":                {e.truncateEnd(10), epochCache{{1, 0}}},
		"truncateEnd keeps what begins before":               {e.truncateEnd(11), epochCache{{1, 0}, {3, 10}}},
		"truncateStart keeps the epoch containing start":     {e.truncateStart(12), epochCache{{3, 10}, {5, 20}}},
		"truncateStart keeps the epoch ending at start":      {e.truncateStart(20), epochCache{{3, 10}, {5, 20}}},
		"truncateStart before all":                           {e.truncateStart(-1), e},
		"truncateStart before the only epoch":                {epochCache{{1, 5}}.truncateStart(3), epochCache{{1, 5}}},
		"all records removed":                                {e.truncateEnd(50).truncateStart(50), epochCache{{5, 20}}},
		"the first epoch starts at the first batch":          {epochCache(nil).assign(9, 100), epochCache{{9, 100}}},
	} {
		require.Equal(t, c.want, c.got, name)
	}
	for _, c := range []struct {
		requested, epoch Epoch
		end              Offset
		ok               bool
	}{
		{5, 5, 99, true}, {6, NoEpoch, 0, false}, {4, 3, 20, true}, {3, 3, 20, true},
		{2, 1, 10, true}, {1, 1, 10, true}, {0, 0, 0, true}, {NoEpoch, NoEpoch, 0, true}, {-2, NoEpoch, 0, false},
	} {
		epoch, end, ok := e.endOffsetForEpoch(c.requested, 99)
		require.Equal(t, []any{c.epoch, c.end, c.ok}, []any{epoch, end, ok}, "endOf(%d)", c.requested)
	}
	epoch, end, ok := epochCache(nil).endOffsetForEpoch(NoEpoch, 7)
	require.Equal(t, []any{NoEpoch, Offset(7), true}, []any{epoch, end, ok})
	_, _, ok = epochCache(nil).endOffsetForEpoch(0, 7)
	require.False(t, ok)
}

func TestEpochCacheIsNotModifiedInPlace(t *testing.T) {
	rng := rand.New(rand.NewSource(1))
	e := epochCache{}
	for i := range 200 {
		before, alias := append(epochCache{}, e...), e
		switch rng.Intn(3) {
		case 0:
			e = e.truncateEnd(Offset(rng.Intn(i + 1)))
		case 1:
			e = e.truncateStart(Offset(rng.Intn(i + 1)))
		default:
			e = e.assign(Epoch(rng.Intn(i+1)), Offset(rng.Intn(i+1)))
		}
		require.Equal(t, before, append(epochCache{}, alias...))
		for i := 1; i < len(e); i++ {
			require.Less(t, e[i-1].epoch, e[i].epoch)
			require.Less(t, e[i-1].startOffset, e[i].startOffset)
		}
	}
}

func TestDecodeEpochsRequiresStrictlyIncreasingEntries(t *testing.T) {
	for name, tt := range map[string]struct {
		epochs epochCache
		want   error
	}{
		"no entries":        {nil, nil},
		"adjacent entries":  {epochCache{{0, 0}, {1, 1}}, nil},
		"a repeated epoch":  {epochCache{{1, 0}, {1, 5}}, ErrCorrupt},
		"a repeated offset": {epochCache{{1, 5}, {2, 5}}, ErrCorrupt},
	} {
		_, err := decodeEpochs(tt.epochs.encode())
		require.ErrorIs(t, err, tt.want, name)
	}
}

func TestEpochFillersCoverExactlyTheRequestedOffsets(t *testing.T) {
	const longestBatch = 1 << 31
	epochs := epochCache{{1, 0}, {2, 10}, {3, 20}}
	var got [][2]Offset
	for _, b := range epochs.fillers(15, 21+longestBatch) {
		got = append(got, [2]Offset{b.First(), b.Next()})
	}
	require.Equal(t, [][2]Offset{{15, 20}, {20, 20 + longestBatch}, {20 + longestBatch, 21 + longestBatch}}, got)
}
