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
	// Hints lists corrupt indexes, seals and producer snapshots. The log rebuilds these, so they
	// cost time but lose no data.
	Hints []*CorruptError
}

// Verify reads the whole log in dir and checks every byte against the checksum that covers it. It
// changes nothing. The log must not be appended to in the meantime.
//
// Corruption is listed in the [Report]. Verify returns an error only if the disk cannot be read, or
// one that matches [ErrNewer].
func Verify(fsys FS, dir string) (Report, error) {
	x, err := inspect(fsys, dir)
	if err != nil {
		return Report{}, err
	}
	if x.bounds.reset {
		return Report{Start: x.bounds.start, End: x.bounds.start}, nil
	}
	var r Report
	for _, err := range []error{x.boundsErr, x.epochsErr, x.checkpointErr} {
		if err == nil || len(x.segments) == 0 {
			continue
		}
		if bad, ok := errors.AsType[*CorruptError](err); ok {
			r.Damage = append(r.Damage, bad)
		}
	}
	r.Damage = append(r.Damage, x.segmentDamage()...)
	if n := x.intactSegments(); n > 0 {
		r.Start, r.End = max(x.segments[0].base, x.bounds.start), x.walkers[n-1].next
	} else if x.segmentsMissing() {
		r.End = x.lastKnownEnd()
		r.Start = r.End
	}
	for _, w := range x.walkers {
		r.Batches += w.batches
		r.Bytes += w.pos
	}
	r.Hints, err = x.sidecarDamage()
	return r, err
}

// segmentDamage lists the corruption in the segments, oldest first, followed by any missing data at
// either end of the log.
func (x *inspection) segmentDamage() []*CorruptError {
	var all []*CorruptError
	add := func(e *CorruptError) { all = append(all, e) }
	for i, s := range x.segments {
		w, last := x.walkers[i], i+1 == len(x.segments)
		bad, isCorrupt := errors.AsType[*CorruptError](x.segmentErrs[i])
		switch {
		case x.segmentErrs[i] == nil && !last && x.segments[i+1].base != w.next:
			add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: "the next segment does not follow"})
		case x.segmentErrs[i] == nil || last && w.next >= x.requiredEnd():
			continue // intact, or torn above the flushed end
		case isCorrupt:
			add(bad)
		default:
			add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: x.segmentErrs[i].Error()})
		}
	}
	n := len(x.segments)
	switch {
	case x.segmentsMissing():
		add(&CorruptError{File: checkpointFileName, Offset: x.slot.end, Reason: "the segments are missing"})
	case n == 0:
	case x.missingFirstSegments():
		add(&CorruptError{File: x.segments[0].name(), Offset: x.expectedStart(), Reason: "an earlier segment is missing"})
	case x.segmentErrs[n-1] == nil && x.walkers[n-1].next < x.requiredEnd():
		s, w := x.segments[n-1], x.walkers[n-1]
		add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: "the log ends below its flushed end"})
	}
	return all
}

// expectedStart returns an offset that the oldest segment must contain, or -1 if none is known.
func (x *inspection) expectedStart() Offset {
	switch {
	case x.bounds.start > 0:
		return x.bounds.start
	case x.epochsErr == nil && len(x.epochs) > 0:
		return x.epochs[0].start
	}
	return -1
}

func (x *inspection) missingFirstSegments() bool {
	start := x.expectedStart()
	return start >= 0 && x.segments[0].base > start
}

