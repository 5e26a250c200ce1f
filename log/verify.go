package log

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
)

// Report is the result of [Verify].
type Report struct {
	Start, End Offset // offset range of the intact prefix of the log
	Batches    int64  // number of intact batches
	Bytes      int64  // total size of the intact batches
	// Damage lists corrupt or missing records and corrupt metadata files, which would also make
	// Open or a read fail.
	Damage []*CorruptError
	// Hints lists corrupt indexes, seals, producer snapshots and lists of aborted transactions. The
	// log rebuilds these, so they cost time but lose no data.
	Hints []*CorruptError
}

// Verify reads the whole log in dir and checks every byte against the checksum that covers it. It
// changes nothing, and includes the batches in the journal of the log's broker. The log must not
// be appended to in the meantime.
//
// Corruption is listed in the [Report]. Verify returns an error only if the disk cannot be read, or
// one that matches [ErrNewer].
func Verify(fsys FS, dir string) (Report, error) {
	x, err := inspectLogWithJournal(fsys, dir)
	if err != nil {
		return Report{}, err
	}
	if x.bounds.resetPending {
		return Report{Start: x.bounds.startOffset, End: x.bounds.startOffset}, nil
	}
	var r Report
	if x.replay.damage != nil {
		r.Damage = append(r.Damage, x.replay.damage)
	}
	for _, err := range []error{x.boundsErr, x.epochsErr, x.checkpointErr} {
		if err == nil || len(x.segments) == 0 {
			continue
		}
		if bad, ok := errors.AsType[*CorruptError](err); ok {
			r.Damage = append(r.Damage, bad)
		}
	}
	r.Damage = append(r.Damage, x.listSegmentCorruption()...)
	if n := x.intactSegmentCount(); n > 0 {
		r.Start, r.End = max(x.segments[0].baseOffset, x.bounds.startOffset), x.segmentWalkers[n-1].nextOffset
	} else if x.allSegmentsMissing() {
		r.End = x.lastKnownEndOffset()
		r.Start = r.End
	}
	for _, w := range x.segmentWalkers {
		r.Batches += w.batchCount
		r.Bytes += w.filePos
	}
	r.Hints, err = x.listSidecarCorruption()
	return r, err
}

// listSegmentCorruption lists the corruption in the segments, oldest first, followed by any missing
// data at either end of the log.
func (x *logInspection) listSegmentCorruption() []*CorruptError {
	var all []*CorruptError
	add := func(e *CorruptError) { all = append(all, e) }
	for i, s := range x.segments {
		w, last := x.segmentWalkers[i], i+1 == len(x.segments)
		bad, isCorrupt := errors.AsType[*CorruptError](x.segmentErrs[i])
		switch {
		case x.segmentErrs[i] == nil && !last && x.segments[i+1].baseOffset != w.nextOffset:
			add(&CorruptError{File: s.name(), At: w.filePos, Offset: w.nextOffset, Reason: "the next segment does not follow"})
		case x.segmentErrs[i] == nil || last && w.nextOffset >= x.minRequiredEndOffset():
			continue // intact, or torn above the flushed end
		case isCorrupt:
			add(bad)
		default:
			add(&CorruptError{File: s.name(), At: w.filePos, Offset: w.nextOffset, Reason: x.segmentErrs[i].Error()})
		}
	}
	n := len(x.segments)
	switch {
	case x.allSegmentsMissing():
		add(&CorruptError{File: checkpointFileName, Offset: x.checkpoint.flushedEnd, Reason: "the segments are missing"})
	case n == 0:
	case x.missingFirstSegments():
		add(&CorruptError{File: x.segments[0].name(), Offset: x.expectedStartOffset(), Reason: "an earlier segment is missing"})
	case x.segmentErrs[n-1] == nil && x.segmentWalkers[n-1].nextOffset < x.minRequiredEndOffset():
		s, w := x.segments[n-1], x.segmentWalkers[n-1]
		add(&CorruptError{File: s.name(), At: w.filePos, Offset: w.nextOffset, Reason: "the log ends below its flushed end"})
	}
	return all
}

