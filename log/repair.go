package log

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/samsalog/samsa/log/journal"
)

// Repairs reports the result of [Repair].
type Repairs struct {
	// End is the new end of the log. Everything after it has been removed.
	End Offset
	// Aside lists the base names of the files that hold the removed data. This package never reads
	// or removes them.
	Aside []string
}

const damagedSuffix = ".damaged"

// Repair makes a corrupt log usable again by moving the corrupt data, and everything after it, into
// separate files in the same directory. This may lose acknowledged records, so it should never run
// automatically. If another replica has the records, rebuild from that replica instead.
//
// Repair also rebuilds a corrupt epoch checkpoint, bounds file or flush checkpoint from the
// batches. Afterwards, [Recovery] reports a loss until [Log.Reported] is called. An intact log is
// left unchanged. If the journal of the log's broker is damaged, Repair restores the batches that it
// still has, up to the first gap.
//
// If all segments are missing, the log restarts empty at the highest offset that its other files
// record, so that no offset is reused. If such a replica later becomes the leader, its followers
// delete their records below that offset.
//
// If a [Log.Reset] was interrupted, Repair changes nothing, because Open completes the reset. If a
// compaction was interrupted, Repair completes it first. After a crash during Repair, the log is
// either still corrupt or repaired.
//
// If a sync fails, the error matches [ErrFailed]. Retry only in a new process, because this one
// could mistake lost data for durable data. Nothing else may use the directory during Repair; see
// [LockDir].
func Repair(fsys FS, dir string, cfg Config) (Repairs, error) {
	dir = resolveDir(fsys, dir)
	x, err := inspectLogWithJournal(fsys, dir)
	if err != nil {
		return Repairs{}, err
	}
	if x.bounds.resetPending {
		return Repairs{End: x.bounds.startOffset}, nil // Open completes the reset
	}
	if end, intact := x.isIntact(); intact {
		return Repairs{End: end}, nil
	}
	if s := x.checkpoint; s.isMember() {
		journals := journal.Unwrap(fsys)
		if _, err := newJournalReplay(journals.Replay(dir, s.membership, int64(s.flushedEnd), true)); err != nil {
			return Repairs{}, err
		}
		x.fsys = journals.FS
	}
	if x.hasCompactionSwapFile() {
		// Complete the swap first, or the original segments would reappear once the .swap file is
		// quarantined.
		if err := x.finishSegmentSwap(); err != nil {
			return Repairs{}, err
		}
		if x, err = inspectLog(fsys, dir); err != nil {
			return Repairs{}, err
		}
	}
	n := x.intactSegmentCount()
	if n == 0 {
		return x.resetToLastKnownEnd(cfg)
	}
	r := &logRepairer{logInspection: x, segmentsToKeep: n, cfg: cfg.withDefaults()}
	err = r.run()
	return r.Repairs, err
}

// MarkDataLoss makes [Recovery] report a loss for the closed log in dir, until [Log.Reported] is called.
func MarkDataLoss(fsys FS, dir string) error {
	return WriteFile(fsys, filepath.Join(dir, dataLossMarkerFileName), dataLossMarkerMagic, dataLossMarkerVersion, nil)
}

// isIntact reports whether there is nothing to repair, and if so returns the end of the log.
func (x *logInspection) isIntact() (end Offset, intact bool) {
	if len(x.segments) == 0 {
		return x.checkpoint.flushedEnd, !x.allSegmentsMissing()
	}
	n := x.intactSegmentCount()
	if n < len(x.segments) || x.boundsErr != nil || x.epochsErr != nil || x.checkpointErr != nil || x.replay.damage != nil {
		return 0, false
	}
	end = x.segmentWalkers[n-1].nextOffset
	return end, end >= x.minRequiredEndOffset() && !x.missingFirstSegments()
}

