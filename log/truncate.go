package log

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// Truncate removes the batch that holds end, and all later batches. The log then ends where
// that batch began. If a batch begins at end, the log ends at end. When Truncate has returned,
// this is durable, and no crash brings the removed batches back.
//
// If end is at or after the end of the log, Truncate removes only epochs that have no batch
// (KAFKA-10706). If end is before the start, the error is a [*RangeError]: see [Log.Reset].
func (l *Log) Truncate(end Offset) error {
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	if end < l.Start() {
		return &RangeError{Want: end, First: l.Start(), Next: l.End()}
	}
	end = min(end, l.End())
	if end < l.End() {
		place, err := l.findCut(end)
		if err != nil {
			return err
		}
		end = place.end
		if err := l.soil(end); err != nil {
			return err
		}
		if err := l.cut(place); err != nil {
			return l.fail(err)
		}
	}
	l.setEpochs(l.epochs().truncateEnd(end))
	if l.unsaved {
		if err := l.saveEpochs(); err != nil {
			return err
		}
	}
	if !l.producers.truncateEnd(end) {
		return l.recallProducers(-1)
	}
	return nil
}

// soil says that no compaction has seen the keys from an offset on. What is written
// there next would else count as compacted, and a tombstone might go before what it
// deletes. Nor must the new records count as deleted.
func (l *Log) soil(from Offset) error {
	b := l.bounds
	b.cleaned, b.first = min(b.cleaned, from), min(b.first, from)
	return l.saveBounds(b)
}

// findCut returns the place of the batch that holds end. end must be before the end of the log.
// findCut checks all earlier batches of that segment, and computes the segment's digest from
// them.
func (l *Log) findCut(end Offset) (flushPlace, error) {
	l.mu.Lock()
	st := &l.state
	s := st.segments[findSegment(st.segments, end)]
	s.pin()
	e := st.epochs
	l.mu.Unlock()
	defer l.done(s)
	file, size, err := l.open(s)
	if err != nil {
		return flushPlace{}, err
	}
	w := newWalk(file, size, s.base, e)
	for {
		p := flushPlace{end: w.next, segment: s, pos: w.pos, digest: w.digest}
		if w.next == end {
			return p, nil
		}
		if w.pos == size { // what is missing may have been acknowledged: that is no cut
			return p, &CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: "the file ends before the next segment begins"}
		}
		if _, err := w.step(); err != nil {
			return flushPlace{}, place(err, s.name(), w.pos, w.next)
		}
		if w.next > end {
			return p, nil
		}
	}
}

// cut makes the log end at p: first for readers, then the flushed-end file, then
// the segments, newest first.
func (l *Log) cut(p flushPlace) error {
	s := p.segment
	l.mu.Lock()
	st := &l.state
	st.cuts++
	n := findSegment(st.segments, s.base) + 1
	gone := st.segments[n:]
	st.segments = st.segments[:n:n]
	st.tail.cut(s, p.pos, p.end)
	st.hints = hints{}
	s.size, s.ahead = p.pos, 0
	s.digest, s.digested, s.sealed, s.seal = p.digest, true, false, nil
	s.index.cut(p.pos, int64(p.end-s.base))
	s.pin()
	l.active = s
	st.epochs = st.epochs.truncateEnd(p.end) // with the end, so that none begins behind it
	l.end.Store(int64(p.end))
	l.flushed.Store(min(l.flushed.Load(), int64(p.end)))
	if l.place.end >= p.end {
		l.place = p
	}
	files := l.retire(gone)
	l.noteResting()
	if w := st.warm; w != nil && (w.dead || w == s) {
		st.warm = nil
	}
	l.mu.Unlock()
	defer l.done(s)

	err := Patiently(func() error { return l.lowerSlot(p) })
	if err := errors.Join(err, closeAll(files)); err != nil {
		return err
	}
	return Patiently(func() error { return l.cutFiles(p, gone) })
}

// cutFiles makes the files of the log end at p, however far an earlier attempt came.
func (l *Log) cutFiles(p flushPlace, gone []*segment) error {
	if err := l.removeSegments(gone); err != nil {
		return err
	}
	s := p.segment
	file, _, err := l.open(s)
	if err != nil {
		return err
	}
	if err := file.Truncate(p.pos); err != nil {
		return err
	}
	if err := syncFile(file); err != nil {
		return err
	}
	return errors.Join(l.unseal(s), l.cutSnapshots(p.end))
}

// unseal removes the seal of a segment that is going to grow again, if it has one.
// It is gone for good before the next batch is written, as saveEpochs sees to.
func (l *Log) unseal(s *segment) error {
	err := l.fsys.Remove(s.sealPath())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	l.unsynced = true
	if err != nil {
		return err
	}
	return l.syncDir()
}

// lowerSlot makes durable that nothing from p on is flushed.
func (l *Log) lowerSlot(p flushPlace) error {
	s := l.slots.last
	if s.end <= p.end {
		return l.slots.settle(l.cfg.Now())
	}
	s.end = p.end
	if s.from > s.end {
		s = l.recoverFrom(s, p)
	}
	if err := l.slots.write(s); err != nil {
		return err
	}
	return l.slots.sync(l.cfg.Now())
}

