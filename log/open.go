package log

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/samsalog/samsa/internal/base/workdir"
	"github.com/samsalog/samsa/log/internal/fsutil"
	"github.com/samsalog/samsa/log/journal"
)

// Recovery reports what [Open] found.
type Recovery struct {
	// Lost is true if Open had to discard non-zero bytes, and stays true in later calls to Open
	// until [Log.Reported] is called. The bytes were at or above the checkpointed flushed end. The
	// checkpoint may lag by a second, or more on a slow disk, so they may include synced records.
	// It is also true if the last write to the journal of the log's broker was torn.
	Lost bool
	// CutAt is the offset at which Open truncated the log, or -1 if it did not.
	CutAt Offset
	// Scanned is the number of bytes of batches that Open has read and checked.
	Scanned int64
}

// Open opens the log in dir, creating the directory if necessary. The files of a new log are
// created with its first batch. On [OS], a relative dir refers to the working directory at the time
// of the call.
//
// Open validates the batches above the recovery point. An invalid batch at or above the flushed end
// is a torn write, and Open truncates the log there. For an invalid batch below the flushed end,
// Open returns a [*CorruptError] and truncates nothing; see [Repair]. If a file has a newer format
// version, the error matches [ErrNewer].
//
// If the log belongs to a broker that has crashed, Open first restores the batches that were durable
// only in the broker's journal, which is in the parent of dir. Without that journal the log is corrupt.
//
// If a sync fails, the error matches [ErrFailed]. Retry only in a new process, because this one
// could mistake lost data for durable data.
//
// Open does not lock the directory. If others may use it, call [LockDir] first, and unlock it after
// [Log.Close].
func Open(fsys FS, dir string, cfg Config) (*Log, Recovery, error) {
	dir = resolveDir(fsys, dir)
	journals := journal.Unwrap(fsys)
	fsys = journals.FS
	l := newLog(fsys, dir, cfg)
	if journals.Journal != nil {
		l.journal = newJournalMember(l, journals.Journal)
	}
	names, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		l.unsyncedDirs, err = makeParentDirs(fsys, dir)
		if err == nil {
			err = fsys.MkdirAll(dir)
		}
	}
	if err != nil {
		return nil, Recovery{}, l.failOnSyncError(err)
	}
	l.unsyncedDirs = append(l.unsyncedDirs, dir) // the process that created dir may not have synced its parent
	return l.recover(&logOpener{log: l, journals: journals, recovery: Recovery{CutAt: -1}}, names)
}

// View opens the log in dir read-only. It writes and locks nothing, so another process may append
// to the log at the same time. The result is a snapshot that ends at the last complete batch; call
// View again to see newer ones. Methods that would write return [ErrReadOnly].
//
// View includes the batches in the journal of the log's broker. If that is missing or damaged,
// Recovery.Lost is true.
//
// The state of transactions is read on first use. If that fails, they all count as undecided, and
// [Log.Stable] returns the start of the log.
//
// If the other process truncates, compacts or removes segments, View or a later Read may fail with
// a [*CorruptError] or [fs.ErrNotExist]. In that case, call View again.
func View(fsys FS, dir string, cfg Config) (*Log, Recovery, error) {
	dir = resolveDir(fsys, dir)
	fsys, replay, err := previewJournal(fsys, dir)
	if err != nil {
		return nil, Recovery{}, err
	}
	l := newLog(fsys, dir, cfg)
	l.readOnly, l.state.permanentErr = true, ErrReadOnly
	// Read the checkpoint before listing the directory, so that it refers only to listed segments.
	// If this fails, logOpener.recoverLog tries again and reports the error.
	l.checkpoint, _ = openCheckpoint(fsys, dir, l.cfg.Now())
	names, err := fsys.ReadDir(dir)
	if err != nil {
		(&logOpener{log: l}).closeFiles()
		return nil, Recovery{}, err
	}
	return l.recover(&logOpener{log: l, readOnly: true, recovery: Recovery{CutAt: -1, Lost: replay.torn || replay.damage != nil}}, names)
}

// resolveDir makes dir independent of the working directory if fsys is [OS]. Any other FS defines
// the meaning of its names itself.
func resolveDir(fsys FS, dir string) string {
	if journal.Unwrap(fsys).FS == OS() {
		return workdir.Resolve(dir)
	}
	return dir
}

