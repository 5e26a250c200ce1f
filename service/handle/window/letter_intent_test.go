package window

import (
	"math"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition/topics/deadletter"
)

func TestLetterIntentLastsUntilItsRecordIsFinished(t *testing.T) {
	w, items := windowWithRunning(2)
	require.True(t, w.SetLetterIntent(items[1], &deadletter.Intent{KeyHash: 8, From: 9}))
	want := deadletter.Intent{Offset: items[1].offset, KeyHash: 8, From: 9}
	next := New(New(w.Position(waitEpoch), 10).Position(waitEpoch), 10) // the first successor reads nothing
	for _, it := range items {
		next.Take(waitEpoch, it.offset, 0, &Item{})
	}
	require.Nil(t, next.LetterIntent(next.Start(waitEpoch)))
	it := next.Start(waitEpoch)
	require.Equal(t, &want, next.LetterIntent(it))
	next.MarkDeadLettered(waitEpoch, it, false)
	require.Empty(t, ParseCommit(next.Position(waitEpoch)).LetterIntents())
}

func TestLetterIntentDoesNotPassToAnotherRecordOrGroup(t *testing.T) {
	w, items := windowWithRunning(2)
	w.SetLetterIntent(items[1], &deadletter.Intent{})
	require.Len(t, ParseCommit(w.RewoundTo(items[1].offset+1)).LetterIntents(), 1)
	w.SetLetterIntent(items[0], &deadletter.Intent{})
	require.Equal(t, []deadletter.Intent{{Offset: items[0].offset}}, ParseCommit(w.RewoundTo(items[1].offset)).LetterIntents())
	pos := w.Position(waitEpoch)
	require.Empty(t, ParseCommit(Translate(pos, func(at samsa.Offset) samsa.Offset { return at + 1 })).LetterIntents())
	renamed, _ := ParseCommit(pos).ForAnotherGroup()
	require.Empty(t, ParseCommit(renamed).LetterIntents())
}

func TestLetterIntentsFitInTheCommitOfAFullWindow(t *testing.T) {
	w, items := windowWithRunning(busyLimit)
	intent := &deadletter.Intent{KeyHash: math.MaxUint32, From: 1 << 40}
	for _, it := range items[:handlercommit.MaxLetterIntents] {
		require.True(t, w.SetLetterIntent(it, intent))
	}
	require.False(t, w.SetLetterIntent(items[handlercommit.MaxLetterIntents], intent))
	require.True(t, w.SetLetterIntent(items[0], intent), "it replaces its own")
	require.Len(t, ParseCommit(w.Position(waitEpoch)).LetterIntents(), handlercommit.MaxLetterIntents)
}

func TestLetterIntentEndsWithAnInheritedRecordThatWasNeverRead(t *testing.T) {
	w, items := windowWithRunning(3)
	w.SetLetterIntent(items[1], &deadletter.Intent{})
	w.SetLetterIntent(items[2], &deadletter.Intent{})
	next := New(w.Position(waitEpoch), 10)
	next.DropInheritedBefore(items[2].offset)
	require.Equal(t, []deadletter.Intent{{Offset: items[2].offset}}, ParseCommit(next.Position(waitEpoch)).LetterIntents())
}
