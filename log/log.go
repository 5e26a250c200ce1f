package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/log/internal/fsutil"
)

// A Config says how a log is kept. The zero value is ready for use.
type Config struct {
	// SegmentBytes is the size at which the log begins a new segment file. Batches are never
	// split.
	//
	// Zero means 64 MiB. The limit is 1 GiB.
	SegmentBytes int64

	// IndexInterval is the number of bytes between two entries of the index.
	//
	// Zero means 4 KiB.
	IndexInterval int

	// MaxBatchBytes is the largest size of the records of a batch, as they are stored.
	// [MaxInflatedBytes] limits compressed records after expansion.
	//
	// Zero means 1 MiB. The limit is 1 GiB.
	MaxBatchBytes int

	// Memory keeps the newest batches of all logs that share it, so that readers need no disk.
	// It keeps no write above half of its size. [Log.Append] also keeps no batch above 512 KiB,
	// and [Log.Replicate] no write below 32 KiB.
	//
	// Nil means 1 MiB for this log alone.
	Memory *Memory

	// ZerosAhead limits the zeros after the last batch. A log writes them ahead if it gets many
	// small batches, or is flushed often. Then most appends and flushes need not make the file
	// longer, which takes less time. Close removes them.
	//
	// Zero means 4 MiB. A negative value means none, for a disk on which Sync costs nothing,
	// such as a [MemFS].
	ZerosAhead int64

	// Flushes limits the syncs at one time, among all logs that share it.
	//
	// Nil means no limit. Each log has at most one sync at a time.
	Flushes *FlushLimit

	// Space keeps part of the disk free, among all logs that share it.
	//
	// Nil means that a log writes until the disk is full.
	Space *Space

	// Files limits how many files are open at one time, among all logs that share it.
	//
	// Nil means no limit. Each log keeps up to three files open.
	Files *FileLimit

	// Now returns the time. It says when the record of the flushed end is synced next.
	//
	// Nil means [time.Now].
	Now func() time.Time
}

const maxSegmentBytes = 1 << 30

