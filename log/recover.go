package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
)

// A recoveryScanPosition is the position that the recovery scan has reached. When the scan ends, it
// is the end of the log.
type recoveryScanPosition struct {
	segmentIdx  int // index into logOpener.segments
	filePos     int64
	nextOffset  Offset
	digest      segmentDigest // covers the segment's batches below filePos
	hasTornTail bool          // non-zero bytes follow that are not a valid batch
	tornTailErr error
}

// scanFromRecoveryPoint validates the batches from the recovery point on, truncates a torn tail,
// and initializes the log.
func (o *logOpener) scanFromRecoveryPoint() error {
	l := o.log
	checkpoint := l.checkpoint.lastSlot
	if err := o.checkFirstSegment(); err != nil {
		return err
	}
	first := findSegment(o.segments, checkpoint.recoveryPoint)
	if first < 0 {
		return &CorruptError{File: o.segments[0].name(), Offset: checkpoint.recoveryPoint, Reason: "an earlier segment is missing"}
	}
	t := recoveryScanPosition{segmentIdx: first, filePos: int64(checkpoint.recoveryFilePos), nextOffset: checkpoint.recoveryPoint, digest: checkpoint.digest}
	if o.segments[first].baseOffset == checkpoint.recoveryPoint {
		t.filePos, t.digest = 0, newSegmentDigest()
	} else if t.filePos == 0 {
		return &CorruptError{File: filepath.Base(segmentPath("", checkpoint.recoveryPoint)), Offset: checkpoint.recoveryPoint, Reason: "missing"}
	}
	if t.filePos > 0 && l.checkpoint.mayPredateCompaction {
		matches, err := o.recoveryPointMatches(o.segments[first], checkpoint)
		if err != nil {
			return err
		}
		if !matches {
			t.filePos, t.nextOffset, t.digest = 0, o.segments[first].baseOffset, newSegmentDigest()
			o.staleRecoveryPoint = true
		}
	}
	o.hasData = t.filePos > 0 || first > 0
	from := t
	if err := o.scanSegments(&t); err != nil {
		return err
	}
	s, flushedEnd := o.segments[t.segmentIdx], max(checkpoint.flushedEnd, o.replay.end)
	switch {
	case t.nextOffset < flushedEnd && t.tornTailErr != nil:
		return errorWithFileLocation(t.tornTailErr, s.name(), t.filePos, t.nextOffset)
	case t.nextOffset < max(flushedEnd, l.bounds.startOffset):
		return &CorruptError{
			File: s.name(), At: t.filePos, Offset: t.nextOffset,
			Reason: fmt.Sprintf("the log ends below its flushed end, %d", max(flushedEnd, l.bounds.startOffset)),
		}
	case o.hasData && o.epochsErr != nil:
		return o.epochsErr
	case errors.Is(t.tornTailErr, ErrUnsupported):
		return errorWithFileLocation(t.tornTailErr, s.name(), t.filePos, t.nextOffset) // the batch is intact, so it must not be truncated
	}
	if o.readOnly {
		return o.finishReadOnlyOpen(t)
	}
	if err := o.truncateTail(t); err != nil {
		return err
	}
	return o.finishRecovery(from, t, checkpoint)
}