// resetToLastKnownEnd repairs a log without segments. It records a [Log.Reset] in the bounds, which
// is atomic, and lets Open complete it.
func (x *logInspection) resetToLastKnownEnd(cfg Config) (Repairs, error) {
	end := x.lastKnownEndOffset()
	b := logBounds{startOffset: end, tombstonesRemovedBelow: x.bounds.tombstonesRemovedBelow, nextDeleteHorizon: noDeleteHorizon, resetPending: true}
	if x.boundsErr != nil {
		b.tombstonesRemovedBelow = end // any tombstone may be missing
	}
	if err := MarkDataLoss(x.fsys, x.dir); err != nil {
		return Repairs{}, err
	}
	if err := WriteFile(x.fsys, filepath.Join(x.dir, boundsFileName), boundsFileMagic, b.formatVersion(), b.encode()); err != nil {
		return Repairs{}, err
	}
	l, _, err := Open(x.fsys, x.dir, cfg)
	if err != nil {
		return Repairs{}, err
	}
	return Repairs{End: end}, l.Close()
}

// hasCompactionSwapFile reports whether a compaction was interrupted after its commit point.
func (x *logInspection) hasCompactionSwapFile() bool {
	return slices.ContainsFunc(x.segments, func(s *segment) bool { return strings.HasSuffix(s.path, swapSuffix) })
}

// finishSegmentSwap completes an interrupted compaction in the same way as Open.
func (x *logInspection) finishSegmentSwap() error {
	names, err := x.fsys.ReadDir(x.dir)
	if err != nil {
		return err
	}
	o := logOpener{log: &Log{fsys: x.fsys, dir: x.dir, bounds: x.bounds}}
	_, err = o.loadDirectory(names)
	return err
}

// A logRepairer keeps the first segments of an inspected log, the last of them only up to its first
// invalid batch.
type logRepairer struct {
	*logInspection
	Repairs
	segmentsToKeep int
	cfg            Config
}

func (r *logRepairer) run() error {
	if err := WriteFile(r.fsys, filepath.Join(r.dir, dataLossMarkerFileName), dataLossMarkerMagic, dataLossMarkerVersion, nil); err != nil {
		return err
	}
	last, w := r.segments[r.segmentsToKeep-1], r.segmentWalkers[r.segmentsToKeep-1]
	r.End = w.nextOffset
	if err := r.quarantineDroppedSegments(last, w); err != nil {
		return err
	}
	if err := r.rewriteMetadata(last, w); err != nil {
		return err
	}
	// The log now looks like one with a torn tail, which Open could also truncate.
	file, err := r.fsys.Open(last.path)
	if err != nil {
		return err
	}
	if err := errors.Join(file.Truncate(w.filePos), syncFile(file), file.Close()); err != nil {
		return err
	}
	return SyncDir(r.fsys, r.dir)
}

// quarantineDroppedSegments renames the segments that are dropped entirely, newest first. If only
// part of last is kept, it saves a copy of the whole file.
func (r *logRepairer) quarantineDroppedSegments(last *segment, w *batchWalker) error {
	for i := len(r.segments) - 1; i >= r.segmentsToKeep; i-- {
		s := r.segments[i]
		path, err := r.quarantinePath(s)
		if err != nil {
			return err
		}
		if err := r.fsys.Rename(s.path, path); err != nil {
			return err
		}
		r.Aside = append(r.Aside, filepath.Base(path))
		for _, name := range s.sidecarPaths() {
			if err := ignoreNotExist(r.fsys.Remove(name)); err != nil {
				return err
			}
		}
	}
	if w.filePos < w.size {
		path, err := r.quarantinePath(last)
		if err != nil {
			return err
		}
		if err := copyFile(r.fsys, last.path, path); err != nil {
			return err
		}
		r.Aside = append(r.Aside, filepath.Base(path))
	}
	if err := ignoreNotExist(r.fsys.Remove(last.sealFilePath())); err != nil {
		return err
	}
	return SyncDir(r.fsys, r.dir)
}

