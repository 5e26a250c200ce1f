package log

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa/log/journal"
)

// Flush checkpoint format, versions 1 and 2
//
// The file "flushed" records how much of the log is known to be durable, so that recovery can
// distinguish a torn tail from corruption. It has two slots, at bytes 0 and 512 so that they are in
// different sectors, and is padded with zeros to 1,024 bytes. All integers are big-endian.
//
//	byte   0       4     6     8              16
//	       +-------+-----+-----+---------------+
//	       | magic | ver |flags| sequence      |
//	       +-------+-----+-----+---------------+
//	byte  16              24              32      36      40
//	      +---------------+---------------+-------+-------+
//	      | end           | from          | at    | heads |
//	      +---------------+---------------+-------+-------+
//	byte  40              48      52      56      60      64
//	      +---------------+-------+-------+-------+-------+
//	      | maxTime       | maxAt |entries| times | crc   |
//	      +---------------+-------+-------+-------+-------+
//
//	magic     uint32  0x53464C53, "SFLS"
//	ver       uint16  1 or 2; a reader rejects a newer version if the CRC is valid. The CRC
//	                  never moves, so a corrupt version field is not mistaken for a newer version
//	flags     uint16  bit 0: there may be producer state below the recovery point (see
//	                  producer_snapshot.go); all other bits must be 0
//	sequence  uint64  starts at 1 and increases with each write; even in slot 0, odd in slot 1
//	end       int64   flushed end: every batch below it was synced before this write
//	from      int64   recovery point: the offset at which recovery starts to scan; at most
//	                  end, and within 4 MiB of it
//	at        uint32  byte position of from in its segment; if a new segment begins at from,
//	                  this may be the end of the previous segment
//	heads, maxTime, maxAt  as in a seal, for that segment's batches below the recovery point
//	entries   uint32  CRC-32C of that segment's .index entries below the recovery point
//	times     uint32  CRC-32C of that segment's .timeindex entries below the recovery point
//	crc       uint32  CRC-32C of bytes 0 to 59
//
// A slot has version 2 only while batches above end may be durable in the broker's journal alone.
// It then continues with:
//
//	journal   uint64  the journal's ID
//	member    uint64  the log's number in it; not 0
//	crc       uint32  CRC-32C of bytes 0 to 79
//
// A change of these fields is written to both slots before anything relies on it.
//
// A reader uses the valid slot with the higher sequence, since the other one may be torn. If no
// slot is valid and a segment contains data, the log is corrupt, because the file is written and
// synced before the first segment. The log is also corrupt if it ends below end.
//
// If the other slot is neither valid nor all zeros, the valid slot may be the older of two synced
// ones, and compaction may since have rewritten the segment that contains its recovery point. In
// that case at is trusted only if the batches below it are unchanged.
//
// After each flush, the writer overwrites the slot that was not synced last, so one slot always
// survives a torn write. While flushes continue, the file is synced about once a second, or less
// often if a sync takes longer than 250 ms. The recorded end may lag behind the real flushed end,
// but is never ahead of it: before a truncation below end, the lower value is written and synced.
//
// Changing any of this requires a new version and a new golden file in testdata.
const (
	checkpointFileName    = "flushed"
	checkpointSlotMagic   = 0x53464C53
	checkpointSlotVersion = 1
	checkpointSlotSize    = 64
	memberSlotVersion     = 2
	memberSlotSize        = 84
	checkpointSlotCRCPos  = 60  // the checksum covers the bytes before it
	checkpointSlotStride  = 512 // distance between the slots: one sector
	minCheckpointInterval = time.Second
	slowSyncBackoffFactor = 4 // after a slow sync, wait this many times its duration
)

// A checkpointSlot is the decoded contents of one slot of the flush checkpoint.
type checkpointSlot struct {
	sequence                  uint64
	flushedEnd, recoveryPoint Offset
	recoveryFilePos           uint32
	hasProducerState          bool           // there may be producer state below the recovery point
	digest                    segmentDigest  // segment digest up to the recovery point
	indexChecksums            indexChecksums // index checksums up to the recovery point; the counts are unused
	membership                journal.Membership
}