// sidecarDamage lists the seals and indexes that do not match their intact segments, and the
// corrupt producer snapshots.
func (x *inspection) sidecarDamage() ([]*CorruptError, error) {
	var all []*CorruptError
	for i, s := range x.segments {
		w := x.walkers[i]
		if !s.sealed || x.segmentErrs[i] != nil || i+1 == len(x.segments) {
			continue
		}
		index, found, err := readSealedIndex(x.fsys, s, w.pos)
		var reason string
		switch {
		case err != nil:
			return nil, err
		case found == nil:
			reason = "the seal does not fit"
		case found.digest != w.digest || found.end != w.next:
			reason = "the seal is of other batches"
		case !index.loaded:
			reason = "an index does not fit its seal"
		default:
			continue
		}
		seal := segment{path: s.sealPath()}
		all = append(all, &CorruptError{File: seal.name(), At: 0, Offset: min(s.base, math.MaxInt64), Reason: reason})
	}
	for _, at := range x.snapshots {
		_, err := readProducers(x.fsys, x.dir, at)
		if bad, ok := errors.AsType[*CorruptError](err); ok {
			all = append(all, bad)
		} else if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// An inspection is the result of reading all files of a log without changing them.
type inspection struct {
	fsys FS
	dir  string

	bounds        bounds
	epochs        epochCache // from the epoch checkpoint, or from the batches if that is corrupt
	slot          checkpointSlot
	boundsErr     error
	epochsErr     error
	checkpointErr error

	segments    []*segment
	walkers     []*batchWalker // per segment; stopped at its end or at its first invalid batch
	segmentErrs []error        // per segment; the error for that invalid batch, or nil

	snapshots []Offset // offsets of the producer snapshots
	names     []string // all entries of the directory
}

// inspect reads all files of a log. It fails only for I/O errors and [ErrNewer].
func inspect(fsys FS, dir string) (*inspection, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	x := &inspection{fsys: fsys, dir: dir, names: names}
	if err := x.readMetadata(); err != nil {
		return nil, err
	}
	if x.bounds.reset {
		return x, nil // the pending reset discards all other files
	}
	o := opener{log: &Log{fsys: fsys, dir: dir, bounds: x.bounds}, readOnly: true}
	if _, err := o.loadDirectory(names); err != nil {
		return nil, err
	}
	x.segments, x.snapshots = o.segments, o.log.snapshots
	learned := epochCache(nil)
	for _, s := range x.segments {
		w, damage, err := x.walkSegment(s, learned)
		if err != nil {
			return nil, err
		}
		learned = w.epochs
		x.walkers, x.segmentErrs = append(x.walkers, w), append(x.segmentErrs, damage)
	}
	if x.epochsErr != nil {
		x.epochs = learned
	}
	return x, nil
}

// readMetadata reads the bounds and both checkpoints, and records which of them are corrupt.
func (x *inspection) readMetadata() error {
	x.bounds, x.boundsErr = readBounds(x.fsys, x.dir)
	if x.boundsErr != nil {
		x.bounds = bounds{nextHorizon: noHorizon}
	}
	b, err := ReadFile(x.fsys, filepath.Join(x.dir, epochsFile), epochsMagic, epochsVersion)
	if err == nil {
		x.epochs, err = decodeEpochs(b)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = &CorruptError{File: epochsFile, Offset: -1, Reason: "missing"}
	}
	x.epochsErr = err
	b, err = readPrefix(x.fsys, filepath.Join(x.dir, checkpointFileName), 2*slotStride)
	if err == nil {
		x.slot, err = parseSlots(b)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoSlot) {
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
func (x *inspection) walkSegment(s *segment, learned epochCache) (w *batchWalker, damage, err error) {
	file, err := x.fsys.Open(s.path)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, nil, err
	}
	w = newBatchWalker(file, size, s.base, x.epochs)
	if x.epochsErr != nil {
		w.epochs, w.learnEpochs = learned, true
	}
	for w.pos < size && damage == nil {
		if _, err := w.nextBatch(); isInvalidData(err) {
			damage = withLocation(err, s.name(), w.pos, w.next)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return w, damage, nil
}

// intactSegments returns the number of segments that hold the intact prefix of the log. The last of
// them is intact only as far as its walker got.
func (x *inspection) intactSegments() int {
	for i := range x.segments {
		if i+1 == len(x.segments) || x.segmentErrs[i] != nil || x.segments[i+1].base != x.walkers[i].next {
			return i + 1
		}
	}
	return 0
}

// requiredEnd returns the offset that the log must at least reach, according to its metadata.
func (x *inspection) requiredEnd() Offset { return max(x.slot.end, x.bounds.start) }

// segmentsMissing reports whether the directory has no segments although its metadata shows that it
// is not a new log.
func (x *inspection) segmentsMissing() bool {
	return len(x.segments) == 0 && (x.slot.sequence > 1 || x.boundsErr != nil)
}

// lastKnownEnd returns the highest offset that the log has reached, according to the files other
// than its segments.
func (x *inspection) lastKnownEnd() Offset {
	end := max(x.requiredEnd(), x.bounds.firstLive, x.bounds.compactedBelow)
	if n := len(x.epochs); n > 0 {
		end = max(end, x.epochs[n-1].start)
	}
	for _, name := range x.names {
		for _, suffix := range []string{indexSuffix, timeIndexSuffix, sealSuffix, snapshotSuffix} {
			if at, ok := parseName(name, suffix); ok {
				end = max(end, at)
			}
		}
	}
	return end
}
