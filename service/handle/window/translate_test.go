package window

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
)

func TestTranslateMapsOffsetsInCommitMetadata(t *testing.T) {
	copied := []samsa.Offset{10, 20, 21, 30, 40} // the copy has them at offsets 0 to 4
	inCopy := func(offset samsa.Offset) samsa.Offset {
		i, _ := slices.BinarySearch(copied, offset)
		return samsa.Offset(i)
	}
	due := now.Add(time.Minute)
	at := func(offset, next samsa.Offset, takeovers int, open ...unfinishedRecord) samsa.Position {
		return samsa.Position{Offset: offset, Metadata: commitState{nextOffset: next, committedAt: now, uncleanTakeovers: takeovers, unfinishedRecords: open}.encode(offset)}
	}
	for name, tt := range map[string]struct{ pos, want samsa.Position }{
		"no metadata":      {samsa.Position{Offset: 15}, samsa.Position{Offset: 1}},
		"foreign metadata": {samsa.Position{Offset: 41, Metadata: "h1?"}, samsa.Position{Offset: 5, Metadata: "h1?"}},
		"open records": {
			at(10, 35, 0, unfinishedRecord{10, 2, due}, unfinishedRecord{offset: 21}),
			at(0, 4, 0, unfinishedRecord{0, 2, due}, unfinishedRecord{offset: 2}),
		},
		"the first open record is gone": {
			at(15, 31, 0, unfinishedRecord{15, 2, due}, unfinishedRecord{30, 1, due}),
			at(3, 4, 0, unfinishedRecord{3, 1, due}),
		},
		"all open records are gone": {at(15, 31, 0, unfinishedRecord{15, 2, due}), samsa.Position{Offset: 4}},
		"crash count":               {at(21, 21, 3), at(2, 2, 3)},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, Translate(tt.pos, inCopy)) })
	}
}