func appendCheckpointSlot(b []byte, s checkpointSlot) []byte {
	n := len(b)
	b = binary.BigEndian.AppendUint32(b, checkpointSlotMagic)
	version := uint16(checkpointSlotVersion)
	if s.isMember() {
		version = memberSlotVersion
	}
	b = binary.BigEndian.AppendUint16(b, version)
	b = binary.BigEndian.AppendUint16(b, s.flags())
	b = binary.BigEndian.AppendUint64(b, s.sequence)
	b = binary.BigEndian.AppendUint64(b, uint64(s.flushedEnd))
	b = binary.BigEndian.AppendUint64(b, uint64(s.recoveryPoint))
	b = binary.BigEndian.AppendUint32(b, s.recoveryFilePos)
	b = binary.BigEndian.AppendUint32(b, s.digest.batchHeadersCRC)
	b = binary.BigEndian.AppendUint64(b, uint64(s.digest.maxTimestamp))
	b = binary.BigEndian.AppendUint32(b, uint32(s.digest.maxTimestampOffset))
	b = binary.BigEndian.AppendUint32(b, s.indexChecksums.offsetIndexCRC)
	b = binary.BigEndian.AppendUint32(b, s.indexChecksums.timeIndexCRC)
	if s.isMember() {
		b = binary.BigEndian.AppendUint32(b, checksum(b[n:]))
		b = binary.BigEndian.AppendUint64(b, s.membership.Journal)
		b = binary.BigEndian.AppendUint64(b, s.membership.Number)
	}
	return binary.BigEndian.AppendUint32(b, checksum(b[n:]))
}

func (s checkpointSlot) isMember() bool { return s.membership.Number != 0 }

const checkpointFlagProducerState = 1

func (s checkpointSlot) flags() uint16 {
	if s.hasProducerState {
		return checkpointFlagProducerState
	}
	return 0
}

// errNoValidCheckpointSlot means that a slot is torn, corrupt or has never been written.
var errNoValidCheckpointSlot = errors.New("log: no valid slot")

func parseCheckpointSlot(b []byte) (checkpointSlot, error) {
	if len(b) < checkpointSlotSize || binary.BigEndian.Uint32(b) != checkpointSlotMagic {
		return checkpointSlot{}, errNoValidCheckpointSlot
	}
	if binary.BigEndian.Uint32(b[checkpointSlotCRCPos:]) != checksum(b[:checkpointSlotCRCPos]) {
		return checkpointSlot{}, errNoValidCheckpointSlot
	}
	version := binary.BigEndian.Uint16(b[4:])
	if version > memberSlotVersion {
		return checkpointSlot{}, fmt.Errorf("%s: %w", checkpointFileName, ErrNewer)
	}
	s := checkpointSlot{
		sequence:        binary.BigEndian.Uint64(b[8:]),
		flushedEnd:      Offset(binary.BigEndian.Uint64(b[16:])),
		recoveryPoint:   Offset(binary.BigEndian.Uint64(b[24:])),
		recoveryFilePos: binary.BigEndian.Uint32(b[32:]),
		digest:          segmentDigest{binary.BigEndian.Uint32(b[36:]), int64(binary.BigEndian.Uint64(b[40:])), int32(binary.BigEndian.Uint32(b[48:]))},
		indexChecksums:  indexChecksums{offsetIndexCRC: binary.BigEndian.Uint32(b[52:]), timeIndexCRC: binary.BigEndian.Uint32(b[56:])},
	}
	if version == memberSlotVersion {
		if len(b) < memberSlotSize || binary.BigEndian.Uint32(b[memberSlotSize-4:]) != checksum(b[:memberSlotSize-4]) {
			return checkpointSlot{}, errNoValidCheckpointSlot
		}
		s.membership = journal.Membership{Journal: binary.BigEndian.Uint64(b[64:]), Number: binary.BigEndian.Uint64(b[72:])}
	}
	flags := binary.BigEndian.Uint16(b[6:])
	s.hasProducerState = flags&checkpointFlagProducerState != 0
	if flags != s.flags() || s.sequence == 0 || s.recoveryPoint < 0 || s.flushedEnd < s.recoveryPoint {
		return checkpointSlot{}, errNoValidCheckpointSlot
	}
	return s, nil
}