func (c Config) withDefaults() Config {
	if c.SegmentBytes <= 0 {
		c.SegmentBytes = 64 << 20
	}
	if c.IndexInterval <= 0 {
		c.IndexInterval = 4 << 10
	}
	if c.MaxBatchBytes <= 0 {
		c.MaxBatchBytes = 1 << 20
	}
	if c.Memory == nil {
		c.Memory = NewMemory(memoryBytes)
	}
	switch {
	case c.ZerosAhead == 0:
		c.ZerosAhead = zerosBytes
	case c.ZerosAhead < 0:
		c.ZerosAhead = 0
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.SegmentBytes = min(c.SegmentBytes, maxSegmentBytes)
	c.MaxBatchBytes = min(c.MaxBatchBytes, maxSegmentBytes)
	return c
}

// A Log holds the records of one partition on one disk. See the package comment for the calls
// that may overlap.
type Log struct {
	fsys FS
	dir  string
	cfg  Config
	view bool // see View

	limited *limitedFS  // fsys, if the log shares a limit of files; otherwise nil
	resting atomic.Bool // the file of the active segment is closed

	// start, end and flushed bound what the log holds; flushed is at most end.
	// They are written under mu and read anywhere.
	start, end, flushed     atomic.Int64
	removed, cleaned, first atomic.Int64 // copies of those bounds, for readers

	mu      sync.Mutex // guards state; never held across a call of a File or an FS
	state   state
	changed sync.Cond // state.busy or state.err has changed; uses mu

	// These fields belong to the writer and to the holder of state.busy. The writer uses a
	// field without state.busy only if appends alone touch it.
	active   *segment            // the last one; nil until the first batch
	unnamed  []string            // directories with names that may not be durable yet
	saved    epochs              // what the epoch checkpoint holds
	unsaved  bool                // state.epochs differs from saved
	bare     bool                // nothing lies beside a segment, because there was never one
	unsynced bool                // the directory has names that were not synced
	unsure   bool                // so may be the end of the active segment, as Open found it
	head     [BatchOverhead]byte // room for the header of the batch being appended

	place      flushPlace     // of the flushed end; belongs to the holder of state.busy
	flushing   flushing       // likewise
	checkpoint lastCheckpoint // likewise
	slots      *slots         // nil until the first batch; belongs to the holder of state.busy

	bounds   bounds     // what the file has; belongs to the holder of state.busy
	leftover []*segment // removed from the log, and not yet from the disk; likewise

	producers *producers
	snapshots []Offset // of producers; belongs to the holder of state.busy
	synced    Offset   // the newest of them that is on the disk; -1: none is known to be
}

// A state is what the writer and the readers of a log share.
type state struct {
	segments []*segment // oldest first; the last one is active. None until the first batch
	epochs   epochs
	tail     tail
	hints    hints
	warm     *segment    // the sealed segment that was used last; its file stays open
	habit    flushHabit  // how the log is flushed
	writing  bool        // an append is under way
	cuts     int         // rises when a cut begins: what was read before it may be false
	busy     bool        // a call flushes, cuts or closes; others wait
	next     *flushGroup // waits for its turn to flush; nil: no caller waits
	unsealed bool        // there may be full segments without a seal
	due      []producersDue
	closed   bool
	err      error // final
}

// Start returns the oldest offset in the log.
func (l *Log) Start() Offset { return Offset(l.start.Load()) }

// End returns the offset that the next record will get.
func (l *Log) End() Offset { return Offset(l.end.Load()) }

// Flushed returns the flushed end. All records below it are known to be on the disk.
func (l *Log) Flushed() Offset { return Offset(l.flushed.Load()) }

// LastEpoch returns the newest epoch that the log knows. The epoch may have no batch yet. If
// the log knows none, LastEpoch returns [NoEpoch].
func (l *Log) LastEpoch() Epoch { return l.epochs().last() }

// EpochAt returns the epoch of the batch that holds off. If no batch does, it returns false.
func (l *Log) EpochAt(off Offset) (Epoch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if off < l.Start() || off >= l.End() {
		return NoEpoch, false
	}
	return l.state.epochs.at(off)
}

// EndOf returns where an epoch has ended in this log (KIP-101). e is the newest epoch here that
// is not above the given one. end is the offset at which the next epoch begins, or the end of
// the log. If all epochs here are newer, e is the given epoch, and end is where the oldest
// epoch begins.
//
// If the given epoch is above all epochs here, ok is false. [NoEpoch] counts as an epoch below
// all others. It is the last epoch of a log without epochs.
func (l *Log) EndOf(epoch Epoch) (e Epoch, end Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.epochs.endOf(epoch, l.End())
}

func (l *Log) cuts() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.cuts
}

func (l *Log) epochs() epochs {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.epochs
}

// usable returns why the log takes no more writes; l.mu is held.
func (s *state) usable() error {
	switch {
	case s.closed:
		return ErrClosed
	case s.err != nil:
		return s.err
	}
	return nil
}

// fail makes an error final, if it came out of a sync or left the disk in a
// state not known.
func (l *Log) fail(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.err != nil {
		return l.state.err
	}
	if !errors.Is(err, ErrFailed) {
		err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	l.state.err = err
	l.changed.Broadcast()
	return err
}

// failFinal is fail for errors of a sync; others pass, and may be tried again.
func (l *Log) failFinal(err error) error {
	if fsutil.IsSyncError(err) {
		return l.fail(err)
	}
	return err
}

// acquire waits until no other call flushes, cuts or closes. Then it takes state.busy for the
// caller.
func (l *Log) acquire() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	for l.state.busy {
		l.changed.Wait()
	}
	if err := l.state.usable(); err != nil {
		return err
	}
	l.state.busy = true
	return nil
}

// release gives up state.busy, so that the next call can take it.
func (l *Log) release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.state.busy = false
	l.changed.Broadcast()
}