// expectedStartOffset returns an offset that the oldest segment must contain, or -1 if none is
// known.
func (x *logInspection) expectedStartOffset() Offset {
	switch {
	case x.bounds.startOffset > 0:
		return x.bounds.startOffset
	case x.epochsErr == nil && len(x.epochs) > 0:
		return x.epochs[0].startOffset
	}
	return -1
}

func (x *logInspection) missingFirstSegments() bool {
	start := x.expectedStartOffset()
	return start >= 0 && x.segments[0].baseOffset > start
}

// listSidecarCorruption lists the seals and indexes that do not match their intact segments, and
// the corrupt producer snapshots.
func (x *logInspection) listSidecarCorruption() ([]*CorruptError, error) {
	var all []*CorruptError
	for i, s := range x.segments {
		w := x.segmentWalkers[i]
		if !s.sealed || x.segmentErrs[i] != nil || i+1 == len(x.segments) {
			continue
		}
		index, found, err := readSealedSegmentIndex(x.fsys, s, w.filePos)
		var reason string
		switch {
		case err != nil:
			return nil, err
		case found == nil:
			reason = "the seal does not fit"
		case found.digest != w.digest || found.endOffset != w.nextOffset:
			reason = "the seal is of other batches"
		case !index.loaded:
			reason = "an index does not fit its seal"
		default:
			continue
		}
		seal := segment{path: s.sealFilePath()}
		all = append(all, &CorruptError{File: seal.name(), At: 0, Offset: min(s.baseOffset, math.MaxInt64), Reason: reason})
	}
	snapshots, err := x.listSnapshotCorruption()
	return append(all, snapshots...), err
}

// listSnapshotCorruption lists the corrupt producer snapshots, and the file of aborted transactions
// if it does not match the newest intact one.
func (x *logInspection) listSnapshotCorruption() (all []*CorruptError, err error) {
	var newest *transactionState
	for _, at := range x.producerSnapshotOffsets {
		t, err := readProducerSnapshot(x.fsys, x.dir, at)
		if bad, ok := errors.AsType[*CorruptError](err); ok {
			all = append(all, bad)
		} else if err != nil {
			return nil, err
		} else {
			newest = t.transactions
		}
	}
	if newest == nil || newest.aborted.end.count == 0 {
		return all, nil
	}
	f, err := readAbortedFile(x.fsys, x.dir)
	if err != nil {
		return nil, err
	}
	if _, ok := f.entriesUpTo(newest.aborted.end); !ok {
		all = append(all, &CorruptError{File: abortedFileName, Offset: -1, Reason: "missing, or does not match the producer snapshot"})
	}
	return all, nil
}

// A logInspection is the result of reading all files of a log without changing them.
type logInspection struct {
	fsys FS
	dir  string

	bounds        logBounds
	epochs        epochCache // from the epoch checkpoint, or from the batches if that is corrupt
	checkpoint    checkpointSlot
	boundsErr     error
	epochsErr     error
	checkpointErr error
	replay        journalReplay

	segments       []*segment
	segmentWalkers []*batchWalker // per segment; stopped at its end or at its first invalid batch
	segmentErrs    []error        // per segment; the error for that invalid batch, or nil

	producerSnapshotOffsets []Offset // offsets of the producer snapshots
	fileNames               []string // all entries of the directory
}

// inspectLogWithJournal is like inspectLog, but sees the log as it would be after a replay.
func inspectLogWithJournal(fsys FS, dir string) (*logInspection, error) {
	view, replay, err := previewJournal(fsys, dir)
	if err != nil {
		return nil, err
	}
	x, err := inspectLog(view, dir)
	if err != nil {
		return nil, err
	}
	x.replay = replay
	return x, nil
}

// inspectLog reads all files of a log. It fails only for I/O errors and [ErrNewer].
func inspectLog(fsys FS, dir string) (*logInspection, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	x := &logInspection{fsys: fsys, dir: dir, fileNames: names}
	if err := x.readMetadata(); err != nil {
		return nil, err
	}
	if x.bounds.resetPending {
		return x, nil // the pending reset discards all other files
	}
	o := logOpener{log: &Log{fsys: fsys, dir: dir, bounds: x.bounds}, readOnly: true}
	if _, err := o.loadDirectory(names); err != nil {
		return nil, err
	}
	x.segments, x.producerSnapshotOffsets = o.segments, o.log.producerSnapshotOffsets
	learned := epochCache(nil)
	for _, s := range x.segments {
		w, damage, err := x.walkSegment(s, learned)
		if err != nil {
			return nil, err
		}
		learned = w.epochs
		x.segmentWalkers, x.segmentErrs = append(x.segmentWalkers, w), append(x.segmentErrs, damage)
	}
	if x.epochsErr != nil {
		x.epochs = learned
	}
	if len(x.segments) == 1 && x.segmentWalkers[0].size == 0 {
		x.epochsErr = nil // a crash may precede the first epoch checkpoint, and the first append writes it
	}
	return x, nil
}