// parseNewestCheckpointSlot returns the newest valid slot of a flush checkpoint.
func parseNewestCheckpointSlot(b []byte) (checkpointSlot, error) {
	best := checkpointSlot{}
	for i := range 2 {
		at := i * checkpointSlotStride
		s, err := parseCheckpointSlot(b[min(at, len(b)):])
		switch {
		case errors.Is(err, ErrNewer):
			return checkpointSlot{}, err
		case err == nil && s.sequence%2 == uint64(i) && s.sequence > best.sequence:
			best = s
		}
	}
	if best.sequence == 0 {
		return checkpointSlot{}, errNoValidCheckpointSlot
	}
	return best, nil
}

// hasCorruptCheckpointSlot reports whether either slot has been written but is torn or corrupt.
func hasCorruptCheckpointSlot(b []byte) bool {
	for i := range 2 {
		s := b[min(i*checkpointSlotStride, len(b)):min(i*checkpointSlotStride+checkpointSlotSize, len(b))]
		written := slices.ContainsFunc(s, func(c byte) bool { return c != 0 })
		if _, err := parseCheckpointSlot(b[min(i*checkpointSlotStride, len(b)):]); err != nil && written {
			return true
		}
	}
	return false
}

// emptyLogCheckpoint returns the slot of an empty log that starts at the given offset.
func emptyLogCheckpoint(at Offset) checkpointSlot {
	return checkpointSlot{flushedEnd: at, recoveryPoint: at, digest: newSegmentDigest()}
}

// A checkpointFile reads and writes the flush checkpoint. It is not safe for concurrent use.
type checkpointFile struct {
	fsys FS
	path string
	file File // nil while closed; see detachFile
	// needsRewrite is set if lastSlot must be written again before a sync can be trusted to cover
	// it.
	needsRewrite bool
	// lastSlot is the most recently written slot, which may not be durable yet.
	lastSlot checkpointSlot
	// syncedSequence is the sequence of the last synced slot, and syncedAt the time of that sync.
	syncedSequence uint64
	syncedAt       time.Time
	syncInterval   time.Duration // wait until the next sync, if above minCheckpointInterval
	// maybeUnsynced is set from opening the file until its first sync. The slot that was read may
	// exist only in the page cache, if the previous process crashed.
	maybeUnsynced        bool
	mayPredateCompaction bool                 // the other slot was corrupt, so lastSlot may be the older one
	buf                  [memberSlotSize]byte // encoding buffer
	// membership goes into every slot that is written. storedMembership is what each slot has now.
	membership       journal.Membership
	storedMembership [2]journal.Membership
}

// checkpointBuffers pools the buffers in which createCheckpoint builds a new two-slot file. It only
// ever fills in the second slot, so the rest of a buffer stays zero and needs no clearing before
// reuse.
var checkpointBuffers = sync.Pool{New: func() any { return new([2 * checkpointSlotStride]byte) }}

// createCheckpoint creates and syncs the file with s as its first slot. It does not sync the
// directory.
func createCheckpoint(fsys FS, dir string, s checkpointSlot, now time.Time) (*checkpointFile, error) {
	path := filepath.Join(dir, checkpointFileName)
	f, err := fsys.Create(path)
	if err != nil {
		return nil, err
	}
	w := &checkpointFile{fsys: fsys, path: path, file: f, lastSlot: s, syncedAt: now}
	w.lastSlot.sequence = 1
	b := checkpointBuffers.Get().(*[2 * checkpointSlotStride]byte)
	appendCheckpointSlot(b[checkpointSlotStride:checkpointSlotStride], w.lastSlot)
	_, err = f.WriteAt(b[:], 0)
	checkpointBuffers.Put(b)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	if err := w.sync(now); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return w, nil
}

