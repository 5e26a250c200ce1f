package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
)

// A scanPosition is the position that the recovery scan has reached. When the scan ends, it is the
// end of the log.
type scanPosition struct {
	segmentIdx int // index into opener.segments
	pos        int64
	next       Offset
	digest     segmentDigest // covers the segment's batches below pos
	torn       bool          // non-zero bytes follow that are not a valid batch
	cause      error
}

// scan validates the batches from the recovery point on, truncates a torn tail, and initializes the
// log.
func (o *opener) scan() error {
	l := o.log
	checkpoint := l.checkpoint.last
	if err := o.checkFirstSegment(); err != nil {
		return err
	}
	first := findSegment(o.segments, checkpoint.recoveryPoint)
	if first < 0 {
		return &CorruptError{File: o.segments[0].name(), Offset: checkpoint.recoveryPoint, Reason: "an earlier segment is missing"}
	}
	t := scanPosition{segmentIdx: first, pos: int64(checkpoint.recoveryPos), next: checkpoint.recoveryPoint, digest: checkpoint.digest}
	if o.segments[first].base == checkpoint.recoveryPoint {
		t.pos, t.digest = 0, newDigest()
	} else if t.pos == 0 {
		return &CorruptError{File: filepath.Base(segmentPath("", checkpoint.recoveryPoint)), Offset: checkpoint.recoveryPoint, Reason: "missing"}
	}
	if t.pos > 0 && l.checkpoint.maybeStale {
		matches, err := o.recoveryPointMatches(o.segments[first], checkpoint)
		if err != nil {
			return err
		}
		if !matches {
			t.pos, t.next, t.digest = 0, o.segments[first].base, newDigest()
		}
	}
	o.hasData = t.pos > 0 || first > 0
	from := t
	if err := o.scanSegments(&t); err != nil {
		return err
	}
	s := o.segments[t.segmentIdx]
	switch {
	case t.next < checkpoint.end && t.cause != nil:
		return withLocation(t.cause, s.name(), t.pos, t.next)
	case t.next < max(checkpoint.end, l.bounds.start):
		return &CorruptError{File: s.name(), At: t.pos, Offset: t.next, Reason: fmt.Sprintf("the log ends below its flushed end, %d", max(checkpoint.end, l.bounds.start))}
	case o.hasData && o.epochsErr != nil:
		return o.epochsErr
	case errors.Is(t.cause, ErrUnsupported):
		return withLocation(t.cause, s.name(), t.pos, t.next) // the batch is intact, so it must not be truncated
	}
	if o.readOnly {
		return o.finishReadOnly(t)
	}
	if err := o.truncateTail(t); err != nil {
		return err
	}
	return o.finishRecovery(from, t, checkpoint)
}

// recoveryPointMatches reports whether the batches of s below the slot's recovery point are still
// those that the slot was written for.
func (o *opener) recoveryPointMatches(s *segment, checkpoint checkpointSlot) (matches bool, err error) {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	at := int64(checkpoint.recoveryPos)
	w := newBatchWalker(f, min(size, at), s.base, o.epochs)
	for w.pos < at {
		if _, err := w.nextBatch(); isInvalidData(err) {
			return false, nil
		} else if err != nil {
			return false, err
		}
	}
	return w.next == checkpoint.recoveryPoint && w.digest == checkpoint.digest, nil
}

// checkFirstSegment returns an error if the oldest segments are missing. Deliberate removals are
// always recorded in the bounds first.
func (o *opener) checkFirstSegment() error {
	s := o.segments[0]
	start := o.log.bounds.start
	if start == 0 && len(o.epochs) > 0 {
		start = o.epochs[0].start
	} else if start == 0 {
		return nil
	}
	if s.base > start {
		return &CorruptError{File: s.name(), Offset: start, Reason: "an earlier segment is missing"}
	}
	return nil
}

