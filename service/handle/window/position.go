package window

import (
	"time"

	"github.com/samsalog/samsa"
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
	s := commitState{
		nextOffset: max(w.nextOffset, w.previousOwnerEndOffset), committedAt: now, waitStarts: w.waitStarts,
		letterIntents:     w.letterIntents,
		unfinishedRecords: make([]unfinishedRecord, 0, len(w.unfinishedItems)+len(w.inheritedRecords)),
	}
	for _, it := range w.unfinishedItems {
		if it.isOnlyInMemory() {
			s.unfinishedRecords = append(s.unfinishedRecords, unfinishedRecord{it.offset, it.failedAttempts, it.nextAttemptAt})
		}
	}
	s.unfinishedRecords = append(s.unfinishedRecords, w.inheritedRecords...)
	offset := s.firstUnfinishedOffset()
	if !w.hasSuspectJobs(now) {
		w.poisonDetector.resetCrashCountOnProgress(offset, s.nextOffset)
	}
	s.uncleanTakeovers = w.poisonDetector.uncleanTakeovers
	pos := samsa.Position{TopicPartition: w.partition, Offset: offset, Epoch: w.leaderEpoch}
	var ok bool
	if w.waitLog.index == nil {
		pos.Metadata, ok = s.encodeShortened(offset)
	} else {
		pos.Offset, pos.Metadata, ok = w.encodeWithJobs(s)
	}
	if !ok {
		pos.Offset = -1
	}
	return pos
}

// maxListedJobs is more ordered jobs than the commit metadata can list.
const maxListedJobs = maxMetadataBytes

// encodeWithJobs adds the wait log's checkpoint to s, and returns the offset and metadata to commit.
// For the sake of members that do not know the wait log, the offset does not pass the ordered jobs,
// and the metadata lists them if they fit.
func (w *Window) encodeWithJobs(s commitState) (offset samsa.Offset, metadata string, ok bool) {
	checkpoint := w.waitLog.index.Checkpoint()
	s.checkpoint = &checkpoint
	n, jobs := w.waitLog.index.Ordered()
	listing := s
	listing.unfinishedRecords = nil
	for j := range jobs {
		e := unfinishedRecord{offset: j.Source, failedAttempts: j.State().Attempts}
		if retryAt := j.State().RetryAt; retryAt != 0 {
			e.nextAttemptAt = time.UnixMilli(retryAt)
		}
		if listing.unfinishedRecords = append(listing.unfinishedRecords, e); n > maxListedJobs {
			break
		}
	}
	listing.unfinishedRecords = append(listing.unfinishedRecords, s.unfinishedRecords...)
	offset = listing.firstUnfinishedOffset()
	if n <= maxListedJobs {
		metadata = listing.encode(offset)
	}
	if ok = metadata != ""; !ok {
		s.omitsJobs = true
		metadata, ok = s.encodeShortened(offset)
	}
	return offset, metadata, ok
}
