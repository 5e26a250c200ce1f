package log

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
)

// A Report says what [Verify] has found.
type Report struct {
	Start, End Offset // range of the undamaged records from the start of the log
	Batches    int64  // number of undamaged batches
	Bytes      int64  // size of the undamaged batches
	// Damage names the places where records are not as they were written. Open or a read would
	// report them too.
	Damage []*CorruptError
	// Hints names damaged indexes, seals and producer snapshots. They cost time, but no data,
	// because the log makes them again.
	Hints []*CorruptError
}

// Verify reads everything in the directory of a log, and checks every byte against the checksum
// that covers it. Nothing may append to the log meanwhile. Verify changes nothing, and takes as
// long as the disk needs to read the log.
//
// Damage is not an error: see [Report]. Verify returns an error if the disk cannot be read, or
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
	for _, err := range []error{x.badBounds, x.badEpochs, x.badSlot} {
		if err == nil || len(x.segments) == 0 {
			continue
		}
		if bad, ok := errors.AsType[*CorruptError](err); ok {
			r.Damage = append(r.Damage, bad)
		}
	}
	r.Damage = append(r.Damage, x.damage()...)
	if n := x.sound(); n > 0 {
		r.Start, r.End = max(x.segments[0].base, x.bounds.start), x.walks[n-1].next
	} else if x.segmentsMissing() {
		r.End = x.lastKnownEnd()
		r.Start = r.End
	}
	for _, w := range x.walks {
		r.Batches += w.batches
		r.Bytes += w.pos
	}
	r.Hints, err = x.hints()
	return r, err
}

// damage returns what is bad in the segments, oldest first.
func (x *inspection) damage() []*CorruptError {
	var all []*CorruptError
	add := func(e *CorruptError) { all = append(all, e) }
	for i, s := range x.segments {
		w, last := x.walks[i], i+1 == len(x.segments)
		bad, isCorrupt := errors.AsType[*CorruptError](x.whys[i])
		switch {
		case x.whys[i] == nil && !last && x.segments[i+1].base != w.next:
			add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: "the next segment does not follow"})
		case x.whys[i] == nil || last && w.next >= x.flushed():
			continue // sound, or torn above the flushed end
		case isCorrupt:
			add(bad)
		default:
			add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: x.whys[i].Error()})
		}
	}
	n := len(x.segments)
	switch {
	case x.segmentsMissing():
		add(&CorruptError{File: slotFile, Offset: x.slot.end, Reason: "the segments are missing"})
	case n == 0:
	case x.missingFront():
		add(&CorruptError{File: x.segments[0].name(), Offset: x.front(), Reason: "an earlier segment is missing"})
	case x.whys[n-1] == nil && x.walks[n-1].next < x.flushed():
		s, w := x.segments[n-1], x.walks[n-1]
		add(&CorruptError{File: s.name(), At: w.pos, Offset: w.next, Reason: "the log ends below its flushed end"})
	}
	return all
}

// front returns the offset that the oldest segment must hold; -1 if that is not
// known.
func (x *inspection) front() Offset {
	switch {
	case x.bounds.start > 0:
		return x.bounds.start
	case x.badEpochs == nil && len(x.epochs) > 0:
		return x.epochs[0].start
	}
	return -1
}

func (x *inspection) missingFront() bool {
	front := x.front()
	return front >= 0 && x.segments[0].base > front
}

