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

// Config configures a log. The zero value is ready to use.
type Config struct {
	// SegmentBytes is the size at which the log rolls to a new segment file. A batch is never split
	// across segments.
	//
	// Zero means 64 MiB. The maximum is 1 GiB.
	SegmentBytes int64

	// IndexInterval is the minimum number of segment bytes between two index entries.
	//
	// Zero means 4 KiB.
	IndexInterval int

	// MaxBatchBytes limits the stored size of a batch, excluding its header. The size after
	// decompression is limited by [MaxInflatedBytes].
	//
	// Zero means 1 MiB. The maximum is 1 GiB.
	MaxBatchBytes int

	// Memory caches the newest batches of all logs that share it, so that readers at the tail need
	// no disk I/O. A write is not cached if it exceeds half of the cache, if it comes from
	// [Log.Append] and exceeds 512 KiB, or if it comes from [Log.Replicate] and is below 32 KiB.
	//
	// Nil means a private cache of 1 MiB.
	Memory *Memory

	// ZerosAhead limits how many zero bytes are preallocated after the last batch. A log
	// preallocates if it receives many small batches or is flushed often, because writes and syncs
	// are faster when they do not extend the file. Close removes the zeros.
	//
	// Zero means 4 MiB. A negative value disables preallocation, which suits a file system whose
	// syncs are free, such as a [MemFS].
	ZerosAhead int64

	// Flushes limits the concurrent flushes of all logs that share it.
	//
	// Nil means no limit. A single log never runs more than one flush at a time.
	Flushes *FlushLimit

	// Space reserves free disk space on behalf of all logs that share it.
	//
	// Nil means that the log writes until the disk is full.
	Space *Space

	// UseReservedDiskSpace lets all appends use part of the reserve of Space, as markers do. It is for
	// a small log that must accept records before other logs can delete theirs.
	UseReservedDiskSpace bool

	// Files limits the open files of all logs that share it.
	//
	// Nil means no limit. Each log then keeps up to three files open between calls.
	Files *FileLimit

	// Now returns the current time. The log uses it to pace checkpoint syncs and preallocation, and
	// to record when each producer was last active.
	//
	// Nil means [time.Now].
	Now func() time.Time
}

const maxSegmentBytes = 1 << 30

// segmentBytes returns the value of SegmentBytes that is in effect.
func (c Config) segmentBytes() int64 {
	if c.SegmentBytes <= 0 {
		return 64 << 20
	}
	return min(c.SegmentBytes, maxSegmentBytes)
}

func (c Config) withDefaults() Config {
	c.SegmentBytes = c.segmentBytes()
	if c.IndexInterval <= 0 {
		c.IndexInterval = 4 << 10
	}
	if c.MaxBatchBytes <= 0 {
		c.MaxBatchBytes = 1 << 20
	}
	if c.Memory == nil {
		c.Memory = NewMemory(defaultCacheBytes)
	}
	switch {
	case c.ZerosAhead == 0:
		c.ZerosAhead = defaultPreallocBytes
	case c.ZerosAhead < 0:
		c.ZerosAhead = 0
	}
	if c.Now == nil {
		c.Now = time.Now
	}
	c.MaxBatchBytes = min(c.MaxBatchBytes, maxSegmentBytes)
	return c
}