// scanSegments advances t over all valid batches, from one segment to the next.
func (o *opener) scanSegments(t *scanPosition) error {
	for {
		s := o.segments[t.segmentIdx]
		if err := o.openSegment(s); err != nil {
			return err
		}
		if err := o.scanSegment(s, t); err != nil {
			return err
		}
		if t.torn || t.segmentIdx+1 == len(o.segments) || o.segments[t.segmentIdx+1].base != t.next {
			return nil
		}
		s.size = t.pos
		t.segmentIdx, t.pos, t.digest = t.segmentIdx+1, 0, newDigest()
	}
}

func (o *opener) openSegment(s *segment) error {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return err
	}
	s.file = f
	s.size, err = f.Size()
	return err
}

// scanSegment advances t over the valid batches of s, and indexes them.
func (o *opener) scanSegment(s *segment, t *scanPosition) error {
	if t.pos > s.size {
		// Everything below the recovery point was flushed, so data is missing. Continuing would
		// append at a position that does not match the offsets.
		return &CorruptError{File: s.name(), At: s.size, Offset: t.next, Reason: "the file ends before the recovery point"}
	}
	s.index = segmentIndex{loaded: true, complete: true}
	if t.pos > 0 { // take the entries below the recovery point from the index files
		x, err := readIndexBelow(o.log.fsys, s, t.pos, int64(t.next-s.base), o.log.checkpoint.last.sums)
		if err != nil {
			return err
		}
		s.index = x
	}
	w := newBatchWalker(s.file, s.size, s.base, o.epochs)
	w.pos, w.next, w.digest = t.pos, t.next, t.digest
	for w.pos < s.size {
		at := w.pos
		b, err := w.nextBatch()
		if err != nil {
			t.pos, t.next, t.digest = w.pos, w.next, w.digest
			s.digest = t.digest
			return o.classifyTail(&w.segmentScanner, t, err)
		}
		o.hasData, o.sawProducer = true, o.sawProducer || b.ProducerID() >= 0
		if o.firstUnsynced == nil && b.First() >= o.log.checkpoint.last.end {
			o.firstUnsynced = &scanPosition{segmentIdx: t.segmentIdx, pos: at}
		}
		s.index.maybeAdd(int64(b.Last()-s.base), at, w.digest, o.log.cfg.IndexInterval)
		o.recovery.Scanned += int64(len(b))
	}
	t.pos, t.next, t.digest = w.pos, w.next, w.digest
	s.digest, s.hasDigest = t.digest, true
	return nil
}

// classifyTail handles the error that stopped the scan at t. Preallocated zeros are a clean end,
// and any other invalid data is recorded in t. Only I/O errors are returned.
func (o *opener) classifyTail(sc *segmentScanner, t *scanPosition, err error) error {
	if !isInvalidData(err) {
		return err
	}
	zeros, zerr := sc.onlyZerosFrom(t.pos)
	if zerr != nil {
		return zerr
	}
	if !zeros {
		t.torn, t.cause, o.hasData = true, err, true
	}
	return nil
}

// finishReadOnly initializes a read-only log that ends at t, ignoring any data after it.
func (o *opener) finishReadOnly(t scanPosition) error {
	l := o.log
	o.recovery.Lost = o.recovery.Lost || t.torn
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
	l.flushed.Store(int64(min(t.next, l.checkpoint.last.end)))
	if o.epochsErr == nil {
		l.state.epochs = o.epochs
	}
	err := closeAll(l.checkpoint.detach())
	l.checkpoint = nil
	return err
}

// truncateTail removes everything after t, newest segment first.
func (o *opener) truncateTail(t scanPosition) error {
	l := o.log
	removed := o.segments[t.segmentIdx+1:]
	lost := t.torn
	for _, s := range removed {
		empty, err := o.isEmpty(s)
		if err != nil {
			return err
		}
		lost = lost || !empty
	}
	if lost {
		// Record the loss first, because a crash after the truncation would leave no evidence of
		// it.
		if err := o.recordLoss(); err != nil {
			return err
		}
		o.recovery.Lost = true
	}
	if err := l.removeSegments(removed); err != nil {
		return err
	}
	o.segments = o.segments[:t.segmentIdx+1]
	s := o.segments[t.segmentIdx]
	if len(removed) > 0 || t.torn {
		o.recovery.CutAt, o.truncated = t.next, true
	}
	if err := l.unseal(s); err != nil { // s becomes the active segment
		return err
	}
	if s.size == t.pos {
		return nil
	}
	if !t.torn {
		s.size, s.preallocEnd = t.pos, s.size // keep the preallocated zeros for further appends
		return nil
	}
	s.size = t.pos
	if err := s.file.Truncate(t.pos); err != nil {
		return err
	}
	return syncFile(s.file)
}