// quarantinePath returns a path for the dropped data of s that no earlier repair has used.
func (r *logRepairer) quarantinePath(s *segment) (string, error) {
	name := s.path + damagedSuffix
	for n := 2; ; n++ {
		f, err := r.fsys.Open(name)
		if errors.Is(err, fs.ErrNotExist) {
			return name, nil
		}
		if err != nil {
			return "", err
		}
		if err := f.Close(); err != nil {
			return "", err
		}
		name = fmt.Sprintf("%s%s.%d", s.path, damagedSuffix, n)
	}
}

// rewriteMetadata rewrites the bounds and the epoch checkpoint if necessary, and then the flush
// checkpoint. That comes last, because the log still counts as corrupt while its flushed end is
// above its end.
func (r *logRepairer) rewriteMetadata(last *segment, w *batchWalker) error {
	write := func(name string, magic uint32, version uint16, b []byte) error {
		return WriteFile(r.fsys, filepath.Join(r.dir, name), magic, version, b)
	}
	b := r.bounds
	b.firstUndeletedOffset = min(b.firstUndeletedOffset, r.End)
	b.compactedBelow = min(b.compactedBelow, r.End) // new records from End on will not have been compacted
	if r.boundsErr != nil || b != r.bounds || b.startOffset > r.End || r.missingFirstSegments() {
		b.startOffset = min(max(b.startOffset, r.segments[0].baseOffset), r.End)
		if r.boundsErr != nil {
			b.tombstonesRemovedBelow = r.End // any tombstone may be missing, so a lagging follower must rebuild its log
		}
		if err := write(boundsFileName, boundsFileMagic, b.formatVersion(), b.encode()); err != nil {
			return err
		}
	}
	if r.epochsErr != nil {
		e := r.epochs.truncateEnd(r.End)
		if err := write(epochCheckpointFileName, epochCheckpointMagic, epochCheckpointVersion, e.encode()); err != nil {
			return err
		}
	}
	s := checkpointSlot{
		flushedEnd: r.End, recoveryPoint: r.End, recoveryFilePos: uint32(w.filePos), digest: w.digest,
		indexChecksums: indexChecksums{offsetIndexCRC: noIndexChecksum, timeIndexCRC: noIndexChecksum},
	}
	if w.filePos == 0 {
		s = emptyLogCheckpoint(last.baseOffset)
	}
	s.hasProducerState = r.End > 0 // the kept batches may have producer IDs
	return r.writeCheckpoint(s)
}

// writeCheckpoint durably stores s in the flush checkpoint, recreating the file if it is corrupt.
func (r *logRepairer) writeCheckpoint(s checkpointSlot) error {
	now := r.cfg.Now()
	if r.checkpointErr != nil {
		created, err := createCheckpoint(r.fsys, r.dir, s, now)
		if err != nil {
			return err
		}
		return errors.Join(created.file.Close(), SyncDir(r.fsys, r.dir))
	}
	existing, err := openCheckpoint(r.fsys, r.dir, now)
	if err != nil {
		return err
	}
	existing.membership = journal.Membership{}
	return errors.Join(existing.write(s), existing.sync(now), closeAll(existing.detachFile()))
}

// copyFile copies a file and syncs the copy, but not its directory.
func copyFile(fsys FS, from, to string) error {
	in, err := fsys.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := fsys.Create(to)
	if err != nil {
		return err
	}
	buf := make([]byte, scanBufferSize)
	for at := int64(0); ; {
		n, err := in.ReadAt(buf, at)
		if n > 0 {
			if _, err := out.WriteAt(buf[:n], at); err != nil {
				return errors.Join(err, out.Close())
			}
			at += int64(n)
		}
		if errors.Is(err, io.EOF) {
			return errors.Join(syncFile(out), out.Close())
		}
		if err != nil {
			return errors.Join(err, out.Close())
		}
	}
}