// recoveryPointMatches reports whether the batches of s below the slot's recovery point are still
// those that the slot was written for.
func (o *logOpener) recoveryPointMatches(s *segment, checkpoint checkpointSlot) (matches bool, err error) {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	at := int64(checkpoint.recoveryFilePos)
	w := newBatchWalker(f, min(size, at), s.baseOffset, o.epochs)
	for w.filePos < at {
		if _, err := w.nextBatch(); isInvalidData(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return w.nextOffset == checkpoint.recoveryPoint && w.digest == checkpoint.digest, nil
}

// checkFirstSegment returns an error if the oldest segments are missing. Deliberate removals are
// always recorded in the bounds first.
func (o *logOpener) checkFirstSegment() error {
	s := o.segments[0]
	start := o.log.bounds.startOffset
	if start == 0 && len(o.epochs) > 0 {
		start = o.epochs[0].startOffset
	} else if start == 0 {
		return nil
	}
	if s.baseOffset > start {
		return &CorruptError{File: s.name(), Offset: start, Reason: "an earlier segment is missing"}
	}
	return nil
}

// scanSegments advances t over all valid batches, from one segment to the next.
func (o *logOpener) scanSegments(t *recoveryScanPosition) error {
	for {
		s := o.segments[t.segmentIdx]
		if err := o.openSegment(s); err != nil {
			return err
		}
		if err := o.scanSegment(s, t); err != nil {
			return err
		}
		if t.hasTornTail || t.segmentIdx+1 == len(o.segments) || o.segments[t.segmentIdx+1].baseOffset != t.nextOffset {
			return nil
		}
		s.size = t.filePos
		t.segmentIdx, t.filePos, t.digest = t.segmentIdx+1, 0, newSegmentDigest()
	}
}

func (o *logOpener) openSegment(s *segment) error {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return err
	}
	s.file = f
	s.size, err = f.Size()
	return err
}

// scanSegment advances t over the valid batches of s, and indexes them.
func (o *logOpener) scanSegment(s *segment, t *recoveryScanPosition) error {
	if t.filePos > s.size {
		// Everything below the recovery point was flushed, so data is missing. Continuing would
		// append at a position that does not match the offsets.
		return &CorruptError{File: s.name(), At: s.size, Offset: t.nextOffset, Reason: "the file ends before the recovery point"}
	}
	s.index = segmentIndex{loaded: true, coversWholeSegment: true}
	if t.filePos > 0 { // take the entries below the recovery point from the index files
		x, err := readIndexBelow(o.log.fsys, s, t.filePos, int64(t.nextOffset-s.baseOffset), o.log.checkpoint.lastSlot.indexChecksums)
		if err != nil {
			return err
		}
		s.index = x
	}
	w := newBatchWalker(s.file, s.size, s.baseOffset, o.epochs)
	w.filePos, w.nextOffset, w.digest = t.filePos, t.nextOffset, t.digest
	for w.filePos < s.size {
		at := w.filePos
		b, err := w.nextBatch()
		if err != nil {
			t.filePos, t.nextOffset, t.digest = w.filePos, w.nextOffset, w.digest
			s.digest = t.digest
			return o.checkForTornTail(&w.segmentScanner, t, err)
		}
		o.hasData, o.sawProducerID = true, o.sawProducerID || b.ProducerID() >= 0
		if o.firstUnsyncedBatch == nil && b.First() >= o.log.checkpoint.lastSlot.flushedEnd {
			o.firstUnsyncedBatch = &recoveryScanPosition{segmentIdx: t.segmentIdx, filePos: at}
		}
		s.index.maybeAddEntry(int64(b.Last()-s.baseOffset), at, w.digest, o.log.cfg.IndexInterval)
		o.recovery.Scanned += int64(len(b))
	}
	t.filePos, t.nextOffset, t.digest = w.filePos, w.nextOffset, w.digest
	s.digest, s.hasDigest = t.digest, true
	return nil
}

// checkForTornTail handles the error that stopped the scan at t. Preallocated zeros are a clean
// end, and any other invalid data is recorded in t. Only I/O errors are returned.
func (o *logOpener) checkForTornTail(sc *segmentScanner, t *recoveryScanPosition, err error) error {
	if !isInvalidData(err) {
		return err
	}
	zeros, zerr := sc.onlyZerosFrom(t.filePos)
	if zerr != nil {
		return zerr
	}
	if !zeros {
		t.hasTornTail, t.tornTailErr, o.hasData = true, err, true
	}
	return nil
}

// finishReadOnlyOpen initializes a read-only log that ends at t, ignoring any data after it.
func (o *logOpener) finishReadOnlyOpen(t recoveryScanPosition) error {
	l := o.log
	o.recovery.Lost = o.recovery.Lost || t.hasTornTail
	o.segments = o.segments[:t.segmentIdx+1]
	for _, s := range o.segments {
		if s.file == nil {
			continue
		}
		if err := s.close(); err != nil {
			return err
		}
	}
	o.installSegments(t)
	l.flushedOffset.Store(int64(min(t.nextOffset, l.checkpoint.lastSlot.flushedEnd)))
	if o.epochsErr == nil {
		l.state.epochs = o.epochs
	}
	checkpoint := l.checkpoint.lastSlot
	l.loadViewProducers = sync.OnceFunc(func() {
		if o.rebuildProducers(checkpoint) != nil {
			l.producers.markAllUndecided()
		}
	})
	err := closeAll(l.checkpoint.detachFile())
	l.checkpoint = nil
	return err
}

// truncateTail removes everything after t, newest segment first.
func (o *logOpener) truncateTail(t recoveryScanPosition) error {
	l := o.log
	removed := o.segments[t.segmentIdx+1:]
	lost := t.hasTornTail || o.replay.torn
	for _, s := range removed {
		empty, err := o.isSegmentEmpty(s)
		if err != nil {
			return err
		}
		lost = lost || !empty
	}
	if lost {
		// Record the loss first, because a crash after the truncation would leave no evidence of
		// it.
		if err := o.recordDataLoss(); err != nil {
			return err
		}
		o.recovery.Lost = true
	}
	if err := l.removeSegments(removed); err != nil {
		return err
	}
	o.segments = o.segments[:t.segmentIdx+1]
	s := o.segments[t.segmentIdx]
	if len(removed) > 0 || t.hasTornTail {
		o.recovery.CutAt, o.truncatedLog = t.nextOffset, true
	}
	if err := l.unsealSegment(s); err != nil { // s becomes the active segment
		return err
	}
	if s.size == t.filePos {
		return nil
	}
	if !t.hasTornTail {
		s.size, s.preallocEnd = t.filePos, s.size // keep the preallocated zeros for further appends
		return nil
	}
	s.size = t.filePos
	if err := s.file.Truncate(t.filePos); err != nil {
		return err
	}
	return syncFile(s.file)
}

// recordDataLoss makes the file "lost" durable. An existing file needs a directory sync, because
// its writer may have crashed before doing one.
func (o *logOpener) recordDataLoss() error {
	if o.recovery.Lost {
		return o.syncDir()
	}
	return MarkDataLoss(o.log.fsys, o.log.dir)
}

// finishRecovery initializes a writable log that ends at t.
//
// Batches above the checkpointed flushed end may exist only in the page cache, so they are synced
// before they count as flushed. So is the directory entry of an empty segment left by a reset, and
// the truncation done by an interrupted recovery, which a later recovery could otherwise find and
// report again.
func (o *logOpener) finishRecovery(from, t recoveryScanPosition, checkpoint checkpointSlot) error {
	l := o.log
	l.tailMaybeUnsynced = true
	if l.checkpoint.mayPredateCompaction { // the other slot is no fallback, so make this one durable now
		if err := l.checkpoint.sync(l.cfg.Now()); err != nil {
			return err
		}
	}
	if t.nextOffset > checkpoint.flushedEnd || t.nextOffset == o.segments[0].baseOffset || o.truncatedLog || o.recovery.Lost {
		l.tailMaybeUnsynced = false
		l.cfg.Flushes.acquire()
		defer l.cfg.Flushes.release()
		if err := o.rewriteUnsyncedBatches(t); err != nil {
			return err
		}
		for _, s := range o.segments[from.segmentIdx : t.segmentIdx+1] {
			if err := syncFile(s.file); err != nil {
				return err
			}
		}
		l.dirDirty = true
		if err := l.syncDir(); err != nil {
			return err
		}
	}
	for _, s := range o.segments[from.segmentIdx:t.segmentIdx] {
		if err := s.close(); err != nil {
			return err
		}
	}
	l.savedEpochs, l.epochsDirty, l.dirDirty = o.epochs, true, true
	o.installSegments(t)
	if o.epochsErr == nil {
		l.setEpochs(o.epochs.truncateEnd(t.nextOffset).truncateStart(o.segments[0].baseOffset))
	}
	if err := o.recoverProducers(checkpoint); err != nil {
		return err
	}
	active := o.segments[t.segmentIdx]
	l.flushedPos = logPosition{offset: t.nextOffset, segment: active, filePos: t.filePos, digest: t.digest}
	if o.staleRecoveryPoint {
		// The next write replaces the corrupt slot, after which Open trusts the recovery point
		// again. So it must not be copied from the stale slot.
		return l.writeCheckpointSlot(true, from.nextOffset)
	}
	if t.nextOffset > checkpoint.flushedEnd {
		return l.writeCheckpoint(false)
	}
	return nil
}

// rewriteUnsyncedBatches rewrites the data between the flushed end and t. A sync of it may have
// failed in an earlier process. Some systems then keep the pages in memory but mark them clean, so
// that another sync alone would not make them durable.
func (o *logOpener) rewriteUnsyncedBatches(t recoveryScanPosition) error {
	if o.firstUnsyncedBatch == nil {
		return nil
	}
	buf := make([]byte, scanBufferSize)
	for i, pos := o.firstUnsyncedBatch.segmentIdx, o.firstUnsyncedBatch.filePos; i <= t.segmentIdx; i, pos = i+1, 0 {
		s, end := o.segments[i], o.segments[i].size
		if i == t.segmentIdx {
			end = t.filePos
		}
		for pos < end {
			b, err := readExactly(buf, s.file, pos, min(end-pos, scanBufferSize))
			if err != nil {
				return err
			}
			if _, err := s.file.WriteAt(b, pos); err != nil {
				return err
			}
			pos += int64(len(b))
		}
	}
	return nil
}

// recoverProducers restores the producer state.
func (o *logOpener) recoverProducers(checkpoint checkpointSlot) error {
	l := o.log
	if err := l.removeSnapshotsAfter(l.End()); err != nil {
		return err
	}
	return o.rebuildProducers(checkpoint)
}

// rebuildProducers rebuilds the producer state, unless the log is known to have none.
func (o *logOpener) rebuildProducers(checkpoint checkpointSlot) error {
	l := o.log
	switch {
	case checkpoint.hasProducerState:
		return l.rebuildProducerState(-1)
	case o.sawProducerID:
		return l.rebuildProducerState(checkpoint.recoveryPoint)
	}
	return nil
}

// installSegments hands the segments over to the log and sets its start and end offsets.
func (o *logOpener) installSegments(t recoveryScanPosition) {
	l := o.log
	active := o.segments[t.segmentIdx]
	active.size, active.digest, active.hasDigest = t.filePos, t.digest, true
	active.sealed = false
	l.activeSegment = active
	l.state.segments = o.segments
	l.state.hasUnsealedSegments = slices.ContainsFunc(o.segments[:t.segmentIdx], func(s *segment) bool { return !s.sealed })
	l.startOffset.Store(int64(max(o.segments[0].baseOffset, l.bounds.startOffset)))
	l.endOffset.Store(int64(t.nextOffset))
	l.flushedOffset.Store(int64(t.nextOffset))
}
