package log

import (
	"errors"
	"path/filepath"

	"github.com/samsalog/samsa/log/journal"
)

// A FileVisitor receives a file whose content is also in memory. Until it returns, it may call verify, which
// reads the file, and rewrite, which replaces it durably.
type FileVisitor func(path string, verify, rewrite func() error)

// VisitMetadataFiles visits the files other than segments that [Open] cannot rebuild: the bounds and both
// checkpoints. visit must not use the log, and may rewrite a file only if the caller is the log's writer.
func (l *Log) VisitMetadataFiles(visit FileVisitor) error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	visitSmallFile := func(name string, magic uint32, version uint16, payload func() []byte) {
		f := SmallFile{Name: filepath.Join(l.dir, name), Magic: magic, Version: version}
		visit(f.Name, func() error { return f.Verify(l.fsys) }, func() error {
			return l.failOnSyncError(WriteFile(l.fsys, f.Name, magic, version, payload()))
		})
	}
	if l.bounds != (logBounds{nextDeleteHorizon: noDeleteHorizon}) {
		visitSmallFile(boundsFileName, boundsFileMagic, l.bounds.formatVersion(), l.bounds.encode)
	}
	l.mu.Lock()
	hasBatches := len(l.state.segments) > 0 && l.state.segments[0].baseOffset < l.End()
	l.mu.Unlock()
	if hasBatches {
		visitSmallFile(epochCheckpointFileName, epochCheckpointMagic, epochCheckpointVersion, func() []byte { return l.savedEpochs.encode() })
	}
	if w := l.checkpoint; w != nil {
		visit(w.path, w.verify, func() error { return l.failOnSyncError(w.rewrite()) })
	}
	return nil
}

// AdvanceRecoveryPoint flushes the log and saves the state of its producers, so that [Open] need not read the
// present batches after a crash. Damage to them then leaves a log that can be opened and patched.
func (l *Log) AdvanceRecoveryPoint() error {
	if err := l.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer l.releaseMaintenanceLock()
	if l.checkpoint == nil || l.checkpoint.lastSlot.recoveryPoint == l.End() {
		return nil
	}
	return l.flushAndCheckpoint()
}

// verify fails if either slot is corrupt, because the next torn write could leave none.
func (w *checkpointFile) verify() error {
	b, err := readFilePrefix(w.fsys, w.path, 2*checkpointSlotStride)
	if err != nil {
		return err
	}
	if s, _ := parseNewestCheckpointSlot(b); s.sequence < w.lastSlot.sequence || hasCorruptCheckpointSlot(b) {
		return &CorruptError{File: checkpointFileName, Offset: -1, Reason: "invalid slot"}
	}
	return nil
}

// rewrite atomically replaces the file with one that has the content of lastSlot in both slots.
func (w *checkpointFile) rewrite() error {
	b := make([]byte, 2*checkpointSlotStride)
	for s := w.lastSlot; s.sequence >= max(w.lastSlot.sequence-1, 1); s.sequence-- {
		copy(b[s.sequence%2*checkpointSlotStride:], appendCheckpointSlot(nil, s))
	}
	if err := closeAll(w.detachFile()); err != nil {
		return err
	}
	w.storedMembership = [2]journal.Membership{unknownMembership, unknownMembership}
	return replaceFile(w.fsys, w.path, b)
}

// Verify returns the error of [ReadFile] for f. It does not compare the payload.
func (f SmallFile) Verify(fsys FS) error {
	_, err := ReadFile(fsys, f.Name, f.Magic, f.Version)
	return err
}

// Overwrite durably writes f into the existing file, which keeps its identity. Unlike [WriteFile] it is not
// atomic, so it suits only a file that is already corrupt.
func (f SmallFile) Overwrite(fsys FS) error {
	file, err := fsys.Open(f.Name)
	if err != nil {
		return err
	}
	b := encodeSmallFile(f.Magic, f.Version, f.Payload)
	_, err = file.WriteAt(b, 0)
	return errors.Join(err, file.Truncate(int64(len(b))), syncFile(file), file.Close())
}