// A Log holds the records of one partition on one disk. The package documentation says which
// methods may be called concurrently.
type Log struct {
	fsys     FS
	dir      string
	cfg      Config
	readOnly bool // opened with View

	segmentBytes atomic.Int64 // supersedes cfg.SegmentBytes; see SetSegmentBytes

	fileLimitFS      *fileLimitFS // same as fsys if Config.Files is set, otherwise nil
	activeFileClosed atomic.Bool  // the FileLimit has closed the active segment's file

	// These are the log's start, end and flushed end, with flushedOffset <= endOffset. They
	// are written under mu and may be read without it.
	startOffset, endOffset, flushedOffset                        atomic.Int64
	tombstonesRemovedBelow, compactedBelow, firstUndeletedOffset atomic.Int64 // lock-free copies of fields of bounds

	mu           sync.Mutex // guards state; never held during a call to a File or an FS
	state        sharedLogState
	stateChanged sync.Cond // signaled when state.maintenance or state.permanentErr changes, or a buffer is written; uses mu

	// These fields are owned by the writer and by the holder of the maintenance lock. The writer
	// may use a field without the maintenance lock only if nothing but appends touches it.
	activeSegment       *segment            // nil until the first batch
	unsyncedDirs        []string            // directories whose entry in their parent may not be durable
	savedEpochs         epochCache          // contents of the epoch checkpoint file
	epochsDirty         bool                // state.epochs differs from savedEpochs
	noStaleSidecarFiles bool                // no segment has existed yet, so there are no stale sidecar files
	dirDirty            bool                // dir has entries that have not been synced
	tailMaybeUnsynced   bool                // the active segment's size, as Open found it, may not be durable
	headerBuf           [BatchOverhead]byte // scratch copy of the header of the batch being appended

	// These fields are owned by the holder of the maintenance lock, as are bounds,
	// segmentsPendingRemoval and the snapshot offsets below.
	flushedPos              logPosition         // end of the batches that are synced in the segments
	lastFlushEndedAt        time.Time           // when flushSegments last finished its syncs
	segmentsToFlush         segmentsToFlush     // segments of the flush in progress
	lastInactiveSegmentSync inactiveSegmentSync // used by Checkpoint
	checkpoint              *checkpointFile     // nil until the first batch
	journal                 *journalMember      // nil without a journal

	bounds                 logBounds  // contents of the bounds file
	segmentsPendingRemoval []*segment // removed from the log, but not yet from disk

	compactionHints compactionHints // owned by the caller of Compact

	producers               *producerTable
	producerSnapshotOffsets []Offset // offsets of the producer snapshots on disk
	syncedSnapshotOffset    Offset   // newest snapshot known to be durable, or -1
	loadedEnd               Offset   // end of the batches and fillers that Load has written since Open; owned by the writer
	loadViewProducers       func()   // fills producers on first use in a View; otherwise nil
}

// sharedLogState is the state that the writer and the readers of a log share. Log.mu guards it.
type sharedLogState struct {
	segments            []*segment // oldest first, active last; empty until the first batch
	epochs              epochCache
	tailCache           tailCache
	writeBuffer         writeBuffer
	cursors             readCursors
	lastUsedSegment     *segment          // most recently used full segment, whose file stays open
	preallocHeuristic   preallocHeuristic // drives preallocation
	appendInProgress    bool              // an append is writing to the active segment
	truncationCount     int               // incremented by each truncation, to invalidate concurrent reads
	maintenance         ticketLock        // the maintenance lock; held to flush, truncate, remove or swap segments, or close
	nextFlushWaiters    *flushWaiters     // callers waiting for the next flush, or nil
	hasUnsealedSegments bool              // some full segments may lack a seal
	pendingSnapshots    []pendingProducerSnapshot
	closed              bool
	permanentErr        error // permanent failure, or ErrReadOnly
}

// Start returns the oldest offset in the log.
func (l *Log) Start() Offset { return Offset(l.startOffset.Load()) }

// End returns the offset that the next record will get.
func (l *Log) End() Offset { return Offset(l.endOffset.Load()) }

// Flushed returns the flushed end: all records below it are known to be durable.
func (l *Log) Flushed() Offset { return Offset(l.flushedOffset.Load()) }

// LastEpoch returns the newest leader epoch, which may have no batches yet, or [NoEpoch] if the log
// has no epochs.
func (l *Log) LastEpoch() Epoch { return l.epochs().lastEpoch() }

// EpochAt returns the leader epoch of the batch that contains off, or false if off is not in the
// log.
func (l *Log) EpochAt(off Offset) (Epoch, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if off < l.Start() || off >= l.End() {
		return NoEpoch, false
	}
	return l.state.epochs.epochAt(off)
}

