package log

// A FlushLimit limits the number of concurrent flushes among all logs that share it. Beyond a
// certain concurrency, each flush takes longer while the disk's throughput barely improves.
type FlushLimit struct{ slots chan struct{} }

// NewFlushLimit returns a limit of n concurrent flushes, or 1 if n is less than 1.
func NewFlushLimit(n int) *FlushLimit {
	return &FlushLimit{slots: make(chan struct{}, max(n, 1))}
}

func (f *FlushLimit) acquire() {
	if f != nil {
		f.slots <- struct{}{}
	}
}

func (f *FlushLimit) release() {
	if f != nil {
		<-f.slots
	}
}

// maxRecoveryBytes is how far the recovery point may lag behind the flushed end.
const maxRecoveryBytes = 4 << 20

// A logPosition is a batch boundary, such as the flushed end, given both as an offset and as a byte
// position in a segment.
type logPosition struct {
	end     Offset
	segment *segment
	pos     int64
	digest  segmentDigest // covers the segment's batches below pos
}

// A flushGroup is the set of Flush calls that share the next flush. The first caller performs the
// flush once state.busy is free, and then wakes the others.
type flushGroup struct {
	done chan struct{} // closed when the flush has finished or turned out to be unnecessary
}

func (g *flushGroup) finish() {
	if g != nil {
		close(g.done)
	}
}

// A flushSet holds the segments being synced. Its slices are reused between flushes.
type flushSet struct {
	dirty []*segment
	files []File
}

// Flush syncs everything that was appended before the call, and returns the flushed end. It is safe
// for concurrent use, and calls that arrive during a flush share the next one. An error is
// permanent and matches [ErrFailed].
func (l *Log) Flush() (Offset, error) {
	target := l.End()
	for {
		l.mu.Lock()
		done, err := l.isFlushedTo(target)
		if done || err != nil {
			l.mu.Unlock()
			return l.Flushed(), err
		}
		group := l.state.nextFlush
		if group == nil {
			return l.leadFlush(target)
		}
		l.mu.Unlock()
		<-group.done
		if flushed := l.Flushed(); flushed >= target {
			return flushed, nil // avoid l.mu, for which all woken callers would contend
		}
	}
}

// isFlushedTo reports whether all records below target are durable. l.mu must be held.
func (l *Log) isFlushedTo(target Offset) (bool, error) {
	if err := l.state.checkWritable(); err != nil {
		return false, err
	}
	return l.Flushed() >= min(target, l.End()), nil // a truncation may have lowered the end
}

// leadFlush waits for state.busy, and then flushes on behalf of all callers that have arrived by
// then. It must be called with l.mu held, and releases it.
func (l *Log) leadFlush(target Offset) (Offset, error) {
	var group *flushGroup // stays nil if the flush starts at once, since no caller can join it
	if l.state.busy {
		group = &flushGroup{done: make(chan struct{})}
		l.state.nextFlush = group
		for l.state.busy {
			l.stateChanged.Wait()
		}
		l.state.nextFlush = nil
	}
	done, err := l.isFlushedTo(target)
	if done || err != nil {
		l.mu.Unlock()
		group.finish()
		return l.Flushed(), err
	}
	l.state.busy = true
	l.mu.Unlock()
	defer l.releaseBusy()

	err = l.flushAll()
	group.finish()
	if err == nil {
		err = l.writeCheckpoint(false)
	}
	if err == nil && l.checkpoint.syncDue(l.cfg.Now()) {
		err = l.syncCheckpoint()
	}
	if Transient(err) {
		err = nil // the data is durable, and the next flush retries the checkpoint
	}
	if err == nil {
		err = l.sealFullSegments()
	}
	return l.Flushed(), err
}

// syncCheckpoint syncs the flush checkpoint if necessary, and adapts the sync interval to the time
// that this took.
func (l *Log) syncCheckpoint() error {
	if !l.checkpoint.needsSync() {
		return nil
	}
	began := l.cfg.Now()
	err := l.checkpoint.sync(began)
	l.checkpoint.syncInterval = slowSyncBackoffFactor * l.cfg.Now().Sub(began)
	return l.failOnSyncError(err)
}

// flushAll syncs all dirty segments, oldest first, and advances the flushed end. state.busy must be
// held.
func (l *Log) flushAll() error { return l.flushSegments(l.collectDirty) }