// recordLoss makes the file "lost" durable. An existing file needs a directory sync, because its
// writer may have crashed before doing one.
func (o *opener) recordLoss() error {
	if o.recovery.Lost {
		return o.syncDir()
	}
	return MarkLost(o.log.fsys, o.log.dir)
}

// finishRecovery initializes a writable log that ends at t.
//
// Batches above the checkpointed flushed end may exist only in the page cache, so they are synced
// before they count as flushed. So is the directory entry of an empty segment left by a reset, and
// the truncation done by an interrupted recovery, which a later recovery could otherwise find and
// report again.
func (o *opener) finishRecovery(from, t scanPosition, checkpoint checkpointSlot) error {
	l := o.log
	l.tailMaybeUnsynced = true
	if l.checkpoint.maybeStale { // the other slot is no fallback, so make this one durable now
		if err := l.checkpoint.sync(l.cfg.Now()); err != nil {
			return err
		}
	}
	if t.next > checkpoint.end || t.next == o.segments[0].base || o.truncated || o.recovery.Lost {
		l.tailMaybeUnsynced = false
		l.cfg.Flushes.acquire()
		defer l.cfg.Flushes.release()
		if err := o.rewriteUnsynced(t); err != nil {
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
		l.setEpochs(o.epochs.truncateEnd(t.next).truncateStart(o.segments[0].base))
	}
	if err := o.recoverProducers(checkpoint); err != nil {
		return err
	}
	active := o.segments[t.segmentIdx]
	l.flushedPos = logPosition{end: t.next, segment: active, pos: t.pos, digest: t.digest}
	if t.next > checkpoint.end {
		return l.writeCheckpoint(false)
	}
	return nil
}

// rewriteUnsynced rewrites the data between the flushed end and t. A sync of it may have failed in
// an earlier process. Some systems then keep the pages in memory but mark them clean, so that
// another sync alone would not make them durable.
func (o *opener) rewriteUnsynced(t scanPosition) error {
	if o.firstUnsynced == nil {
		return nil
	}
	buf := make([]byte, scanBufferSize)
	for i, pos := o.firstUnsynced.segmentIdx, o.firstUnsynced.pos; i <= t.segmentIdx; i, pos = i+1, 0 {
		s, end := o.segments[i], o.segments[i].size
		if i == t.segmentIdx {
			end = t.pos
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
func (o *opener) recoverProducers(checkpoint checkpointSlot) error {
	l := o.log
	if err := l.removeSnapshotsAfter(l.End()); err != nil {
		return err
	}
	switch {
	case checkpoint.hasProducers:
		return l.rebuildProducers(-1)
	case o.sawProducer:
		return l.rebuildProducers(checkpoint.recoveryPoint)
	}
	return nil
}

// installSegments hands the segments over to the log and sets its start and end offsets.
func (o *opener) installSegments(t scanPosition) {
	l := o.log
	active := o.segments[t.segmentIdx]
	active.size, active.digest, active.hasDigest = t.pos, t.digest, true
	active.sealed = false
	l.active = active
	l.state.segments = o.segments
	l.state.needsSealing = slices.ContainsFunc(o.segments[:t.segmentIdx], func(s *segment) bool { return !s.sealed })
	l.start.Store(int64(max(o.segments[0].base, l.bounds.start)))
	l.end.Store(int64(t.next))
	l.flushed.Store(int64(t.next))
}
