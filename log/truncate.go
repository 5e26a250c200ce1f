package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// Truncate durably removes the batch that contains end and all later batches. The log then ends at
// the first offset of that batch, which may be below end, but never below the start of the log. Once
// Truncate has returned, no crash brings the removed batches back.
//
// If end is at or after the end of the log, Truncate removes only the epochs that have no batches
// (KAFKA-10706). If end is before the start, the error is a [*RangeError]; use [Log.Reset] instead.
func (l *Log) Truncate(end Offset) error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if end < l.Start() {
		return &RangeError{Want: end, First: l.Start(), Next: l.End()}
	}
	end = min(end, l.End())
	if end < l.End() {
		pos, err := l.findTruncationPoint(end)
		if err != nil {
			return err
		}
		if end = pos.offset; end < l.Start() { // compaction has merged the start into an empty batch
			return l.resetLocked(l.Start())
		}
		if l.HasTransactions() { // afterwards, corruption in an earlier segment would be fatal
			if err := l.withProducerStateAt(end, -1, func(*producerTable) {}); errors.Is(err, ErrCorrupt) {
				return err
			}
		}
		if err := l.leaveJournal(); err != nil {
			return err
		}
		if err := l.lowerLogBoundsTo(end); err != nil {
			return err
		}
		if err := l.truncateTo(pos); err != nil {
			return l.failPermanently(err)
		}
	}
	l.setEpochs(l.epochs().truncateEnd(end))
	if err := l.truncateProducers(end); err != nil {
		return err
	}
	if l.epochsDirty {
		return l.saveEpochs()
	}
	return nil
}

// truncateProducers makes the producer state reflect the log, which now ends at end.
func (l *Log) truncateProducers(end Offset) error {
	l.loadedEnd = min(l.loadedEnd, end)
	if l.producers.truncateEnd(end) {
		return nil
	}
	if !l.HasTransactions() {
		return l.rebuildProducerState(-1)
	}
	// The state must not outlive the markers that it reflects, or readers would see the wrong records.
	if err := Patiently(func() error { return l.rebuildProducerState(-1) }); err != nil {
		return l.failPermanently(err)
	}
	return nil
}

// lowerLogBoundsTo lowers the compacted offset and the first live offset to from, before a
// truncation. Otherwise new records at those offsets would count as deleted, or as compacted, in
// which case a tombstone could be removed before the records that it deletes.
func (l *Log) lowerLogBoundsTo(from Offset) error {
	b := l.bounds
	b.compactedBelow, b.firstUndeletedOffset = min(b.compactedBelow, from), min(b.firstUndeletedOffset, from)
	return l.saveLogBounds(b)
}

// findTruncationPoint returns the position of the batch that contains end, which must be below the
// end of the log. It validates all earlier batches of that segment and computes their digest.
func (l *Log) findTruncationPoint(end Offset) (logPosition, error) {
	l.mu.Lock()
	st := &l.state
	s := st.segments[findSegment(st.segments, end)]
	s.pin()
	e := st.epochs
	l.mu.Unlock()
	defer l.unpin(s)
	file, size, err := l.openPinnedSegment(s)
	if err != nil {
		return logPosition{}, err
	}
	w := newBatchWalker(file, size, s.baseOffset, e)
	for {
		p := logPosition{offset: w.nextOffset, segment: s, filePos: w.filePos, digest: w.digest}
		if w.nextOffset == end {
			return p, nil
		}
		if w.filePos == size { // the missing records may have been acknowledged, so report them
			return p, &CorruptError{File: s.name(), At: w.filePos, Offset: w.nextOffset, Reason: "the file ends before the next segment begins"}
		}
		if _, err := w.nextBatch(); err != nil {
			return logPosition{}, errorWithFileLocation(err, s.name(), w.filePos, w.nextOffset)
		}
		if w.nextOffset > end {
			return p, nil
		}
	}
}

// truncateTo makes the log end at p. It updates the in-memory state first, then the flush
// checkpoint, and then the segment files, newest first.
func (l *Log) truncateTo(p logPosition) error {
	s := p.segment
	l.mu.Lock()
	st := &l.state
	st.truncationCount++
	n := findSegment(st.segments, s.baseOffset) + 1
	removed := st.segments[n:]
	st.segments = st.segments[:n:n]
	st.tailCache.truncate(s, p.filePos, p.offset)
	st.cursors = readCursors{}
	s.size, s.preallocEnd = p.filePos, 0
	s.digest, s.hasDigest, s.sealed, s.seal = p.digest, true, false, nil
	s.index.truncate(p.filePos, int64(p.offset-s.baseOffset))
	s.pin()
	l.activeSegment = s
	st.epochs = st.epochs.truncateEnd(p.offset) // in the same critical section, so that no epoch begins after the end
	l.endOffset.Store(int64(p.offset))
	l.flushedOffset.Store(min(l.flushedOffset.Load(), int64(p.offset)))
	if l.flushedPos.offset >= p.offset {
		l.flushedPos = p
	}
	files := l.retireSegments(removed)
	l.updateActiveFileClosed()
	if w := st.lastUsedSegment; w != nil && (w.retired || w == s) {
		st.lastUsedSegment = nil
	}
	l.mu.Unlock()
	defer l.unpin(s)

	err := Patiently(func() error { return l.lowerCheckpointTo(p) })
	if err := errors.Join(err, closeAll(files)); err != nil {
		return err
	}
	return Patiently(func() error { return l.truncateFiles(p, removed) })
}