// removeSegments removes the files of segments, newest first.
func (l *Log) removeSegments(gone []*segment) error {
	for i := len(gone) - 1; i >= 0; i-- {
		if err := l.removeFiles(gone[i]); err != nil {
			return err
		}
	}
	if len(gone) == 0 {
		return nil
	}
	l.unsynced = true
	return l.syncDir()
}

// removeFiles removes a segment and what lies beside it.
func (l *Log) removeFiles(s *segment) error {
	if err := l.removeBeside(s); err != nil {
		return err
	}
	return ignoreAbsent(l.fsys.Remove(s.path))
}

// removeBeside removes what lies beside a segment: the seal first, so that none
// speaks of files that are gone.
func (l *Log) removeBeside(s *segment) error {
	for _, name := range []string{s.sealPath(), s.indexPath(), s.timesPath()} {
		if err := ignoreAbsent(l.fsys.Remove(name)); err != nil {
			return err
		}
	}
	return nil
}

// ignoreAbsent returns err, unless it says that there is no such file.
func ignoreAbsent(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// Reset removes everything, and the log continues at start like a new one. Only the result of
// [Log.RemovedBelow] stays.
//
// After a crash during Reset, the log is either unchanged or empty. The same holds after an
// error that does not match [ErrFailed]. [Log.Start] shows which of the two it is.
func (l *Log) Reset(start Offset) error {
	if start < 0 {
		return fmt.Errorf("%w: start %d", ErrOutOfOrder, start)
	}
	if err := l.acquire(); err != nil {
		return err
	}
	defer l.release()
	b := l.bounds
	b.start, b.first, b.cleaned, b.horizon, b.reset = start, 0, 0, noHorizon, true
	if err := l.syncNames(); err != nil {
		return err
	}
	if err := l.saveBounds(b); err != nil {
		return err
	}
	l.mu.Lock()
	st := &l.state
	old := st.segments
	st.cuts++
	st.segments, st.hints, st.warm, st.epochs = nil, hints{}, nil, nil
	st.tail.clear(false)
	files := l.retire(old)
	l.place = flushPlace{}
	l.active = nil
	l.end.Store(int64(start))
	l.flushed.Store(int64(start))
	l.start.Store(int64(start))
	l.mu.Unlock()
	l.setEpochs(nil)
	// An earlier removal may have left segments on the disk. They go too, because a log that
	// begins again below them would reach their offsets.
	old = append(l.leftover, old...)
	l.leftover = nil
	_ = closeAll(files) // they are about to be removed
	return l.completeReset(old)
}

// completeReset finishes a reset after its bounds have become durable. If there is no room for
// the new files, the log is empty, and the next append completes the reset.
func (l *Log) completeReset(old []*segment) error {
	err := l.finishReset(old)
	if err == nil || fsutil.IsSyncError(err) {
		return l.failFinal(err)
	}
	l.mu.Lock()
	l.leftover = slices.Concat(old, l.state.segments) // the new one may have a file
	files := l.retire(l.state.segments)
	l.state.segments, l.active = nil, nil
	l.mu.Unlock()
	return errors.Join(err, closeAll(files))
}

// finishReset does what the bounds say of a reset, however far an earlier attempt
// came: they are durable.
func (l *Log) finishReset(old []*segment) error {
	b := l.bounds
	begin := startSlot(b.start)
	begin.producers = b.start > 0 // the producers of the records below are unknown here
	if err := errors.Join(l.removeSegments(old), l.cutSnapshots(-1)); err != nil {
		return err
	}
	fresh := newProducers()
	if b.start > 0 {
		fresh.setIncomplete()
	}
	l.producers.become(fresh)
	if l.slots == nil {
		w, err := createSlots(l.fsys, l.dir, begin, l.cfg.Now())
		if err != nil {
			return err
		}
		l.mu.Lock()
		l.slots = w
		l.mu.Unlock()
	} else if err := errors.Join(l.slots.write(begin), l.slots.sync(l.cfg.Now())); err != nil {
		return err
	}
	if err := l.addSegment(b.start); err != nil {
		return err
	}
	// The epochs of what was forgotten go too. This syncs the directory.
	if err := WriteFile(l.fsys, filepath.Join(l.dir, epochsFile), epochsMagic, epochsVersion, epochs(nil).encode()); err != nil {
		return err
	}
	l.saved, l.unsynced = nil, false
	l.setEpochs(l.epochs()) // one may have begun since an earlier attempt
	b.reset = false
	return l.saveBounds(b)
}

// truncatedSuffix is that of the files that [Log.SaveTail] writes.
const truncatedSuffix = ".truncated"

// SaveTail durably copies the batch that holds from, and all later ones, into a file in the log's
// directory, and returns its path. Call it before a [Log.Truncate] or [Log.Reset] that removes
// records which someone may want back. It must not overlap those calls, or an append.
//
// The file is named "<from>-<end>-<last epoch>.truncated" and has the format of a segment. The log
// never reads or removes it. If a batch is damaged, the file ends before it.
func (l *Log) SaveTail(from Offset) (string, error) {
	if l.view {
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
	buf := make([]byte, scanStep)
	for pos := int64(0); ; {
		data, err := l.ReadInto(buf, max(from, l.Start()), l.End())
		if errors.Is(err, ErrCorrupt) || err == nil && len(data) == 0 {
			return syncFile(f)
		}
		if err == nil {
			err = l.cfg.Space.take(len(data))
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
