package log

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// Compaction writes the surviving batches of adjacent segments into one file, which then replaces
// those segments in five steps:
//
//  1. <first>.cleaned is written and synced.
//  2. It is renamed to <first>-<end>.swap, and the directory is synced. This is the commit point,
//     and the name gives the range of offsets that the file replaces.
//  3. The originals' sidecar files are removed, the originals are renamed to <offset>.deleted, and
//     the directory is synced.
//  4. The .swap file is renamed to <first>.log, and the directory is synced.
//  5. The .deleted files are removed.
//
// Open removes any .cleaned and .deleted files, and resumes at step 3 if it finds a .swap file.
// Readers of an original segment keep its file open, whatever its name, until they are done.
const (
	cleanedSuffix = ".cleaned"
	swapSuffix    = ".swap"
	deletedSuffix = ".deleted"
)

func (l *Log) swapFilePath(base, end Offset) string {
	return filepath.Join(l.dir, fmt.Sprintf("%020d-%020d%s", base, end, swapSuffix))
}

// parseSwapFileName returns the offset range in the name of a .swap file, or false for any other
// name.
func parseSwapFileName(name string) (base, end Offset, ok bool) {
	rest, ok := strings.CutSuffix(name, swapSuffix)
	if !ok {
		return 0, 0, false
	}
	first, last, ok := strings.Cut(rest, "-")
	if !ok {
		return 0, 0, false
	}
	base, ok = parseOffsetFileName(first, "")
	if !ok {
		return 0, 0, false
	}
	end, ok = parseOffsetFileName(last, "")
	return base, end, ok && base < end
}

// A compactedSegment is the output of compaction that replaces a group of segments.
type compactedSegment struct {
	*segment
	endOffset Offset
}

// compactSegmentGroup compacts a group of adjacent segments into one segment, which replaces them.
func (p *compactionPass) compactSegmentGroup(c compactionParams, group []*segment, end Offset) (stats compactionStats, err error) {
	l := p.log
	size := int64(0)
	for _, s := range group {
		n, err := l.pinAndOpen(s, p.truncationCount)
		if err != nil {
			return stats, err
		}
		defer l.unpin(s)
		size += n
	}
	base := group[0].baseOffset
	output := compactedSegment{&segment{baseOffset: base, path: segmentPath(l.dir, base), digest: newSegmentDigest(), hasDigest: true}, end}
	output.index = segmentIndex{loaded: true, coversWholeSegment: true}
	temp := output.pathWithSuffix(cleanedSuffix)
	if output.file, err = l.fsys.Create(temp); err != nil {
		return stats, err
	}
	r := newBatchCompactor(c, base, size)
	err = p.writeCompactedSegment(r, group, output)
	if err == nil && (r.stats.outputDiffers || len(group) > 1) {
		var installed bool
		if installed, err = l.swapSegments(p.truncationCount, group, output, r.stats.tombstonesRemovedBelow); installed {
			return r.stats, err
		}
	}
	// The output is unchanged or incomplete, so discard it. If that fails, the next Open removes
	// it.
	return r.stats, errors.Join(err, output.file.Close(), ignoreNotExist(l.fsys.Remove(temp)))
}

// pinAndOpen pins a segment, opens its file and returns the size of its batches. On success the
// caller must call unpin.
func (l *Log) pinAndOpen(s *segment, truncations int) (size int64, err error) {
	l.mu.Lock()
	if l.state.truncationCount != truncations || s.retired {
		l.mu.Unlock()
		return 0, errSegmentChanged
	}
	s.pin()
	l.mu.Unlock()
	if _, size, err = l.openPinnedSegment(s); err != nil {
		l.unpin(s)
	}
	return size, err
}

// writeCompactedSegment writes the surviving batches of group to output and syncs it.
func (p *compactionPass) writeCompactedSegment(r *batchCompactor, group []*segment, output compactedSegment) error {
	var buf []byte
	flush := func(minBytes int) error {
		if len(buf) < minBytes {
			return nil
		}
		if err := p.log.writeReplacement(output.segment, buf, p.cfg.UseReservedDiskSpace); err != nil {
			return err
		}
		p.log.indexBatches(output.segment, buf, output.size, 0, keepAssignedEpochs)
		output.size += int64(len(buf))
		err := p.throttle(len(buf))
		buf = buf[:0]
		return err
	}
	for _, s := range group {
		err := p.forEachBatch(s, func(b Batch) (err error) {
			if buf, err = r.compactBatch(buf, b); err != nil {
				return err
			}
			return flush(scanBufferSize)
		})
		if err != nil {
			return err
		}
	}
	buf = r.finish(buf)
	if err := flush(1); err != nil {
		return err
	}
	if err := output.file.Sync(); err != nil {
		return p.log.failPermanently(err)
	}
	return nil
}

