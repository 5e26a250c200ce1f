package window

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/topics/deadletter"
	"github.com/samsalog/samsa/service/internal/backlog"
)

// maxLetterIntents limits the intents in the commit metadata, where each takes about 80 bytes.
const maxLetterIntents = 16

// letterIntents lists the unfinished records that may have a dead letter.
type letterIntents []deadletter.Intent

// appendTo appends uvarints: the number of intents, and the fields of each. Offsets are stored as
// their distance below next.
func (l letterIntents) appendTo(b []byte, next samsa.Offset) []byte {
	b = binary.AppendUvarint(b, uint64(len(l)))
	for _, intent := range l {
		var retried uint64
		if intent.Retried {
			retried = 1
		}
		b = binary.AppendUvarint(b, uint64(next-intent.Offset))
		b = binary.AppendUvarint(b, uint64(intent.KeyHash))
		b = binary.AppendUvarint(b, uint64(intent.From))
		b = binary.AppendUvarint(b, retried)
	}
	return b
}

// parseLetterIntents returns the intents that follow the waitStarts in data. It ignores further fields.
func parseLetterIntents(data []byte, next samsa.Offset) (l letterIntents) {
	r := uvarintReader{buf: data}
	readWaitStarts(&r)
	for range r.read(maxLetterIntents) {
		var intent deadletter.Intent
		intent.Offset = next - samsa.Offset(r.read(uint64(next)))
		intent.KeyHash = uint32(r.read(math.MaxUint32))
		intent.From = samsa.Offset(r.read(math.MaxInt64))
		intent.Retried = r.read(1) == 1
		l = append(l, intent)
	}
	if r.failed {
		return nil
	}
	return l
}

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
func (c Commit) LetterIntents() []deadletter.Intent { return c.state.letterIntents }

// LetterIntent returns the intent of a running record, or nil. Like [Window.Crashed], it may be called
// concurrently with the other methods.
func (w *Window) LetterIntent(it *Item) *deadletter.Intent { return it.letterIntent }

// SetLetterIntent replaces the intent of a running record, or removes it if intent is nil. It ignores
// the fields Offset and Retried. The result is false if too many other records have an intent.
func (w *Window) SetLetterIntent(it *Item, intent *deadletter.Intent) bool {
	w.updateLetterIntents()
	w.letterIntents = slices.DeleteFunc(w.letterIntents, func(old deadletter.Intent) bool { return old.Offset == it.offset })
	if intent != nil {
		if len(w.letterIntents) == maxLetterIntents {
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
	unread := commitState{nextOffset: max(w.nextOffset, w.previousOwnerEndOffset), unfinishedRecords: w.inheritedRecords}
	kept := w.letterIntents[:0]
	for _, intent := range w.letterIntents {
		var isJob bool
		intent.Retried, isJob = backlog.FindJob(w.waitLog.index, intent.Offset)
		inMemory := slices.ContainsFunc(w.unfinishedItems, func(it *Item) bool { return it.offset == intent.Offset && !it.finished })
		if isJob || inMemory || unread.isUnfinished(intent.Offset) {
			kept = append(kept, intent)
		}
	}
	w.letterIntents = kept
}
