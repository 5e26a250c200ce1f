package sqloffsets

import (
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/sqloffsets/internal/origin"
)

func TestProgressSkipsOnlyRepublishedRecordsThatWereProcessed(t *testing.T) {
	type step struct {
		row, round int64
		topicID    string
		offset     samsa.Offset
		repeat     bool
	}
	processed := []step{{2, 0, "a", 10, false}, {3, 0, "a", 11, false}}
	for name, steps := range map[string][]step{
		"two restores":            {{3, 1, "a", 20, true}, {4, 1, "a", 21, false}, {2, 2, "a", 30, true}, {4, 2, "a", 32, true}},
		"before the first":        {{1, 1, "a", 20, false}, {2, 1, "a", 21, true}},
		"copy of an original":     {{2, 0, "a", 12, false}, {3, 1, "a", 20, true}},
		"copy of a republication": {{4, 1, "a", 20, false}, {4, 1, "a", 21, false}, {2, 2, "a", 30, true}, {4, 1, "a", 31, false}},
		"rewound":                 {{2, 0, "a", 10, false}, {3, 1, "a", 20, false}},
		"rewound by one record":   {{3, 1, "a", 20, true}, {3, 1, "a", 20, false}, {2, 2, "a", 30, false}},
		"topic created again":     {{2, 1, "b", 0, true}, {3, 1, "b", 1, true}, {4, 1, "b", 2, false}},
		"topic deleted unread":    {{5, 0, "b", 0, false}, {4, 1, "a", 20, false}},
	} {
		stored := ""
		for i, s := range append(processed, steps...) {
			p := decodeProgress(stored)
			from := origin.Origin{Sequence: origin.Sequence{Batch: 1, Row: s.row}, Round: s.round}
			require.Equal(t, s.repeat, p.advance(from, s.topicID, s.offset), "%s, step %d", name, i)
			stored = p.encode()
		}
	}
}

// Later releases must read this row.
func TestStoredFormOfProgress(t *testing.T) {
	sequence := func(batch, row int64) origin.Sequence { return origin.Sequence{Batch: batch, Row: row} }
	require.Equal(t, outboxProgress{sequence(1, 2), sequence(3, 4), 5, sequence(6, 7), "ab", 8}, decodeProgress("outbox/1 1 2 3 4 5 6 7 ab 8"))
	require.Zero(t, decodeProgress("outbox/1 1 2 3 4"))
	require.Equal(t, rowKey{"b6a882cf413cb2e6e3fccb7347d894b3", -3}, stream{35, "orders", 2}.rowKey())

	long := sequence(math.MinInt64, math.MinInt64)
	longest := outboxProgress{long, long, math.MinInt64, long, strings.Repeat("0", 32), math.MaxInt64}
	require.LessOrEqual(t, len(longest.encode()), 249, "the width of the column topic")
}