// writeReplacement writes data at the end of a segment that is going to replace others.
func (l *Log) writeReplacement(output *segment, data []byte, useReserve bool) error {
	if err := l.cfg.Space.accountForWrite(len(data)); err != nil && !useReserve {
		return err
	}
	write := func() error {
		_, err := output.file.WriteAt(data, output.size)
		return err
	}
	err := write()
	if err != nil && useReserve {
		err = l.cfg.Space.retryWithReserve(err, len(data), compactionShare, write)
	}
	return err
}

// swapSegments replaces group with output, which must be complete and synced. The segments of group
// must be open and pinned. If installed is true, the log owns output, even if there is an error.
func (l *Log) swapSegments(truncations int, group []*segment, output compactedSegment, removed Offset) (installed bool, err error) {
	if err := l.acquireMaintenanceLock(); err != nil {
		return false, err
	}
	defer l.releaseMaintenanceLock()
	// Move the recovery point past the group, so that recovery never scans a swapped segment.
	if err := l.flushBeforeCleanup(); err != nil {
		return false, err
	}
	i := l.findSegmentGroup(truncations, group)
	if i < 0 {
		return false, errSegmentChanged
	}
	b := l.bounds
	b.tombstonesRemovedBelow = max(b.tombstonesRemovedBelow, removed)
	if err := l.saveLogBounds(b); err != nil {
		return false, err
	}
	if err := l.swapSegmentFiles(group, output); err != nil {
		return false, err
	}
	l.mu.Lock()
	st := &l.state
	i = slices.Index(st.segments, group[0])
	st.segments = slices.Concat(st.segments[:i], []*segment{output.segment}, st.segments[i+len(group):])
	st.cursors = readCursors{}
	st.tailCache.dropChunksBelow(output.endOffset)
	st.hasUnsealedSegments = true
	if slices.Contains(group, st.lastUsedSegment) {
		st.lastUsedSegment = nil
	}
	output.pin() // the unpin below then closes the file or keeps it as lastUsedSegment
	files := l.retireSegments(group)
	l.mu.Unlock()
	l.unpin(output.segment)
	_ = closeAll(files)
	if err := l.removeReplacedSegments(group); err != nil {
		return true, err // the next Open removes the files
	}
	return true, l.sealFullSegments()
}

// removeReplacedSegments performs step 5.
func (l *Log) removeReplacedSegments(group []*segment) error {
	for _, s := range group {
		if err := ignoreNotExist(l.fsys.Remove(s.pathWithSuffix(deletedSuffix))); err != nil {
			return err
		}
	}
	return nil
}

// findSegmentGroup returns the index of a group of segments in the log, or -1 if the log has been
// truncated or the group is no longer intact.
func (l *Log) findSegmentGroup(truncations int, group []*segment) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.truncationCount != truncations {
		return -1
	}
	i := slices.Index(l.state.segments, group[0])
	if i < 0 || i+len(group) >= len(l.state.segments) || !slices.Equal(l.state.segments[i:i+len(group)], group) {
		return -1
	}
	return i
}

// swapSegmentFiles performs steps 2 to 4. An error after the first rename fails the log, because
// the directory is in an intermediate state that only the next Open can resolve.
func (l *Log) swapSegmentFiles(group []*segment, output compactedSegment) error {
	swap := l.swapFilePath(output.baseOffset, output.endOffset)
	if err := l.fsys.Rename(output.pathWithSuffix(cleanedSuffix), swap); err != nil {
		return err
	}
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return l.failPermanently(err)
	}
	if err := Patiently(func() error { return l.finishSegmentSwap(group, swap, output.baseOffset) }); err != nil {
		return l.failPermanently(err)
	}
	return nil
}

// finishSegmentSwap performs steps 3 and 4. It can resume an interrupted attempt.
func (l *Log) finishSegmentSwap(group []*segment, swap string, base Offset) error {
	for _, s := range group {
		if err := l.markSegmentDeleted(s); err != nil {
			return err
		}
	}
	if err := SyncDir(l.fsys, l.dir); err != nil {
		return err
	}
	if err := l.fsys.Rename(swap, segmentPath(l.dir, base)); err != nil {
		return err
	}
	return SyncDir(l.fsys, l.dir)
}

// markSegmentDeleted performs step 3 for one segment. It is idempotent.
func (l *Log) markSegmentDeleted(s *segment) error {
	if err := l.removeSidecarFiles(s); err != nil {
		return err
	}
	return ignoreNotExist(l.fsys.Rename(s.path, s.pathWithSuffix(deletedSuffix)))
}