func newLog(fsys FS, dir string, cfg Config) *Log {
	l := &Log{fsys: fsys, dir: dir, cfg: cfg.withDefaults()}
	l.SetSegmentBytes(cfg.SegmentBytes)
	if cfg.Files != nil {
		l.fileLimitFS = &fileLimitFS{FS: fsys, limit: cfg.Files}
		l.fsys = l.fileLimitFS
	}
	l.stateChanged.L = &l.mu
	l.state.tailCache.memory = l.cfg.Memory
	l.producers, l.syncedSnapshotOffset = newProducerTable(), -1
	return l
}

func (l *Log) recover(o *logOpener, names []string) (*Log, Recovery, error) {
	l.noStaleSidecarFiles = !slices.ContainsFunc(names, func(name string) bool { return '0' <= name[0] && name[0] <= '9' })
	err := o.recoverLog(names)
	if err == nil && !o.readOnly {
		err = l.leaveEarlierJournal()
	}
	if err == nil && !o.readOnly && l.CompactedBelow() > l.End() { // earlier releases counted unflushed records as compacted
		err = l.lowerLogBoundsTo(l.End())
	}
	if err != nil {
		if errors.Is(err, ErrCorrupt) && l.checkpoint != nil && !o.readOnly {
			// The corruption was diagnosed against a checkpoint that a killed process may have left
			// unsynced. If a power failure lost it, the next Open would see a torn tail and
			// truncate.
			if serr := l.checkpoint.sync(l.cfg.Now()); serr != nil {
				err = serr
			}
		}
		o.closeFiles()
		return nil, Recovery{}, l.failOnSyncError(err)
	}
	if l.fileLimitFS != nil {
		l.fileLimitFS.enableEviction(l.closeIdleFiles)
	}
	if l.journal != nil {
		l.journal.Register(l)
	}
	l.producers.useBudget(l.cfg.Memory.producerBudget)
	return l, o.recovery, nil
}

// The file "lost" records that recovery has discarded non-zero bytes. It is a small file without a
// payload. It is written before the truncation, and stays until [Log.Reported] is called.
const (
	dataLossMarkerFileName = "lost"
	dataLossMarkerMagic    = 0x534C5354 // "SLST"
	dataLossMarkerVersion  = 1
)

// Reported clears the data loss marker. Call it once the other replicas know about the loss in
// [Recovery], so that Recovery.Lost reports only new losses from then on. It returns [ErrReadOnly]
// for a log opened with [View]. It is safe for concurrent use.
func (l *Log) Reported() error {
	if l.readOnly {
		return ErrReadOnly
	}
	err := l.fsys.Remove(filepath.Join(l.dir, dataLossMarkerFileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return SyncDir(l.fsys, l.dir)
}

// A logOpener recovers one log. It has exclusive access to the log, so it needs no locks.
type logOpener struct {
	log      *Log
	readOnly bool // set for View and Verify
	recovery Recovery
	journals journal.FS
	replay   journalReplay
	segments []*segment
	epochs   epochCache
	// epochsErr is non-nil if the epoch checkpoint is missing or corrupt.
	epochsErr          error
	firstUnsyncedBatch *recoveryScanPosition // first batch at or above the flushed end, or nil
	hasData            bool                  // some segment contains non-zero bytes
	truncatedLog       bool                  // recovery has truncated the log
	staleRecoveryPoint bool                  // the checkpoint's recovery point does not match its segment
	sawProducerID      bool                  // a batch after the recovery point has a producer ID
}

// closeFiles closes all files after a failed recovery.
func (o *logOpener) closeFiles() {
	for _, s := range o.segments {
		if s.file != nil {
			_ = s.file.Close()
		}
	}
	if w := o.log.checkpoint; w != nil {
		_ = closeAll(w.detachFile())
	}
}

func (o *logOpener) recoverLog(names []string) error {
	l := o.log
	var err error
	if l.bounds, err = readLogBounds(l.fsys, l.dir); err != nil {
		return err
	}
	l.publishLogBounds()
	if l.bounds != (logBounds{nextDeleteHorizon: noDeleteHorizon}) && !o.readOnly {
		if err := o.syncDir(); err != nil {
			return err
		}
	}
	initialized, err := o.loadDirectory(names)
	if err != nil {
		return err
	}
	if l.bounds.resetPending {
		if err := o.resumeReset(); err != nil {
			return err
		}
		if o.readOnly {
			return nil // Log.Close closes the flush checkpoint
		}
		initialized = true
	}
	if len(o.segments) == 0 && !initialized {
		return nil
	}
	if err := o.readEpochs(); err != nil {
		return err
	}
	if l.checkpoint == nil {
		l.checkpoint, err = openCheckpoint(l.fsys, l.dir, l.cfg.Now())
	}
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, errNoValidCheckpointSlot) {
		return o.openNeverWrittenLog("no valid slot")
	}
	if err != nil {
		return err
	}
	if err := o.replayJournal(); err != nil {
		return err
	}
	if len(o.segments) == 0 {
		if l.checkpoint.lastSlot.sequence > 1 {
			return &CorruptError{File: checkpointFileName, Offset: l.checkpoint.lastSlot.flushedEnd, Reason: "the segments are missing"}
		}
		return o.openNeverWrittenLog("no segment")
	}
	return o.scanFromRecoveryPoint()
}

// resumeReset completes a [Log.Reset] that a crash interrupted.
func (o *logOpener) resumeReset() error {
	l := o.log
	old := o.segments
	o.segments = nil
	if o.readOnly {
		l.startOffset.Store(int64(l.bounds.startOffset))
		l.endOffset.Store(int64(l.bounds.startOffset))
		l.flushedOffset.Store(int64(l.bounds.startOffset))
		return nil
	}
	w, err := openCheckpoint(l.fsys, l.dir, l.cfg.Now())
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, errNoValidCheckpointSlot) {
		return err
	}
	if l.checkpoint = w; w != nil { // otherwise finishReset creates the file
		w.membership = journal.Membership{} // Repair resets a member whose segments are missing
	}
	err = l.finishReset(old)
	if err != nil && l.activeSegment != nil {
		err = errors.Join(err, l.activeSegment.close())
	}
	if err != nil {
		return err
	}
	o.segments, l.state.segments = l.state.segments, nil
	return o.segments[0].close()
}