// hints returns the files beside sound segments that do not fit them.
func (x *inspection) hints() ([]*CorruptError, error) {
	var all []*CorruptError
	for i, s := range x.segments {
		w := x.walks[i]
		if !s.sealed || x.whys[i] != nil || i+1 == len(x.segments) {
			continue
		}
		index, found, err := readSealed(x.fsys, s, w.pos)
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

// An inspection is what a look at all of a log's files finds. Nothing is changed.
type inspection struct {
	fsys FS
	dir  string

	bounds    bounds
	epochs    epochs // the checkpoint's, or, if that is damaged, those of the batches
	slot      slot
	badBounds error
	badEpochs error
	badSlot   error

	segments []*segment
	walks    []*walk // of each segment, to its end or to what is bad there
	whys     []error // what is bad there; nil if nothing is

	snapshots []Offset // of producers
	names     []string // of all files in the directory
}

// inspect reads everything. The error is one of the disk, or [ErrNewer].
func inspect(fsys FS, dir string) (*inspection, error) {
	names, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	x := &inspection{fsys: fsys, dir: dir, names: names}
	if err := x.readSmall(); err != nil {
		return nil, err
	}
	if x.bounds.reset {
		return x, nil // all there is is to be forgotten
	}
	o := opening{log: &Log{fsys: fsys, dir: dir, bounds: x.bounds}, view: true}
	if _, err := o.tidy(names); err != nil {
		return nil, err
	}
	x.segments, x.snapshots = o.segments, o.log.snapshots
	learned := epochs(nil)
	for _, s := range x.segments {
		w, why, err := x.walk(s, learned)
		if err != nil {
			return nil, err
		}
		learned = w.epochs
		x.walks, x.whys = append(x.walks, w), append(x.whys, why)
	}
	if x.badEpochs != nil {
		x.epochs = learned
	}
	return x, nil
}

// readSmall reads the small files, and notes which are damaged.
func (x *inspection) readSmall() error {
	x.bounds, x.badBounds = readBounds(x.fsys, x.dir)
	if x.badBounds != nil {
		x.bounds = bounds{horizon: noHorizon}
	}
	b, err := ReadFile(x.fsys, filepath.Join(x.dir, epochsFile), epochsMagic, epochsVersion)
	if err == nil {
		x.epochs, err = decodeEpochs(b)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = &CorruptError{File: epochsFile, Offset: -1, Reason: "missing"}
	}
	x.badEpochs = err
	b, err = readPrefix(x.fsys, filepath.Join(x.dir, slotFile), 2*slotStride)
	if err == nil {
		x.slot, err = parseSlots(b)
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoSlot) {
		err = &CorruptError{File: slotFile, Offset: -1, Reason: "no valid slot"}
	}
	x.badSlot = err
	for _, err := range []error{x.badBounds, x.badEpochs, x.badSlot} {
		if err != nil && !errors.Is(err, ErrCorrupt) {
			return err
		}
	}
	return nil
}

// walk goes through one segment. Without a checkpoint it learns the epochs of the
// batches as it goes, which must not fall.
func (x *inspection) walk(s *segment, learned epochs) (w *walk, why, err error) {
	file, err := x.fsys.Open(s.path)
	if err != nil {
		return nil, nil, err
	}
	defer file.Close()
	size, err := file.Size()
	if err != nil {
		return nil, nil, err
	}
	w = newWalk(file, size, s.base, x.epochs)
	if x.badEpochs != nil {
		w.epochs, w.learn = learned, true
	}
	for w.pos < size && why == nil {
		if _, err := w.step(); damaged(err) {
			why = place(err, s.name(), w.pos, w.next)
		} else if err != nil {
			return nil, nil, err
		}
	}
	return w, why, nil
}

// sound returns how many segments hold the sound beginning of the log: the last of
// them as far as its walk came.
func (x *inspection) sound() int {
	for i := range x.segments {
		if i+1 == len(x.segments) || x.whys[i] != nil || x.segments[i+1].base != x.walks[i].next {
			return i + 1
		}
	}
	return 0
}

// flushed returns what the log must reach to, as far as that is known.
func (x *inspection) flushed() Offset { return max(x.slot.end, x.bounds.start) }

// segmentsMissing reports whether the directory has no segment, and Open refuses to treat it as a
// new log.
func (x *inspection) segmentsMissing() bool {
	return len(x.segments) == 0 && (x.slot.sequence > 1 || x.badBounds != nil)
}

// lastKnownEnd returns the highest offset that the log has reached, according to the files other
// than its segments.
func (x *inspection) lastKnownEnd() Offset {
	end := max(x.flushed(), x.bounds.first, x.bounds.cleaned)
	if n := len(x.epochs); n > 0 {
		end = max(end, x.epochs[n-1].start)
	}
	for _, name := range x.names {
		for _, suffix := range []string{indexSuffix, timesSuffix, sealSuffix, snapshotSuffix} {
			if at, ok := parseName(name, suffix); ok {
				end = max(end, at)
			}
		}
	}
	return end
}
