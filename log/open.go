package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// A Recovery says what [Open] has found.
type Recovery struct {
	// Lost says that Open had to remove bytes that were not zero. It stays true at later Opens
	// until [Log.Reported] is called. The bytes lay at or above the recorded flushed end. That
	// record may be a second old, or older on a slow disk, so synced records may be among them.
	Lost bool
	// CutAt is the offset at which Open has truncated the log. It is -1 if nothing was removed.
	CutAt Offset
	// Scanned is the number of bytes of batches that Open has read and checked.
	Scanned int64
}

// Open opens the log in a directory. If the directory does not exist, Open makes it. The files
// of a new log are written with its first batch.
//
// Open checks the batches above the recovery point. If it finds a bad batch at or above the
// flushed end, it removes that batch and everything after it. If it finds a bad batch below, it
// returns a [*CorruptError] and changes nothing: see [Repair]. If a file has a later version,
// the error matches [ErrNewer].
//
// If a sync fails, the error matches [ErrFailed]. Then call Open again only in a new process,
// because this one could take lost data for durable.
//
// Open does not lock the directory. If others may use it, call [LockDir] before, and unlock it
// after [Log.Close].
func Open(fsys FS, dir string, cfg Config) (*Log, Recovery, error) {
	l := newLog(fsys, dir, cfg)
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		l.unnamed, err = makeParent(fsys, dir)
		if err == nil {
			err = fsys.MkdirAll(dir)
		}
	}
	if err != nil {
		return nil, Recovery{}, l.failFinal(err)
	}
	l.unnamed = append(l.unnamed, dir) // the process that made it may not have synced its name
	return l.recover(&opening{log: l, recovery: Recovery{CutAt: -1}}, names)
}

// View opens the log in a directory for reading only. It writes and locks nothing, and another
// process may append to the log meanwhile. The result shows the log as it was when View was
// called. To see more, call View again. If the newest batches are not complete yet, the log
// ends before them. Calls that would write return [ErrReadOnly].
//
// The other process may truncate, compact or remove what View or a later Read looks at. Then
// they may return a [*CorruptError] or an error that matches [fs.ErrNotExist]. Call View again.
func View(fsys FS, dir string, cfg Config) (*Log, Recovery, error) {
	l := newLog(fsys, dir, cfg)
	l.view, l.state.err = true, ErrReadOnly
	// Before the names: a flushed end may name none but segments that are among them.
	// What is wrong with it is found again.
	l.slots, _ = openSlots(fsys, dir, l.cfg.Now())
	names, err := fsys.ReadDir(dir)
	if err != nil {
		(&opening{log: l}).abandon()
		return nil, Recovery{}, err
	}
	return l.recover(&opening{log: l, view: true, recovery: Recovery{CutAt: -1}}, names)
}

func newLog(fsys FS, dir string, cfg Config) *Log {
	l := &Log{fsys: fsys, dir: dir, cfg: cfg.withDefaults()}
	if cfg.Files != nil {
		l.limited = &limitedFS{FS: fsys, limit: cfg.Files}
		l.fsys = l.limited
	}
	l.changed.L = &l.mu
	l.state.tail.memory = l.cfg.Memory
	l.producers, l.synced = newProducers(), -1
	return l
}

func (l *Log) recover(o *opening, names []string) (*Log, Recovery, error) {
	l.bare = !slices.ContainsFunc(names, func(name string) bool { return '0' <= name[0] && name[0] <= '9' })
	if err := o.run(names); err != nil {
		if errors.Is(err, ErrCorrupt) && l.slots != nil && !o.view {
			// By what a process that was killed has left unsynced there this is damage. Were
			// it to go with the power, the next Open would take it for a torn tail, and cut.
			if serr := l.slots.sync(l.cfg.Now()); serr != nil {
				err = serr
			}
		}
		o.abandon()
		return nil, Recovery{}, l.failFinal(err)
	}
	if l.limited != nil {
		l.limited.ready(l.shed)
	}
	return l, o.recovery, nil
}

// The file "lost" says that a recovery has cut bytes that were not zeros. It has a header and
// no payload. It is written before the cut, and stays until [Log.Reported] is called.
const (
	lostFile    = "lost"
	lostMagic   = 0x534C5354 // "SLST"
	lostVersion = 1
)