// readMetadata reads the bounds and both checkpoints, and records which of them are corrupt.
func (x *logInspection) readMetadata() error {
	x.bounds, x.boundsErr = readLogBounds(x.fsys, x.dir)
	if x.boundsErr != nil {
		x.bounds = logBounds{nextDeleteHorizon: noDeleteHorizon}
	}
	b, err := ReadFile(x.fsys, filepath.Join(x.dir, epochCheckpointFileName), epochCheckpointMagic, epochCheckpointVersion)
	if err == nil {
		x.epochs, err = decodeEpochs(b)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = &CorruptError{File: epochCheckpointFileName, Offset: -1, Reason: "missing"}
	}
	x.epochsErr = err
	b, err = readFilePrefix(x.fsys, filepath.Join(x.dir, checkpointFileName), 2*checkpointSlotStride)
	if err == nil {
		x.checkpoint, err = parseNewestCheckpointSlot(b)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoValidCheckpointSlot) {
		err = &CorruptError{File: checkpointFileName, Offset: -1, Reason: "no valid slot"}
	}
	x.checkpointErr = err
	for _, err := range []error{x.boundsErr, x.epochsErr, x.checkpointErr} {
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
	}
	return nil
}

// walkSegment validates the batches of s, and returns the error for the first invalid one as
// damage. If the epoch checkpoint is unusable, it extends learned with the epochs of the batches,
// which must not decrease.
func (x *logInspection) walkSegment(s *segment, learned epochCache) (w *batchWalker, damage, err error) {
	file, err := x.fsys.Open(s.path)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, nil, err
	}
	w = newBatchWalker(file, size, s.baseOffset, x.epochs)
	if x.epochsErr != nil {
		w.epochs, w.deriveEpochsFromBatches = learned, true
	}
	for w.filePos < size && damage == nil {
		if _, err := w.nextBatch(); isInvalidData(err) {
			damage = errorWithFileLocation(err, s.name(), w.filePos, w.nextOffset)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return w, damage, nil
}

// intactSegmentCount returns the number of segments that hold the intact prefix of the log. The
// last of them is intact only as far as its walker got.
func (x *logInspection) intactSegmentCount() int {
	for i := range x.segments {
		if i+1 == len(x.segments) || x.segmentErrs[i] != nil || x.segments[i+1].baseOffset != x.segmentWalkers[i].nextOffset {
			return i + 1
		}
	}
	return 0
}

// minRequiredEndOffset returns the offset that the log must at least reach, according to its
// metadata.
func (x *logInspection) minRequiredEndOffset() Offset {
	return max(x.checkpoint.flushedEnd, x.bounds.startOffset, x.replay.end)
}

// allSegmentsMissing reports whether the directory has no segments although its metadata shows that
// it is not a new log.
func (x *logInspection) allSegmentsMissing() bool {
	return len(x.segments) == 0 && (x.checkpoint.sequence > 1 || x.boundsErr != nil)
}

// lastKnownEndOffset returns the highest offset that the log has reached, according to the files
// other than its segments.
func (x *logInspection) lastKnownEndOffset() Offset {
	end := max(x.minRequiredEndOffset(), x.bounds.firstUndeletedOffset, x.bounds.compactedBelow)
	if n := len(x.epochs); n > 0 {
		end = max(end, x.epochs[n-1].startOffset)
	}
	for _, name := range x.fileNames {
		for _, suffix := range []string{offsetIndexSuffix, timeIndexSuffix, segmentSealSuffix, snapshotSuffix} {
			if at, ok := parseOffsetFileName(name, suffix); ok {
				end = max(end, at)
			}
		}
	}
	return end
}
