package window

import (
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
	"github.com/samsalog/samsa/partition/topics/deadletter"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// letterIntents lists the unfinished records that may have a dead letter.
type letterIntents []deadletter.Intent

// find returns a copy of the intent for an offset, or nil.
func (l letterIntents) find(offset samsa.Offset) *deadletter.Intent {
	for _, intent := range l {
		if intent.Offset == offset {
			return new(intent)
		}
	}
	return nil
}

func (l letterIntents) before(end samsa.Offset) letterIntents {
	return slices.DeleteFunc(slices.Clone(l), func(intent deadletter.Intent) bool { return intent.Offset >= end })
}

// LetterIntents returns the commit's unfinished records that may have a dead letter.
func (c Commit) LetterIntents() []deadletter.Intent { return c.state.LetterIntents }

// LetterIntent returns the intent of a running record, or nil. Like [Window.Crashed], it may be called
// concurrently with the other methods.
func (w *Window) LetterIntent(it *Item) *deadletter.Intent { return it.letterIntent }

// SetLetterIntent replaces the intent of a running record, or removes it if intent is nil. It ignores
// the fields Offset and Retried. The result is false if too many other records have an intent.
func (w *Window) SetLetterIntent(it *Item, intent *deadletter.Intent) bool {
	w.updateLetterIntents()
	w.letterIntents = slices.DeleteFunc(w.letterIntents, func(old deadletter.Intent) bool { return old.Offset == it.offset })
	if intent != nil {
		if len(w.letterIntents) == handlercommit.MaxLetterIntents {
			return false
		}
		w.letterIntents = append(w.letterIntents, deadletter.Intent{Offset: it.offset, KeyHash: intent.KeyHash, From: intent.From})
		if it.job != nil {
			backlog.WatchJob(w.waitLog.index, it.job, it.offset)
		}
	}
	it.letterIntent = w.letterIntents.find(it.offset)
	w.positionVersion++
	return true
}

// updateLetterIntents drops the intents of the records that have finished, in whatever way, and
// updates the others.
func (w *Window) updateLetterIntents() {
	unread := handlercommit.State{NextOffset: max(w.nextOffset, w.previousOwnerEndOffset), Unfinished: w.inheritedRecords}
	kept := w.letterIntents[:0]
	for _, intent := range w.letterIntents {
		var isJob bool
		intent.Retried, isJob = backlog.JobStatus(w.waitLog.index, intent.Offset)
		inMemory := slices.ContainsFunc(w.unfinishedItems, func(it *Item) bool { return it.offset == intent.Offset && !it.finished })
		if isJob || inMemory || unread.IsUnfinished(intent.Offset) {
			kept = append(kept, intent)
		}
	}
	w.letterIntents = kept
}