// Reported says that the replicas of this log know about a loss that [Recovery] has named.
// After that, Recovery.Lost reports only new losses. On a log from [View], Reported returns
// [ErrReadOnly]. It may overlap all other calls.
func (l *Log) Reported() error {
	if l.view {
		return ErrReadOnly
	}
	err := l.fsys.Remove(filepath.Join(l.dir, lostFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return SyncDir(l.fsys, l.dir)
}

// An opening is the recovery of one log. It has the log to itself.
type opening struct {
	log      *Log
	view     bool // nothing may be written
	recovery Recovery
	segments []*segment
	epochs   epochs
	// noEpochs is why the epoch checkpoint cannot be used; nil if it can.
	noEpochs error
	doubt    *tip // the first batch that no sync is known to cover; nil: there is none
	bytes    bool // some segment has bytes that are not zeros
	touched  bool // files were changed
	produced bool // a batch behind the recovery point has a producer
}

func (o *opening) abandon() {
	for _, s := range o.segments {
		if s.file != nil {
			_ = s.file.Close()
		}
	}
	if w := o.log.slots; w != nil {
		_ = closeAll(w.letGo())
	}
}

func (o *opening) run(names []string) error {
	l := o.log
	var err error
	if l.bounds, err = readBounds(l.fsys, l.dir); err != nil {
		return err
	}
	l.publishBounds()
	if l.bounds != (bounds{horizon: noHorizon}) && !o.view {
		if err := o.durable(); err != nil {
			return err
		}
	}
	known, err := o.tidy(names)
	if err != nil {
		return err
	}
	if l.bounds.reset {
		if err := o.reset(); err != nil {
			return err
		}
		if o.view {
			return nil // Close closes the flushed end
		}
		known = true
	}
	if len(o.segments) == 0 && !known {
		return nil
	}
	if err := o.readEpochs(); err != nil {
		return err
	}
	if l.slots == nil {
		l.slots, err = openSlots(l.fsys, l.dir, l.cfg.Now())
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoSlot) {
		return o.unborn("no valid slot")
	}
	if err != nil {
		return err
	}
	if len(o.segments) == 0 {
		if l.slots.last.sequence > 1 {
			return &CorruptError{File: slotFile, Offset: l.slots.last.end, Reason: "the segments are missing"}
		}
		return o.unborn("no segment")
	}
	return o.scan()
}

// reset finishes what a crash has left of [Log.Reset].
func (o *opening) reset() error {
	l := o.log
	old := o.segments
	o.segments = nil
	if o.view {
		l.start.Store(int64(l.bounds.start))
		l.end.Store(int64(l.bounds.start))
		l.flushed.Store(int64(l.bounds.start))
		return nil
	}
	w, err := openSlots(l.fsys, l.dir, l.cfg.Now())
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errNoSlot) {
		return err
	}
	l.slots = w // nil: finishReset makes it
	err = l.finishReset(old)
	if err != nil && l.active != nil {
		err = errors.Join(err, l.active.close())
	}
	if err != nil {
		return err
	}
	o.segments, l.state.segments = l.state.segments, nil
	return o.segments[0].close()
}

// durable syncs the directory, because a process that died may have left it unsynced. Otherwise
// a crash could undo what the directory says after a caller was told of it, or after files were
// removed because of it.
func (o *opening) durable() error {
	return SyncDir(o.log.fsys, o.log.dir)
}

// readEpochs reads the checkpoint. That it cannot be used is an error later, if
// there are batches.
func (o *opening) readEpochs() error {
	b, err := ReadFile(o.log.fsys, filepath.Join(o.log.dir, epochsFile), epochsMagic, epochsVersion)
	if err == nil {
		o.epochs, err = decodeEpochs(b)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		o.noEpochs = &CorruptError{File: epochsFile, Offset: -1, Reason: "missing"}
		return nil
	case errors.Is(err, ErrCorrupt):
		o.noEpochs = err
		return nil
	}
	return err
}

// unborn opens a directory in which the first batch was never written: a crash
// came while its files were made. With bytes in a segment that is damage.
func (o *opening) unborn(reason string) error {
	l := o.log
	for _, s := range o.segments {
		empty, err := o.isEmpty(s)
		if err != nil {
			return err
		}
		if !empty {
			return &CorruptError{File: slotFile, Offset: -1, Reason: reason}
		}
	}
	if l.slots != nil {
		if err := closeAll(l.slots.letGo()); err != nil {
			return err
		}
		l.slots = nil
	}
	gone := o.segments
	o.segments, l.unsaved = nil, true
	if o.view {
		return nil
	}
	return l.removeSegments(gone)
}

func (o *opening) isEmpty(s *segment) (bool, error) {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	sc := scanner{file: f, size: size, want: scanStep}
	return sc.zeros(0)
}

// makeParent makes the directories above one, if they are missing. The name of the
// lowest, if it was there, is left for later.
func makeParent(fsys FS, dir string) (unnamed []string, err error) {
	up := filepath.Dir(dir)
	made, _, err := fsutil.MissingDirs(fsys, up)
	if err != nil {
		return nil, err
	}
	if len(made) == 0 {
		return []string{up}, nil
	}
	return nil, MakeDir(fsys, up)
}

// syncExistingDirEntry makes the entry of dir in its parent durable, in case an earlier process
// created dir and crashed. As in [MakeDir], a parent that cannot be synced is not an error, because
// no Samsa process can then have created dir.
func syncExistingDirEntry(fsys FS, dir string) error {
	parent := filepath.Dir(dir)
	if parent == dir {
		return nil
	}
	if err := SyncDir(fsys, parent); !fsutil.CannotSyncDir(err) {
		return err
	}
	return nil
}

// unfinished are the suffixes of files that a crash has left of what was not completed.
var unfinished = []string{cleanedSuffix, deletedSuffix, sealSuffix + tempSuffix, snapshotSuffix + tempSuffix}

// tidy sorts the names of a log's directory, and finishes what a crash has left
// undone: files that are not complete or not needed any more are removed, whichever
// way round the crash left them. known: the log has been begun.
func (o *opening) tidy(names []string) (known bool, err error) {
	l := o.log
	sealed := map[Offset]bool{}
	swaps := map[Offset]Offset{} // the first offset and the end of each finished compaction
	for _, name := range names {
		if base, ok := parseSegment(name); ok {
			o.segments = append(o.segments, &segment{base: base, path: segmentPath(l.dir, base), size: -1, digest: newDigest()})
		}
		if base, ok := parseName(name, sealSuffix); ok {
			sealed[base] = true
		}
		if at, ok := parseName(name, snapshotSuffix); ok {
			l.snapshots = append(l.snapshots, at)
		}
		if base, end, ok := parseSwap(name); ok {
			swaps[base] = end
		}
		known = known || name == slotFile || name == epochsFile
		o.recovery.Lost = o.recovery.Lost || name == lostFile
	}
	for base, end := range swaps { // there is one at most
		if err := o.finishSwap(base, end); err != nil {
			return known, err
		}
		sealed[base] = false
	}
	n := 0
	for n+1 < len(o.segments) && o.segments[n+1].base <= l.bounds.start {
		n++
	}
	gone := o.segments[:n:n]
	o.segments = o.segments[n:]
	here := map[Offset]bool{}
	for _, s := range o.segments {
		s.sealed = sealed[s.base]
		here[s.base] = true
	}
	if o.view {
		return known, nil
	}
	for _, name := range names {
		for _, suffix := range []string{indexSuffix, timesSuffix, sealSuffix} {
			if base, ok := parseName(name, suffix); ok && !here[base] {
				gone = append(gone, &segment{base: base, path: segmentPath(l.dir, base)})
			}
		}
		for _, suffix := range unfinished {
			if _, ok := parseName(name, suffix); !ok {
				continue
			}
			if err := ignoreAbsent(l.fsys.Remove(filepath.Join(l.dir, name))); err != nil {
				return known, err
			}
		}
	}
	return known, l.removeSegments(gone)
}

// finishSwap puts a finished compaction in the place of what it was made from. A
// view reads it where it is.
func (o *opening) finishSwap(base, end Offset) error {
	l := o.log
	made := &segment{base: base, path: l.swapPath(base, end), size: -1, digest: newDigest()}
	first := 0
	for first < len(o.segments) && o.segments[first].base < base {
		first++
	}
	last := first
	for last < len(o.segments) && o.segments[last].base < end {
		last++
	}
	run := o.segments[first:last]
	if !o.view {
		if err := o.durable(); err != nil {
			return err
		}
		run = append(slices.Clone(run), &segment{base: base, path: segmentPath(l.dir, base)})
		if err := errors.Join(l.finishSwap(run, made.path, base), l.removeAside(run)); err != nil {
			return err
		}
		made.path = segmentPath(l.dir, base)
	}
	o.segments = slices.Concat(o.segments[:first], []*segment{made}, o.segments[last:])
	return nil
}