// openCheckpoint opens the file and reads its newest valid slot. Apart from I/O errors, it fails
// with fs.ErrNotExist, errNoValidCheckpointSlot or ErrNewer.
func openCheckpoint(fsys FS, dir string, now time.Time) (*checkpointFile, error) {
	path := filepath.Join(dir, checkpointFileName)
	f, err := fsys.Open(path)
	if err != nil {
		return nil, err
	}
	b := make([]byte, 2*checkpointSlotStride)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, errors.Join(err, f.Close())
	}
	s, err := parseNewestCheckpointSlot(b[:n])
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	w := &checkpointFile{
		fsys: fsys, path: path, file: f, lastSlot: s, syncedSequence: s.sequence, syncedAt: now,
		maybeUnsynced: true, mayPredateCompaction: hasCorruptCheckpointSlot(b[:n]), membership: s.membership,
	}
	for i := range w.storedMembership {
		slot, _ := parseCheckpointSlot(b[i*checkpointSlotStride:])
		w.storedMembership[i] = slot.membership
	}
	return w, nil
}

// write assigns s the next sequence and writes it to the slot that was not synced last.
func (w *checkpointFile) write(s checkpointSlot) error {
	if err := w.syncIfFirstSinceOpen(w.syncedAt); err != nil {
		return err
	}
	s.sequence, s.membership = w.lastSlot.sequence+1, w.membership
	if s.sequence%2 == w.syncedSequence%2 {
		s.sequence++
	}
	if err := w.writeSlot(s); err != nil {
		w.needsRewrite = w.needsRewrite || w.syncedSequence != w.lastSlot.sequence // the write may have torn lastSlot
		w.storedMembership[s.sequence%2] = unknownMembership
		return err
	}
	w.lastSlot, w.needsRewrite, w.storedMembership[s.sequence%2] = s, false, s.membership
	return nil
}

// unknownMembership stands for the contents of a slot after a failed write.
var unknownMembership = journal.Membership{Journal: 1}

// storeMembership makes w.membership durable in both slots, so that it survives the loss of either.
func (w *checkpointFile) storeMembership(now time.Time) error {
	for w.storedMembership != [2]journal.Membership{w.membership, w.membership} {
		if w.lastSlot.membership == w.membership { // otherwise the write would replace the same slot
			if err := w.sync(now); err != nil {
				return err
			}
		}
		if err := w.write(w.lastSlot); err != nil {
			return err
		}
	}
	return w.sync(now)
}

// writeSlot writes s to the slot that its sequence selects, reopening the file if necessary.
func (w *checkpointFile) writeSlot(s checkpointSlot) error {
	if w.file == nil {
		f, err := w.fsys.Open(w.path)
		if err != nil {
			return err
		}
		w.file = f
	}
	_, err := w.file.WriteAt(appendCheckpointSlot(w.buf[:0], s), int64(s.sequence%2)*checkpointSlotStride)
	return err
}

// detachFile returns the open file, if any, for the caller to close. The next write reopens it. An
// unsynced slot is rewritten before the next sync, in case its writeback fails unnoticed while the
// file is closed.
func (w *checkpointFile) detachFile() []File {
	if w.file == nil {
		return nil
	}
	f := w.file
	w.file, w.needsRewrite = nil, w.needsRewrite || w.needsSync()
	return []File{f}
}

// sync makes the last slot durable.
func (w *checkpointFile) sync(now time.Time) error {
	if !w.needsSync() {
		return nil
	}
	if w.maybeUnsynced || w.needsRewrite { // an earlier sync may have failed; see logOpener.rewriteUnsyncedBatches
		if err := w.writeSlot(w.lastSlot); err != nil {
			return err
		}
	}
	if err := syncFile(w.file); err != nil {
		return err
	}
	w.syncedSequence, w.syncedAt, w.maybeUnsynced, w.needsRewrite = w.lastSlot.sequence, now, false, false
	return nil
}