// syncDir syncs the directory, which a crashed process may have left unsynced. Otherwise a power
// failure could revert its entries after they have been reported to the caller, or after files have
// been removed on their account.
func (o *logOpener) syncDir() error {
	return SyncDir(o.log.fsys, o.log.dir)
}

// readEpochs reads the epoch checkpoint. If it is missing or corrupt, the error is saved in
// o.epochsErr, because it matters only if the log has batches.
func (o *logOpener) readEpochs() error {
	b, err := ReadFile(o.log.fsys, filepath.Join(o.log.dir, epochCheckpointFileName), epochCheckpointMagic, epochCheckpointVersion)
	if err == nil {
		o.epochs, err = decodeEpochs(b)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		o.epochsErr = &CorruptError{File: epochCheckpointFileName, Offset: -1, Reason: "missing"}
		return nil
	case errors.Is(err, ErrCorrupt):
		o.epochsErr = err
		return nil
	}
	return err
}

// openNeverWrittenLog handles a log that crashed while its files were being created, before the
// first batch. If a segment does contain data, it returns a CorruptError with the given reason.
func (o *logOpener) openNeverWrittenLog(reason string) error {
	l := o.log
	for _, s := range o.segments {
		empty, err := o.isSegmentEmpty(s)
		if err != nil {
			return err
		}
		if !empty {
			return &CorruptError{File: checkpointFileName, Offset: -1, Reason: reason}
		}
	}
	if l.checkpoint != nil {
		if err := closeAll(l.checkpoint.detachFile()); err != nil {
			return err
		}
		l.checkpoint = nil
	}
	obsolete := o.segments
	o.segments, l.epochsDirty = nil, true
	if o.readOnly {
		return nil
	}
	return l.removeSegments(obsolete)
}