// flushSegments syncs the segments that collect puts into l.flushSet, and advances the flushed end
// to the position that collect returns. state.busy must be held.
func (l *Log) flushSegments(collect func() logPosition) error {
	l.cfg.Flushes.acquire()
	pos := collect()
	var err error
	for _, f := range l.flushSet.files {
		if err = f.Sync(); err != nil {
			break
		}
	}
	l.cfg.Flushes.release()

	var idle []File
	now := l.cfg.Now()
	l.mu.Lock()
	for _, s := range l.flushSet.dirty {
		s.refs--
		idle = append(idle, l.detachIdleFiles(s)...)
	}
	clear(l.flushSet.dirty)
	clear(l.flushSet.files)
	if err == nil && pos.segment != nil {
		bytes := pos.pos
		if pos.segment == l.flushedPos.segment {
			bytes -= l.flushedPos.pos
		}
		l.state.flushPattern.recordFlush(bytes, now)
		l.flushedPos = pos
		l.flushed.Store(int64(pos.end))
	}
	l.mu.Unlock()
	_ = closeAll(idle)
	if err != nil {
		return l.fail(err)
	}
	return nil
}

// collectDirty pins the dirty segments, puts them and their files into l.flushSet, and returns the
// current end of the log. state.busy must be held.
func (l *Log) collectDirty() logPosition {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.flushSet
	w.dirty, w.files = w.dirty[:0], w.files[:0]
	segments := l.state.segments
	n := len(segments)
	if n == 0 {
		return logPosition{}
	}
	first := n
	for first > 0 && (segments[first-1].dirty || first == n) {
		first--
	}
	for _, s := range segments[first:] {
		if s.dirty {
			s.dirty = false
			s.pin()
			w.dirty, w.files = append(w.dirty, s), append(w.files, s.file)
		}
	}
	if a := segments[n-1]; a.size > 0 {
		return logPosition{end: l.End(), segment: a, pos: a.size, digest: a.digest}
	}
	return startOf(segments, n-1)
}

// startOf returns the position at which segment i begins. An empty segment may disappear in a
// crash, so its start is expressed as the end of the previous segment if possible.
func startOf(segments []*segment, i int) logPosition {
	s := segments[i]
	if s.size == 0 && i > 0 && segments[i-1].size >= 0 && segments[i-1].hasDigest {
		before := segments[i-1]
		return logPosition{end: s.base, segment: before, pos: before.size, digest: before.digest}
	}
	return logPosition{end: s.base, segment: s, digest: newDigest()}
}

// writeCheckpoint writes the flushed end to the flush checkpoint, without syncing it. It also
// advances the recovery point if that lags too far behind or moveRecoveryPoint is true. An error
// that does not fail the log is harmless, because the file may lag. state.busy must be held.
func (l *Log) writeCheckpoint(moveRecoveryPoint bool) error {
	s, p := l.checkpoint.last, l.flushedPos
	if p.segment == nil || s.end == p.end && (!moveRecoveryPoint || s.recoveryPoint == p.end) {
		return nil
	}
	at := int64(s.recoveryPos)
	if s.recoveryPoint == p.segment.base {
		at = 0
	}
	if moveRecoveryPoint || s.recoveryPoint < p.segment.base || p.pos-at > maxRecoveryBytes {
		l.saveIndexes(s.recoveryPoint)
		if err := l.saveProducers(false); err != nil {
			return err
		}
		s = l.withRecoveryPoint(s, p)
	}
	s.end = p.end
	if err := l.checkpoint.write(s); err != nil {
		return l.failOnSyncError(err)
	}
	return nil
}

// withRecoveryPoint returns s with its recovery point set to p.
func (l *Log) withRecoveryPoint(s checkpointSlot, p logPosition) checkpointSlot {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.recoveryPoint, s.recoveryPos, s.digest = p.end, uint32(p.pos), p.digest
	s.hasProducers = l.producers.hasState() // if there is no state now, there was none at p
	x := &p.segment.index
	s.sums = indexSums{entriesCRC: noIndexChecksum, timesCRC: noIndexChecksum}
	if x.complete {
		sums := x.checksumsBelow(p.pos, int64(p.end-p.segment.base))
		s.sums = indexSums{entriesCRC: sums.entriesCRC, timesCRC: sums.timesCRC}
	}
	return s
}

// saveIndexes writes the indexes of the segment that contains from and of all later ones. It
// ignores errors, because a missing index is rebuilt from its segment.
func (l *Log) saveIndexes(from Offset) {
	l.mu.Lock()
	segments := l.state.segments
	l.mu.Unlock()
	for _, s := range segments[max(findSegment(segments, from), 0):] {
		_ = l.saveIndex(s, false)
	}
}
