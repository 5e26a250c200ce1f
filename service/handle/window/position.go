package window

import (
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/offsets/handlercommit"
)

// Position returns the position to commit. Its offset is -1, and there is nothing to commit, if the
// partition had no committed offset and no record has been read, or if the commit metadata cannot list
// the unfinished records.
//
// If the window has a wait log, the position must not be committed before the writes that are
// pending now have succeeded; see [Window.PendingWrites].
func (w *Window) Position(now time.Time) samsa.Position {
	w.followClock(now)
	w.expireMismatchStart(now)
	w.updateLetterIntents()
	s := handlercommit.State{
		NextOffset: max(w.nextOffset, w.previousOwnerEndOffset), CommittedAt: now, WaitStarts: w.waitStarts,
		LetterIntents: w.letterIntents,
		Unfinished:    make([]handlercommit.Record, 0, len(w.unfinishedItems)+len(w.inheritedRecords)),
	}
	for _, it := range w.unfinishedItems {
		if it.isOnlyInMemory() {
			s.Unfinished = append(s.Unfinished, it.commitRecord())
		}
	}
	s.Unfinished = append(s.Unfinished, w.inheritedRecords...)
	offset := s.FirstUnfinishedOffset()
	if !w.hasSuspectJobs(now) {
		w.poisonDetector.resetCrashCountOnProgress(offset, s.NextOffset)
	}
	s.UncleanTakeovers = w.poisonDetector.uncleanTakeovers
	pos := samsa.Position{TopicPartition: w.partition, Offset: offset, Epoch: w.leaderEpoch}
	var ok bool
	if w.waitLog.index == nil {
		pos.Metadata, ok = s.EncodeShortened(offset)
	} else {
		pos.Offset, pos.Metadata, ok = w.encodeWithJobs(s)
	}
	if !ok {
		pos.Offset = -1
	}
	return pos
}

func (it *Item) commitRecord() handlercommit.Record {
	return handlercommit.Record{Offset: it.offset, FailedAttempts: it.failedAttempts, NextAttemptAt: it.nextAttemptAt}
}

// maxListedJobs is more ordered jobs than the commit metadata can list.
const maxListedJobs = handlercommit.MaxBytes

// encodeWithJobs adds the wait log's checkpoint to s, and returns the offset and metadata to commit.
// For the sake of members that do not know the wait log, the offset does not pass the ordered jobs,
// and the metadata lists them if they fit.
func (w *Window) encodeWithJobs(s handlercommit.State) (offset samsa.Offset, metadata string, ok bool) {
	s.Checkpoint = new(w.waitLog.index.Checkpoint())
	n, jobs := w.waitLog.index.Ordered()
	listing := s
	listing.Unfinished = nil
	for j := range jobs {
		e := handlercommit.Record{Offset: j.Source, FailedAttempts: j.State().Attempts}
		if retryAt := j.State().RetryAt; retryAt != 0 {
			e.NextAttemptAt = time.UnixMilli(retryAt)
		}
		if listing.Unfinished = append(listing.Unfinished, e); n > maxListedJobs {
			break
		}
	}
	listing.Unfinished = append(listing.Unfinished, s.Unfinished...)
	offset = listing.FirstUnfinishedOffset()
	if n <= maxListedJobs {
		metadata = listing.Encode(offset)
	}
	if ok = metadata != ""; !ok {
		s.OmitsJobs = true
		metadata, ok = s.EncodeShortened(offset)
	}
	return offset, metadata, ok
}