func (o *logOpener) isSegmentEmpty(s *segment) (bool, error) {
	f, err := o.log.fsys.Open(s.path)
	if err != nil {
		return false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	sc := segmentScanner{file: f, size: size, readSize: scanBufferSize}
	return sc.onlyZerosFrom(0)
}

// makeParentDirs durably creates the missing ancestors of dir. If the parent already exists,
// makeParentDirs returns it instead, so that the caller can make its entry durable later.
func makeParentDirs(fsys FS, dir string) (unsynced []string, err error) {
	parent := filepath.Dir(dir)
	missing, _, err := fsutil.MissingDirs(fsys, parent)
	if err != nil {
		return nil, err
	}
	if len(missing) == 0 {
		return []string{parent}, nil
	}
	return nil, MakeDir(fsys, parent)
}

// syncExistingDirEntry syncs the parent of dir, in case an earlier process created dir and crashed
// before doing so. It ignores the error if the parent can never be synced (no permission, or no
// file system support). [MakeDir] fails under such a parent, so something other than Samsa must
// have created dir.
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

// temporarySuffixes identifies the files that an interrupted operation can leave behind.
var temporarySuffixes = []string{cleanedSuffix, deletedSuffix, segmentSealSuffix + tempSuffix, snapshotSuffix + tempSuffix}

// loadDirectory finds the segments and snapshots among the directory's entries, and cleans up after
// a crash: it completes a committed compaction, and removes temporary files, orphaned sidecar files
// and segments below the start. initialized reports whether either checkpoint file exists.
func (o *logOpener) loadDirectory(names []string) (initialized bool, err error) {
	l := o.log
	sealed := map[Offset]bool{}
	swaps := map[Offset]Offset{} // base offset to end offset of each .swap file
	for _, name := range names {
		if base, ok := parseSegmentFileName(name); ok {
			o.segments = append(o.segments, &segment{baseOffset: base, path: segmentPath(l.dir, base), size: -1, digest: newSegmentDigest()})
		}
		if base, ok := parseOffsetFileName(name, segmentSealSuffix); ok {
			sealed[base] = true
		}
		if at, ok := parseOffsetFileName(name, snapshotSuffix); ok {
			l.producerSnapshotOffsets = append(l.producerSnapshotOffsets, at)
		}
		if base, end, ok := parseSwapFileName(name); ok {
			swaps[base] = end
		}
		initialized = initialized || name == checkpointFileName || name == epochCheckpointFileName
		o.recovery.Lost = o.recovery.Lost || name == dataLossMarkerFileName
	}
	for base, end := range swaps { // there is at most one
		if err := o.resumeSegmentSwap(base, end); err != nil {
			return initialized, err
		}
		sealed[base] = false
	}
	n := 0
	for n+1 < len(o.segments) && o.segments[n+1].baseOffset <= l.bounds.startOffset {
		n++
	}
	obsolete := o.segments[:n:n]
	o.segments = o.segments[n:]
	present := map[Offset]bool{}
	for _, s := range o.segments {
		s.sealed = sealed[s.baseOffset]
		present[s.baseOffset] = true
	}
	if o.readOnly {
		return initialized, nil
	}
	if l.queueRemoval(obsolete) {
		for _, s := range obsolete {
			present[s.baseOffset] = true // its sidecar files are queued too
		}
		obsolete = nil
	}
	for _, name := range names {
		for _, suffix := range []string{offsetIndexSuffix, timeIndexSuffix, segmentSealSuffix} {
			if base, ok := parseOffsetFileName(name, suffix); ok && !present[base] {
				obsolete = append(obsolete, &segment{baseOffset: base, path: segmentPath(l.dir, base)})
			}
		}
		for _, suffix := range temporarySuffixes {
			if _, ok := parseOffsetFileName(name, suffix); !ok {
				continue
			}
			if err := ignoreNotExist(l.fsys.Remove(filepath.Join(l.dir, name))); err != nil {
				return initialized, err
			}
		}
	}
	return initialized, l.removeSegments(obsolete)
}

// resumeSegmentSwap replaces the original segments of a committed compaction with its .swap file.
// In read-only mode the file is used under its current name.
func (o *logOpener) resumeSegmentSwap(base, end Offset) error {
	l := o.log
	output := &segment{baseOffset: base, path: l.swapFilePath(base, end), size: -1, digest: newSegmentDigest()}
	first := 0
	for first < len(o.segments) && o.segments[first].baseOffset < base {
		first++
	}
	last := first
	for last < len(o.segments) && o.segments[last].baseOffset < end {
		last++
	}
	group := o.segments[first:last]
	if !o.readOnly {
		if err := o.syncDir(); err != nil {
			return err
		}
		group = append(slices.Clone(group), &segment{baseOffset: base, path: segmentPath(l.dir, base)})
		if err := errors.Join(l.finishSegmentSwap(group, output.path, base), l.removeReplacedSegments(group)); err != nil {
			return err
		}
		output.path = segmentPath(l.dir, base)
	}
	o.segments = slices.Concat(o.segments[:first], []*segment{output}, o.segments[last:])
	return nil
}