// EndOf returns the end offset of a leader epoch (KIP-101). e is the log's newest epoch that is not
// greater than the given one, and end is the offset at which the next epoch begins, or the end of
// the log. If all of the log's epochs are newer, e is the given epoch and end is the start of the
// oldest one.
//
// ok is false if the given epoch is greater than all of the log's epochs. [NoEpoch] sorts below all
// other epochs, and is the last epoch of a log that has none.
func (l *Log) EndOf(epoch Epoch) (e Epoch, end Offset, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.epochs.endOffsetForEpoch(epoch, l.End())
}

func (l *Log) truncationCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.truncationCount
}

func (l *Log) epochs() epochCache {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.epochs
}

// checkWritable returns an error if the log is closed, failed or read-only. l.mu must be held.
func (s *sharedLogState) checkWritable() error {
	switch {
	case s.closed:
		return ErrClosed
	case s.permanentErr != nil:
		return s.permanentErr
	}
	return nil
}

// failPermanently puts the log into the permanently failed state and returns the first error that
// did so, which matches ErrFailed. It is for failed syncs and for errors that leave the disk in an
// unknown state.
func (l *Log) failPermanently(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.permanentErr != nil {
		return l.state.permanentErr
	}
	if !errors.Is(err, ErrFailed) {
		err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	l.state.permanentErr = err
	l.stateChanged.Broadcast()
	return err
}

// failOnSyncError calls failPermanently if err comes from a sync. It returns other errors
// unchanged, because the operation may be retried.
func (l *Log) failOnSyncError(err error) error {
	if fsutil.IsSyncError(err) {
		return l.failPermanently(err)
	}
	return err
}

// Close flushes and closes the log. Reads in progress complete normally. Further calls to Close
// return nil.
func (l *Log) Close() error {
	err := l.acquireMaintenanceLock()
	if errors.Is(err, ErrClosed) {
		return nil
	}
	failed := err != nil // if so, write nothing more; the maintenance lock is not held
	if errors.Is(err, ErrReadOnly) {
		err = nil
	}
	if !failed && !l.unchangedSinceOpen() {
		err = l.flushAndCheckpoint()
	}
	l.mu.Lock()
	if !failed {
		l.journal.noteClose()
		l.releaseMaintenanceLockLocked() // the next holder finds the log closed
	}
	if l.state.closed {
		l.mu.Unlock()
		return nil
	}
	l.state.closed = true
	l.releaseWriteBuffer() // the journal has any of its batches that were flushed
	trimmed := l.pinActiveIfPreallocated(failed)
	files := l.retireSegments(l.state.segments)
	l.state.tailCache.clear(true)
	l.mu.Unlock()
	l.producers.releaseBudget()
	if l.journal != nil {
		l.journal.Unregister(l)
	}
	if trimmed != nil {
		err = errors.Join(err, l.trimPreallocatedOnClose(trimmed))
		l.unpin(trimmed)
	}
	if l.checkpoint != nil {
		files = append(files, l.checkpoint.detachFile()...)
	}
	return errors.Join(err, closeAll(files))
}

// pinActiveIfPreallocated pins and returns the active segment if Close should trim its preallocated
// zeros, and otherwise returns nil. The zeros stay if an append is in progress, because the trim
// could tear that write, which recovery would report as data loss. l.mu must be held.
func (l *Log) pinActiveIfPreallocated(failed bool) *segment {
	a := l.activeSegment
	if a == nil || a.preallocEnd <= a.size || failed || l.state.appendInProgress {
		return nil
	}
	a.pin()
	return a
}

// trimPreallocatedOnClose durably removes the preallocated zeros of a pinned segment.
func (l *Log) trimPreallocatedOnClose(s *segment) error {
	file, _, err := l.openPinnedSegment(s)
	if err != nil {
		return err
	}
	return errors.Join(file.Truncate(s.size), syncFile(file))
}

// unchangedSinceOpen reports whether Open found the log fully checkpointed and nothing has been
// written since. The maintenance lock must be held.
func (l *Log) unchangedSinceOpen() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.checkpoint != nil && l.checkpoint.isUnchangedAndEndsAt(l.End()) && !l.state.hasUnsealedSegments
}