// truncateFiles removes the segments in removed and truncates the segment of p. It can resume an
// interrupted attempt.
func (l *Log) truncateFiles(p logPosition, removed []*segment) error {
	if err := l.removeSegments(removed); err != nil {
		return err
	}
	s := p.segment
	file, _, err := l.openPinnedSegment(s)
	if err != nil {
		return err
	}
	if err := file.Truncate(p.filePos); err != nil {
		return err
	}
	if err := syncFile(file); err != nil {
		return err
	}
	return errors.Join(l.unsealSegment(s), l.removeSnapshotsAfter(p.offset))
}

// unsealSegment durably removes the seal, if any, of a segment that becomes the active one again.
func (l *Log) unsealSegment(s *segment) error {
	err := l.fsys.Remove(s.sealFilePath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	l.dirDirty = true
	if err != nil {
		return err
	}
	return l.syncDir()
}

// lowerCheckpointTo ensures that the durable flushed end and recovery point are not above p.
func (l *Log) lowerCheckpointTo(p logPosition) error {
	s := l.checkpoint.lastSlot
	if s.flushedEnd <= p.offset {
		return l.checkpoint.syncIfFirstSinceOpen(l.cfg.Now())
	}
	s.flushedEnd = p.offset
	if s.recoveryPoint > s.flushedEnd {
		s = l.withRecoveryPoint(s, p)
	}
	if err := l.checkpoint.write(s); err != nil {
		return err
	}
	return l.checkpoint.sync(l.cfg.Now())
}

// removeSegments durably removes the files of the given segments, newest first.
func (l *Log) removeSegments(removed []*segment) error {
	for _, s := range slices.Backward(removed) {
		if err := l.removeSegmentFiles(s); err != nil {
			return err
		}
	}
	if len(removed) == 0 {
		return nil
	}
	l.dirDirty = true
	return l.syncDir()
}

// removeSegmentFiles removes a segment's file and its sidecar files.
func (l *Log) removeSegmentFiles(s *segment) error {
	if err := l.removeSidecarFiles(s); err != nil {
		return err
	}
	return ignoreNotExist(l.fsys.Remove(s.path))
}

func (l *Log) removeSidecarFiles(s *segment) error {
	for _, name := range s.sidecarPaths() {
		if err := ignoreNotExist(l.fsys.Remove(name)); err != nil {
			return err
		}
	}
	return nil
}

// ignoreNotExist returns nil if err matches fs.ErrNotExist, and err otherwise.
func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Reset removes all records and restarts the log, empty, at start. Only [Log.RemovedBelow] is
// preserved.
//
// After a crash during Reset, or an error that does not match [ErrFailed], the log is either
// unchanged or empty. [Log.Start] shows which.
func (l *Log) Reset(start Offset) error {
	if start < 0 {
		return fmt.Errorf("%w: start %d", ErrOutOfOrder, start)
	}
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	return l.resetLocked(start)
}

// resetLocked is like Reset, but the maintenance lock must be held.
func (l *Log) resetLocked(start Offset) error {
	if err := l.leaveJournal(); err != nil {
		return err
	}
	b := l.bounds
	b.startOffset, b.firstUndeletedOffset, b.compactedBelow, b.nextDeleteHorizon, b.resetPending = start, 0, 0, noDeleteHorizon, true
	if err := l.syncDirEntries(); err != nil {
		return err
	}
	if err := l.saveLogBounds(b); err != nil {
		return err
	}
	l.mu.Lock()
	st := &l.state
	old := st.segments
	st.truncationCount++
	st.segments, st.cursors, st.lastUsedSegment, st.epochs = nil, readCursors{}, nil, nil
	st.tailCache.clear(false)
	files := l.retireSegments(old)
	l.flushedPos = logPosition{}
	l.activeSegment = nil
	l.endOffset.Store(int64(start))
	l.flushedOffset.Store(int64(start))
	l.startOffset.Store(int64(start))
	l.mu.Unlock()
	l.setEpochs(nil)
	// Also remove any segments that an earlier deletion left on disk, because a log that restarts
	// below them would eventually reach their offsets.
	old = append(l.segmentsPendingRemoval, old...)
	l.segmentsPendingRemoval = nil
	_ = closeAll(files) // they are about to be removed
	return l.tryFinishReset(old)
}

// tryFinishReset calls finishReset. If that fails other than in a sync, for example on a full disk,
// the log is left empty and the next append completes the reset.
func (l *Log) tryFinishReset(old []*segment) error {
	err := l.finishReset(old)
	if err == nil || fsutil.IsSyncError(err) {
		return l.failOnSyncError(err)
	}
	l.mu.Lock()
	l.segmentsPendingRemoval = slices.Concat(old, l.state.segments) // the new segment may already have a file
	files := l.retireSegments(l.state.segments)
	l.state.segments, l.activeSegment = nil, nil
	l.mu.Unlock()
	return errors.Join(err, closeAll(files))
}

// finishReset carries out the reset that is durably recorded in the bounds. It can resume an
// interrupted attempt.
func (l *Log) finishReset(old []*segment) error {
	b := l.bounds
	begin := emptyLogCheckpoint(b.startOffset)
	begin.hasProducerState = b.startOffset > 0 // the producers of the records below start are unknown
	fresh := newProducerTable()
	if b.startOffset > 0 {
		fresh.markMayMissProducers()
	}
	l.producers.replaceWith(fresh, l.cfg.Now)
	l.producers.truncateEnd(b.startOffset) // for the fields that outlive a rebuild
	l.loadedEnd = 0
	if err := errors.Join(l.removeSegments(old), l.removeSnapshotsAfter(-1)); err != nil {
		return err
	}
	if err := ignoreNotExist(l.fsys.Remove(filepath.Join(l.dir, abortedFileName))); err != nil {
		return err
	}
	if l.checkpoint == nil {
		w, err := createCheckpoint(l.fsys, l.dir, begin, l.cfg.Now())
		if err != nil {
			return err
		}
		l.mu.Lock()
		l.checkpoint = w
		l.mu.Unlock()
	} else if err := errors.Join(l.checkpoint.write(begin), l.checkpoint.sync(l.cfg.Now())); err != nil {
		return err
	}
	if err := l.addSegment(b.startOffset); err != nil {
		return err
	}
	// Clear the epoch checkpoint. This also syncs the directory.
	if err := WriteFile(l.fsys, filepath.Join(l.dir, epochCheckpointFileName), epochCheckpointMagic, epochCheckpointVersion, epochCache(nil).encode()); err != nil {
		return err
	}
	l.savedEpochs, l.dirDirty = nil, false
	l.setEpochs(l.epochs()) // an epoch may have begun since an earlier attempt
	b.resetPending = false
	return l.saveLogBounds(b)
}

// truncatedSuffix is the suffix of the files that [Log.SaveTailToFile] writes.
const truncatedSuffix = ".truncated"

// SaveTailToFile durably copies the batch that contains from, and all later ones, to a file in the log's
// directory, and returns its path. Call it before a [Log.Truncate] or [Log.Reset] that removes
// records which an operator may want to recover. It must not run concurrently with those methods or
// with an append.
//
// The file is named "<from>-<end>-<last epoch>.truncated" and has the format of a segment. The log
// never reads or removes it. The copy stops at the first corrupt batch.
func (l *Log) SaveTailToFile(from Offset) (string, error) {
	if l.readOnly {
		return "", ErrReadOnly
	}
	path := filepath.Join(l.dir, fmt.Sprintf("%020d-%020d-%d%s", from, l.End(), l.LastEpoch(), truncatedSuffix))
	temp := filepath.Join(l.dir, "tail"+tempSuffix)
	f, err := l.fsys.Create(temp)
	if err != nil {
		return "", err
	}
	if err = errors.Join(l.copyTail(f, from), f.Close()); err == nil {
		err = l.fsys.Rename(temp, path)
	}
	if err != nil {
		return "", errors.Join(err, l.fsys.Remove(temp))
	}
	return path, SyncDir(l.fsys, l.dir)
}

func (l *Log) copyTail(f File, from Offset) error {
	buf := make([]byte, scanBufferSize)
	for pos := int64(0); ; {
		data, err := l.ReadInto(buf, max(from, l.Start()), l.End())
		if errors.Is(err, ErrCorrupt) || err == nil && len(data) == 0 {
			return syncFile(f)
		}
		if err == nil {
			err = l.cfg.Space.accountForWrite(len(data))
		}
		if err == nil {
			_, err = f.WriteAt(data, pos)
		}
		pos += int64(len(data))
		for err == nil && len(data) > 0 {
			var b Batch
			if b, data, err = SplitBatch(data); err == nil {
				from = b.Next()
			}
		}
		if err != nil {
			return err
		}
	}
}
