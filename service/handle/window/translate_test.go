package window

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

func TestTranslateMapsOffsetsInCommitMetadata(t *testing.T) {
	copied := []samsa.Offset{10, 20, 21, 30, 40} // the copy has them at offsets 0 to 4
	inCopy := func(offset samsa.Offset) samsa.Offset {
		i, _ := slices.BinarySearch(copied, offset)
		return samsa.Offset(i)
	}
	due := now.Add(time.Minute)
	at := func(offset, next samsa.Offset, takeovers int, open ...handlercommit.Record) samsa.Position {
		return samsa.Position{Offset: offset, Metadata: handlercommit.State{NextOffset: next, CommittedAt: now, UncleanTakeovers: takeovers, Unfinished: open}.Encode(offset)}
	}
	for name, tt := range map[string]struct{ pos, want samsa.Position }{
		"no metadata":      {samsa.Position{Offset: 15}, samsa.Position{Offset: 1}},
		"foreign metadata": {samsa.Position{Offset: 41, Metadata: "h1?"}, samsa.Position{Offset: 5, Metadata: "h1?"}},
		"open records": {
			at(10, 35, 0, handlercommit.Record{Offset: 10, FailedAttempts: 2, NextAttemptAt: due}, handlercommit.Record{Offset: 21}),
			at(0, 4, 0, handlercommit.Record{Offset: 0, FailedAttempts: 2, NextAttemptAt: due}, handlercommit.Record{Offset: 2}),
		},
		"the first open record is gone": {
			at(15, 31, 0, handlercommit.Record{Offset: 15, FailedAttempts: 2, NextAttemptAt: due}, handlercommit.Record{Offset: 30, FailedAttempts: 1, NextAttemptAt: due}),
			at(3, 4, 0, handlercommit.Record{Offset: 3, FailedAttempts: 1, NextAttemptAt: due}),
		},
		"all open records are gone": {at(15, 31, 0, handlercommit.Record{Offset: 15, FailedAttempts: 2, NextAttemptAt: due}), samsa.Position{Offset: 4}},
		"crash count":               {at(21, 21, 3), at(2, 2, 3)},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tt.want, Translate(tt.pos, inCopy)) })
	}
}