// flushAndCheckpoint flushes the log, durably moves the recovery point to its end and seals full
// segments, so that recovery has nothing to scan or replay. The maintenance lock must be held.
func (l *Log) flushAndCheckpoint() error {
	if err := l.flushAll(); err != nil || l.checkpoint == nil {
		return err
	}
	if err := l.saveProducerSnapshots(true); errors.Is(err, ErrFailed) {
		return err
	}
	if err := l.leaveJournalWith(func() error { return l.writeCheckpoint(true) }); err != nil {
		return err
	}
	if err := l.syncCheckpoint(); err != nil {
		return err
	}
	return l.sealFullSegments()
}

// flushBeforeCleanup is flushAndCheckpoint for a caller that is about to free disk space, and so may
// use more of the reserve.
func (l *Log) flushBeforeCleanup() error {
	if err := l.drainWriteBuffer(cleanupWriteShare); err != nil {
		return err
	}
	return l.flushAndCheckpoint()
}

// retireSegments marks segments as retired and returns those of their files that are not in use,
// for the caller to close. The other files are closed by their last user. l.mu must be held.
func (l *Log) retireSegments(segments []*segment) []File {
	var files []File
	for _, s := range segments {
		s.retired = true
		if s.pinCount == 0 && s.file != nil {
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

// saveEpochs writes the epoch checkpoint if it is out of date, and makes sure that the directory is
// synced. Both must happen before a batch is written.
func (l *Log) saveEpochs() error {
	if l.epochsDirty {
		e := l.epochs()
		if err := WriteFile(l.fsys, filepath.Join(l.dir, epochCheckpointFileName), epochCheckpointMagic, epochCheckpointVersion, e.encode()); err != nil {
			return l.failOnSyncError(err)
		}
		l.savedEpochs, l.epochsDirty, l.dirDirty = e, false, false
	}
	return l.syncDir()
}

// syncDir syncs the log's directory if files have been created or removed since the last sync.
func (l *Log) syncDir() error {
	if !l.dirDirty {
		return nil
	}
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.failPermanently(err)
	}
	l.dirDirty = false
	return nil
}

// syncRecoveredTail makes the active segment's size durable before the first write after Open. A
// process that crashed during a truncation may have left it only in the page cache. After a power
// failure the truncated batches could then reappear before or after the new ones.
func (l *Log) syncRecoveredTail() error {
	if a := l.activeSegment; l.tailMaybeUnsynced && a != nil {
		file, err := l.pinSegmentForWrite(a)
		if err != nil {
			return err
		}
		defer l.unpin(a)
		if err := file.Sync(); err != nil {
			return l.failPermanently(err)
		}
	}
	l.tailMaybeUnsynced = false
	return nil
}

// pinSegmentForWrite pins the active segment and returns its file, or fails if the log is not
// writable. On success the caller must call unpin.
func (l *Log) pinSegmentForWrite(s *segment) (File, error) {
	l.mu.Lock()
	if err := l.state.checkWritable(); err != nil {
		l.mu.Unlock()
		return nil, err
	}
	s.pin()
	l.mu.Unlock()
	file, _, err := l.openPinnedSegment(s)
	if err != nil {
		l.unpin(s)
	}
	return file, err
}

// setEpochs replaces the epoch cache, and records whether it differs from the epoch checkpoint.
func (l *Log) setEpochs(e epochCache) {
	l.mu.Lock()
	l.state.epochs = e
	l.mu.Unlock()
	l.epochsDirty = !slices.Equal(e, l.savedEpochs)
}