// Close flushes and closes the log. Running reads continue. Later calls of Close return nil.
func (l *Log) Close() error {
	err := l.acquire()
	if errors.Is(err, ErrClosed) {
		return nil
	}
	failed := err != nil // then nothing more is written, and no right is held
	if errors.Is(err, ErrReadOnly) {
		err = nil
	}
	if !failed && !l.isIdle() {
		err = l.settle()
	}
	l.mu.Lock()
	if l.state.closed {
		l.mu.Unlock()
		return nil
	}
	l.state.closed = true
	trimmed := l.trimming(failed)
	files := l.retire(l.state.segments)
	l.state.tail.clear(true)
	l.state.busy = l.state.busy && failed
	l.changed.Broadcast()
	l.mu.Unlock()
	if trimmed != nil {
		err = errors.Join(err, l.cutZeros(trimmed))
		l.done(trimmed)
	}
	if l.slots != nil {
		files = append(files, l.slots.letGo()...)
	}
	return errors.Join(err, closeAll(files))
}

// trimming returns the active segment, pinned, if it has zeros behind it that are
// to go with the log. While an append is under way they stay: a cut might take a
// half of it, which would look like a loss. l.mu is held.
func (l *Log) trimming(failed bool) *segment {
	a := l.active
	if a == nil || a.ahead <= a.size || failed || l.state.writing {
		return nil
	}
	a.pin()
	return a
}

// cutZeros removes the zeros behind the batches of a pinned segment, durably.
func (l *Log) cutZeros(s *segment) error {
	file, _, err := l.open(s)
	if err != nil {
		return err
	}
	return errors.Join(file.Truncate(s.size), syncFile(file))
}

// isIdle reports whether nothing has been written since Open, which has found a log that was settled.
// state.busy is held.
func (l *Log) isIdle() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.slots != nil && l.slots.isFound(l.End()) && !l.state.unsealed
}

// settle leaves the disk as recovery likes it best: nothing to scan.
func (l *Log) settle() error {
	if err := l.flushOnce(); err != nil || l.slots == nil {
		return err
	}
	if err := l.saveProducers(true); errors.Is(err, ErrFailed) {
		return err
	}
	if err := l.mark(true); err != nil {
		return err
	}
	if err := l.syncSlots(); err != nil {
		return err
	}
	return l.sealFull()
}

// retire marks segments dead, and returns the files that no call reads. The last reader closes
// each of the others. l.mu is held.
func (l *Log) retire(segments []*segment) []File {
	var files []File
	for _, s := range segments {
		s.dead = true
		if s.refs == 0 && s.file != nil {
			files = append(files, s.file)
			s.file = nil
		}
	}
	return files
}

func closeAll(files []File) error {
	var errs []error
	for _, f := range files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}

// saveEpochs writes the epoch checkpoint if it is not up to date, and otherwise
// syncs the directory if that is due. Then a batch may be written.
func (l *Log) saveEpochs() error {
	if l.unsaved {
		e := l.epochs()
		if err := WriteFile(l.fsys, filepath.Join(l.dir, epochsFile), epochsMagic, epochsVersion, e.encode()); err != nil {
			return l.failFinal(err)
		}
		l.saved, l.unsaved, l.unsynced = e, false, false
	}
	return l.syncDir()
}

// syncDir makes the names of new and removed files durable.
func (l *Log) syncDir() error {
	if !l.unsynced {
		return nil
	}
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.fail(err)
	}
	l.unsynced = false
	return nil
}

// syncFound makes durable where the last segment ended when it was opened. A
// process that died within a cut may have left that to the page cache: then what
// was cut would come back, behind what is written now or in front of it.
func (l *Log) syncFound() error {
	if a := l.active; l.unsure && a != nil {
		file, err := l.hold(a)
		if err != nil {
			return err
		}
		defer l.done(a)
		if err := file.Sync(); err != nil {
			return l.fail(err)
		}
	}
	l.unsure = false
	return nil
}

// hold returns the file of the active segment, which stays open until done.
func (l *Log) hold(s *segment) (File, error) {
	l.mu.Lock()
	if err := l.state.usable(); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	s.pin()
	l.mu.Unlock()
	file, _, err := l.open(s)
	if err != nil {
		l.done(s)
	}
	return file, err
}

// setEpochs replaces the cache.
func (l *Log) setEpochs(e epochs) {
	l.mu.Lock()
	l.state.epochs = e
	l.mu.Unlock()
	l.unsaved = !slices.Equal(e, l.saved)
}