// syncIfFirstSinceOpen makes the slot that was read from disk durable, unless the file has been
// synced since it was opened.
func (w *checkpointFile) syncIfFirstSinceOpen(now time.Time) error {
	if !w.maybeUnsynced {
		return nil
	}
	return w.sync(now)
}

// isUnchangedAndEndsAt reports whether the file has not been written since it was opened, and has
// both its flushed end and its recovery point at end. All data below end was then synced before the
// slot was written, so if a crash loses the slot, the next Open finds the same end by scanning.
func (w *checkpointFile) isUnchangedAndEndsAt(end Offset) bool {
	return w.maybeUnsynced && !w.needsRewrite && w.syncedSequence == w.lastSlot.sequence &&
		w.lastSlot.flushedEnd == end && w.lastSlot.recoveryPoint == end
}

// needsSync reports whether the last slot may not be durable.
func (w *checkpointFile) needsSync() bool {
	return w.maybeUnsynced || w.syncedSequence != w.lastSlot.sequence
}

// syncDue reports whether a sync is needed and the interval since the previous one has passed.
func (w *checkpointFile) syncDue(now time.Time) bool {
	return w.needsSync() && now.Sub(w.syncedAt) >= max(minCheckpointInterval, w.syncInterval)
}

// writebackDelay is the time after which the operating system has usually written back most dirty
// pages, so that a sync is cheap.
const writebackDelay = 20 * time.Second

// inactiveSegmentSync records when Checkpoint last synced the full (inactive) segments.
type inactiveSegmentSync struct {
	syncedAt          time.Time
	activeSegmentBase Offset // the segments before the one containing this offset were full at the time
}

// Checkpoint writes and syncs the flush checkpoint. [Log.Flush] syncs it at most once a second, so
// call Checkpoint when appends have stopped. After an error that does not match [ErrFailed], the
// previous checkpoint remains valid and a retry may succeed.
//
// If the log is never flushed, call Checkpoint about twice a minute. It also syncs the segments
// that were already full at a call at least 20 seconds earlier, which is cheap because most systems
// have written them back by then. [Open] then need not scan them after a process crash.
func (l *Log) Checkpoint() error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if l.checkpoint == nil {
		return nil
	}
	if err := l.leaveJournalIfIdle(); err != nil {
		return err
	}
	if now, last := l.cfg.Now(), l.lastInactiveSegmentSync; now.Sub(last.syncedAt) >= writebackDelay {
		if err := l.flushSegments(func() logPosition { return l.collectDirtySegmentsBefore(last.activeSegmentBase) }); err != nil {
			return err
		}
		l.lastInactiveSegmentSync = inactiveSegmentSync{now, l.ActiveSegmentBase()}
	}
	if err := l.writeCheckpoint(false); err != nil {
		return err
	}
	return l.syncCheckpoint()
}

// ActiveSegmentBase returns the base offset of the active segment, or 0 if there is none. It is safe for
// concurrent use.
func (l *Log) ActiveSegmentBase() Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.state.segments); n > 0 {
		return l.state.segments[n-1].baseOffset
	}
	return 0
}

// collectDirtySegmentsBefore is like collectDirtySegments, but covers only the segments before the
// one that contains the offset full.
func (l *Log) collectDirtySegmentsBefore(full Offset) logPosition {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := &l.segmentsToFlush
	w.segments, w.files = w.segments[:0], w.files[:0]
	i := findSegment(l.state.segments, full)
	if i < 1 || l.state.segments[i].baseOffset <= l.Flushed() {
		return logPosition{}
	}
	for _, s := range l.state.segments[:i] {
		if s.dirty {
			s.dirty = false
			s.pin()
			w.segments, w.files = append(w.segments, s), append(w.files, s.file)
		}
	}
	return segmentStartPosition(l.state.segments, i)
}
