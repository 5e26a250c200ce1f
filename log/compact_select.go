package log

import (
	"errors"
	"slices"
)

// A pass writes only where it gains something. It tries each segment without writing, leaves it alone if
// nothing would change, and defers it if less than [CompactConfig].MinFreed would be freed.
//
// A deferred segment may hold records that a later tombstone deletes. So the rest of the pass leaves tombstones
// and markers alone, and the compacted offset does not move past the segment. The stored bounds thus mean the
// same as after an interrupted pass: the records that supersede the deferred ones still count as uncompacted.

// compactionHints holds the findings of earlier passes. They only avoid work, so they are not stored.
type compactionHints struct {
	truncationCount int // a truncation invalidates the hints

	// examinedBelow is the end of the last pass over new records, including the segments that it deferred.
	examinedBelow Offset

	// deleteHorizons has the next delete horizon of the segments in which a pass for expired tombstones has
	// found none, since the last pass over new records.
	deleteHorizons map[compactionCandidate]int64

	// held describes the expired tombstones that the last pass has kept, if it has examined all. horizonOfUnheld
	// is then the next delete horizon of the other tombstones and the markers.
	held            heldTombstones
	horizonOfUnheld int64
}

// compactGroup compacts a group of segments as far as that is worthwhile and the free space allows.
func (p *compactionPass) compactGroup(c compactionParams, group []*segment, described []compactionCandidate) error {
	c.keepTombstones = p.skipped != nil || p.deferred != nil
	if i := p.splitIndex(described); i > 0 {
		if err := p.compactGroup(c, group[:i], described[:i]); err != nil {
			return err
		}
		return p.compactGroup(c, group[i:], described[i:])
	}
	err := p.rewriteIfWorthwhile(c, group, described)
	switch {
	case !p.isDeletedMeanwhile(group[0], described[0], err):
		return err
	case len(group) > 1:
		return p.compactGroup(c, group[1:], described[1:])
	}
	return nil
}

func (p *compactionPass) rewriteIfWorthwhile(c compactionParams, group []*segment, described []compactionCandidate) error {
	if len(group) == 1 {
		if rewrite, err := p.shouldRewrite(c, group[0], described[0]); err != nil || !rewrite {
			return err
		}
	}
	stats, err := p.compactSegmentGroup(c, group, described[len(described)-1].endOffset)
	if err == nil {
		p.total.add(stats)
	}
	return err
}

// splitIndex returns the index at which a group must be split, or 0 to keep it together.
func (p *compactionPass) splitIndex(group []compactionCandidate) int {
	if len(group) == 1 {
		return 0
	}
	if p.checkSpace(totalSize(group)) != nil {
		return 1
	}
	// A replica knows arrival times only at the edges of segments, and the one at the compacted offset sets
	// the deadline for the deferred records.
	firstDirty := slices.IndexFunc(group, func(s compactionCandidate) bool { return s.baseOffset >= p.bounds.compactedBelow })
	if p.deferred != nil && firstDirty > 0 {
		return firstDirty
	}
	return p.policy.splitAtDominantSegment(group)
}

// shouldRewrite reports whether to replace a single segment. If not, it accounts for the segment.
func (p *compactionPass) shouldRewrite(c compactionParams, s *segment, described compactionCandidate) (bool, error) {
	horizons := p.log.compactionHints.deleteHorizons
	if horizon, known := horizons[described]; known && horizon > p.now {
		p.total.add(compactionStats{nextDeleteHorizon: horizon})
		return false, nil
	}
	fits := p.checkSpace(described.size) == nil
	stats, err := p.dryRun(c, s, described.size, func(soFar compactionStats) bool {
		return fits && p.policy.isWorthRewriting(soFar, described.size)
	})
	switch {
	case err != nil:
		return false, err
	case !stats.outputDiffers:
		p.total.add(stats)
		if p.onlyExpires && stats.held.bytes == 0 {
			horizons[described] = stats.nextDeleteHorizon
		}
		return false, nil
	case !p.policy.isWorthRewriting(stats, described.size):
		if p.deferred == nil {
			p.deferred = &described
		}
		p.total.add(compactionStats{
			recordsIn: stats.recordsIn, recordsOut: stats.recordsIn, bytesIn: stats.bytesIn, bytesOut: stats.bytesIn, nextDeleteHorizon: noDeleteHorizon,
		})
		return false, nil
	}
	if full := p.checkSpace(stats.bytesOut); full != nil {
		p.skipped = full
		return false, nil //nolint:nilerr // the pass reports it after the other segments
	}
	return true, nil
}

// errEndOfScan ends [compactionPass.forEachBatch] early.
var errEndOfScan = errors.New("log: end of scan")

// dryRun returns the statistics of compacting a segment, and writes nothing. It stops as soon as enough
// returns true.
func (p *compactionPass) dryRun(c compactionParams, s *segment, size int64, enough func(compactionStats) bool) (compactionStats, error) {
	r := newBatchCompactor(c, s.baseOffset, size)
	var buf []byte
	err := p.forEachBatch(s, func(b Batch) (err error) {
		if buf, err = r.compactBatch(buf[:0], b); err == nil && enough(r.stats) {
			return errEndOfScan
		}
		return err
	})
	if errors.Is(err, errEndOfScan) {
		return r.stats, nil
	}
	r.finish(buf[:0])
	return r.stats, err
}

// isWorthRewriting reports whether the changes in stats justify rewriting a segment of the given size.
// Transactions are always resolved in the order of their offsets, because a backup concludes from a
// transactional batch that no later one has been compacted.
func (p compactionPolicy) isWorthRewriting(stats compactionStats, size int64) bool {
	if stats.resolvedBatches > 0 {
		return true
	}
	return stats.outputDiffers && (p.minFreedRatio <= 0 || float64(stats.bytesIn-stats.bytesOut) >= p.minFreedRatio*float64(size))
}

// splitAtDominantSegment returns an index at which to split a group of several segments, or 0. A large
// segment is merged only with neighbours that add up to half its size. Otherwise each pass would copy it
// again to append a few records.
func (p compactionPolicy) splitAtDominantSegment(group []compactionCandidate) int {
	total := totalSize(group)
	for i, s := range group {
		if s.size > p.segmentBytes/16 && s.size > 2*(total-s.size) {
			return max(i, 1)
		}
	}
	return 0
}

func totalSize(segments []compactionCandidate) (size int64) {
	for _, s := range segments {
		size += s.size
	}
	return size
}
