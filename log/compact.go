package log

import (
	"context"
	"errors"
	"math"
	"time"
)

// CompactConfig configures a compaction pass. Only UpTo is required.
type CompactConfig struct {
	// UpTo is the offset below which records may be compacted. A segment that extends beyond it is
	// skipped. For a replica, pass the high watermark, because records above it may still be
	// truncated. Compact lowers it to the stable offset; see [Log.Stable].
	//
	// Zero means that nothing is compacted.
	UpTo Offset

	// MinLag is the minimum time for which a record is kept, even if it has been superseded.
	//
	// Zero means no minimum.
	MinLag time.Duration

	// TombstoneAge is how long a tombstone is kept after the first pass over it. A reader that lags
	// by more than this may miss the deletion. Transaction markers are kept equally long.
	//
	// Zero means 24 hours.
	TombstoneAge time.Duration

	// NeededFrom returns the offset from which expired tombstones must stay, or upTo if none must. A pass
	// calls it at most once, and only if a tombstone may have expired. It may block.
	//
	// Nil means that all expired tombstones are removed.
	NeededFrom func(upTo Offset) Offset

	// DropRedundantMarkers removes a commit marker at once if its producer's next marker is a commit
	// too. A lagging replica then learns the verdict later, so an unclean election can lose more
	// transactions.
	DropRedundantMarkers bool

	// MinDirty is the fraction of the compactable bytes that must be uncompacted for a pass to run.
	// It is greater than 0 and at most 1.
	//
	// Zero means 0.5.
	MinDirty float64

	// MinFreed is the fraction of a segment that must be removable for the pass to rewrite it,
	// unless it has transactional records. Once the pass has deferred a segment, it keeps all later
	// tombstones, and CleanTo does not pass that segment. So run a pass without MinFreed from time
	// to time.
	//
	// Zero means that a segment is rewritten if anything in it changes.
	MinFreed float64

	// Memory limits the size in bytes of the pass's key map, whose entries take 24 bytes each. If
	// the map fills up, the pass continues with a temporary file of up to 24 bytes per record, and
	// needs another quarter of Memory and one bit per record. If the disk has no space for that
	// file, the pass ends where the map filled up, and the next pass continues from there.
	//
	// Zero means 16 MiB, enough for about 500,000 keys. The minimum is 48, enough for one key.
	Memory int

	// Throttle is called after every few hundred kilobytes read or written. It may sleep to slow
	// the pass down, which does not block other users of the log. If it returns an error, the pass
	// ends.
	//
	// Nil means no throttling.
	Throttle func(ctx context.Context, bytes int) error

	// MayMergeSegments reports whether two small segments, identified by their end offsets, may be merged.
	//
	// Nil means that they always may.
	MayMergeSegments func(end, otherEnd Offset) bool

	// UseReservedDiskSpace lets the pass write into the space that [Config].Space keeps free, so that a
	// full disk can be compacted.
	UseReservedDiskSpace bool
}

func (c CompactConfig) withDefaults() CompactConfig {
	if c.TombstoneAge <= 0 {
		c.TombstoneAge = 24 * time.Hour
	}
	if c.MinDirty <= 0 {
		c.MinDirty = 0.5
	}
	if c.Memory <= 0 {
		c.Memory = 16 << 20
	}
	c.Memory = max(c.Memory, 2*keyOffsetEntrySize) // a pass needs at least one key to make progress
	if c.Throttle == nil {
		c.Throttle = func(context.Context, int) error { return nil }
	}
	return c
}

// Compaction reports the result of a compaction pass.
type Compaction struct {
	Ran bool // false if there was too little to compact

	RecordsIn, RecordsOut int64
	BytesIn, BytesOut     int64
	Tombstones            int64 // number of tombstones removed

	// HeldBytes is the size of the expired tombstones that NeededFrom keeps. It is also set if Ran is false.
	HeldBytes int64

	// CleanTo is the offset below which the pass has seen every key. Among the records below it,
	// only the newest one of each key remains.
	CleanTo Offset
	// More is true if the pass has left work for another one, which should run immediately.
	More bool
}

// errSegmentChanged aborts a compaction pass or a timestamp lookup whose segments were truncated,
// replaced or removed concurrently.
var errSegmentChanged = errors.New("log: cut or compacted while it was read")

// Compact runs one compaction pass over the full segments below cfg.UpTo, if enough of them is
// uncompacted. It keeps the newest record of each key and removes expired tombstones. If too little
// is uncompacted, it only removes the expired tombstones. Records keep their offsets, and batches
// without records cover the removed ranges. After a crash, each segment is either unchanged or
// completely compacted.
//
// Compact removes aborted records, turns committed ones into ordinary records, and removes
// markers as it does tombstones.
//
// Calls to Compact must not run concurrently with each other, but may with all other methods. If
// ctx is done or the log is truncated, the pass stops safely and the next pass starts over.
//
// A running Compact returns soon after [Log.Close]. Do not reopen the directory until it has.
func (l *Log) Compact(ctx context.Context, now time.Time, cfg CompactConfig) (Compaction, error) {
	p := compactionPass{log: l, ctx: ctx, cfg: cfg.withDefaults(), now: now.UnixMilli()}
	if err := l.acquireMaintenanceLock(); err != nil {
		return Compaction{}, err
	}
	p.bounds, p.truncationCount = l.bounds, l.truncationCount()
	p.cfg.UpTo = min(cfg.UpTo, l.Stable(cfg.UpTo))
	l.releaseMaintenanceLock()
	p.neededFrom = p.cfg.lazyNeededFrom()
	withoutSpill := p
	withoutSpill.mustNotSpill = true
	err := p.run()
	if NoRoom(err) && p.mapOverflowed { // the temporary file did not fit, or took the space for a segment
		p = withoutSpill
		err = p.run()
	}
	if errors.Is(err, errSegmentChanged) {
		err = nil
	}
	return p.result, err
}

// A compactionPass holds the state of one call to Compact.
type compactionPass struct {
	log             *Log
	ctx             context.Context
	cfg             CompactConfig
	policy          compactionPolicy
	now             int64
	bounds          logBounds // as of the start of the pass
	truncationCount int
	onlyExpires     bool // the pass removes expired tombstones, and ignores the uncompacted records
	mustNotSpill    bool
	neededFrom      func() Offset

	mapOverflowed bool
	spill         *keySpill // nil unless the keys are in a temporary file
	redundant     redundantMarkers
	skipped       *FullError           // why a segment did not fit; nil if all did
	deferred      *compactionCandidate // the first segment that was not worth rewriting, if any
	total         compactionStats
	result        Compaction

	deleted deletedPrefix // set only by [Log.Reclaim]
}

func (p *compactionPass) run() (err error) {
	p.policy = compactionPolicy{
		segmentBytes: p.log.segmentBytes.Load(), minLagMillis: p.cfg.MinLag.Milliseconds(), minDirtyRatio: p.cfg.MinDirty,
		minFreedRatio: p.cfg.MinFreed, mayMerge: p.cfg.MayMergeSegments,
	}
	segments, described, err := p.listSegments()
	if err != nil {
		return err
	}
	chosen := p.policy.compactableSegments(described, p.cfg.UpTo, p.now)
	if p.result.Ran = p.chooseScope(chosen); !p.result.Ran {
		return nil
	}
	segments = segments[:len(chosen)]
	defer func() {
		if p.spill != nil {
			err = errors.Join(err, p.log.removeKeySpill(p.spill))
		}
	}()
	keys, err := p.buildKeyOffsetMap(segments, chosen)
	if err != nil {
		return err
	}
	c := compactionParams{
		keyOffsets: keys, spill: p.spill, now: p.now, tombstoneRetentionMillis: p.cfg.TombstoneAge.Milliseconds(), maxDecompressedBytes: MaxInflatedBytes,
		isLastBatchOfProducer: p.log.producers.isLastBatchOfProducer, isAborted: p.isAborted, redundantMarkers: p.redundant,
		neededFrom: p.neededFrom,
	}
	p.total.nextDeleteHorizon = noDeleteHorizon
	for _, g := range p.policy.groupSegmentsForMerge(chosen, keys.endOffset) {
		if err := p.compactGroup(c, segments[:len(g)], g); err != nil {
			return err
		}
		segments = segments[len(g):]
	}
	if p.skipped != nil {
		return p.endIncomplete()
	}
	return p.finish(keys.endOffset)
}

// chooseScope decides whether the pass covers the uncompacted records or only expired tombstones. It returns
// false if neither is due.
func (p *compactionPass) chooseScope(chosen []compactionCandidate) bool {
	hints := &p.log.compactionHints
	if hints.truncationCount != p.truncationCount {
		*hints = compactionHints{truncationCount: p.truncationCount}
	}
	dirtyFrom := p.bounds.compactedBelow
	if p.cfg.MinFreed > 0 { // the pass would defer the same segments again
		dirtyFrom = max(dirtyFrom, hints.examinedBelow)
	}
	horizon := p.bounds.nextDeleteHorizon
	if hints.held.bytes > 0 && p.neededFrom() <= hints.held.from { // a pass would keep them again
		horizon = hints.horizonOfUnheld
		p.result.HeldBytes = hints.held.bytes
	}
	if !p.policy.shouldCompact(chosen, dirtyFrom, horizon, p.now) {
		return false
	}
	hints.held = heldTombstones{}
	p.onlyExpires = !p.policy.shouldCompact(chosen, dirtyFrom, noDeleteHorizon, p.now)
	if !p.onlyExpires || hints.deleteHorizons == nil {
		hints.deleteHorizons = map[compactionCandidate]int64{}
	}
	if p.onlyExpires {
		p.policy.minFreedRatio = 0
	}
	return true
}

// finish ends a pass that has examined all records below end.
func (p *compactionPass) finish(end Offset) error {
	compactedBelow, horizon := end, p.total.nextDeleteHorizon
	if p.deferred != nil {
		compactedBelow = max(p.bounds.compactedBelow, p.deferred.baseOffset)
		horizon = min(horizon, p.bounds.nextDeleteHorizon) // the pass has kept expired tombstones too
		p.result.More = horizon <= p.now
	}
	if p.total.held.bytes > 0 { // so that they are removed after a restart too
		horizon = p.now
	}
	p.setResult(compactedBelow)
	if err := p.saveProgress(compactedBelow, horizon); err != nil {
		return err
	}
	if p.deferred == nil {
		p.log.compactionHints.held = p.total.held
		p.log.compactionHints.horizonOfUnheld = p.total.nextDeleteHorizon
	}
	if !p.onlyExpires {
		p.log.compactionHints.examinedBelow = end
	}
	return nil
}

// isAborted reports whether the records of b, which lies below the stable offset, must be removed
// without superseding others. That includes deleted records, whose verdict the log may not know.
func (p *compactionPass) isAborted(b Batch) (bool, error) {
	v := p.log.verdictOf(b)
	if v == verdictUnknown && b.First() >= p.log.Start() {
		return false, errSegmentChanged
	}
	return v != verdictVisible, nil
}

func (p *compactionPass) setResult(end Offset) {
	s := p.total
	p.result.RecordsIn, p.result.RecordsOut = s.recordsIn, s.recordsOut
	p.result.BytesIn, p.result.BytesOut = s.bytesIn, s.bytesOut
	p.result.Tombstones, p.result.CleanTo = s.tombstonesRemoved, end
	p.result.HeldBytes = s.held.bytes
}

// saveProgress durably records the offset that the pass has reached and the next delete horizon.
func (p *compactionPass) saveProgress(end Offset, horizon int64) error {
	if err := p.log.acquireMaintenanceLock(); err != nil {
		return err
	}
	defer p.log.releaseMaintenanceLock()
	if p.log.truncationCount() != p.truncationCount {
		return errSegmentChanged
	}
	// A pass that swaps no segment has flushed nothing, and the log must reach end after a power failure.
	if p.log.Flushed() < end {
		if err := p.log.flushAll(); err != nil {
			return err
		}
	}
	b := p.log.bounds
	b.compactedBelow, b.nextDeleteHorizon = end, horizon
	if err := p.log.saveLogBounds(b); err != nil {
		return err
	}
	return p.log.forgetAborted(end)
}

// listSegments returns the log's segments, and a description of each for the compactionPolicy.
func (p *compactionPass) listSegments() ([]*segment, []compactionCandidate, error) {
	segments, sizes, times, err := p.log.segmentStats()
	if err != nil {
		return nil, nil, err
	}
	described := make([]compactionCandidate, len(segments))
	for i, s := range segments {
		end := p.log.End()
		if i+1 < len(segments) {
			end = segments[i+1].baseOffset
		}
		described[i] = compactionCandidate{baseOffset: s.baseOffset, endOffset: end, size: sizes[i], maxTimestamp: times[i]}
	}
	return segments, described, nil
}

// buildKeyOffsetMap reads the keys of the uncompacted part of the chosen segments. If they do not fit
// into the map, it sets p.spill, or else stops where the map is full.
func (p *compactionPass) buildKeyOffsetMap(segments []*segment, chosen []compactionCandidate) (*keyOffsetMap, error) {
	// After a restore, most offsets have no record, so the size is a second limit. If compression beats
	// this ratio, the map fills up early.
	const maxRecordsPerByte = 4
	first := max(p.bounds.compactedBelow, segments[0].baseOffset)
	end := min(chosen[len(chosen)-1].endOffset, first+Offset(maxRecordsPerByte*totalSize(chosen)))
	if p.onlyExpires {
		end = first
	}
	keys := newKeyOffsetMap(p.cfg.Memory, first, end)
	keys.decompressionBudget = p.log.cfg.Memory.decompressionBudget
	if p.onlyExpires {
		return keys, nil
	}
	err := p.addKeys(keys, segments, chosen, func() error { return errEndOfScan })
	if p.mapOverflowed = errors.Is(err, errEndOfScan); !p.mapOverflowed {
		return keys, err
	}
	if p.mustNotSpill {
		p.result.More = keys.endOffset > keys.startOffset
		p.policy.minFreedRatio = 0 // the next pass must start further on
		return keys, nil
	}
	return keys, p.spillKeys(keys, segments, chosen)
}

// spillKeys starts over, and writes the keys of all chosen segments to a temporary file. That includes the
// compacted segments, because the map cannot hold the keys that supersede their records.
func (p *compactionPass) spillKeys(keys *keyOffsetMap, segments []*segment, chosen []compactionCandidate) (err error) {
	if p.spill, err = p.log.createKeySpill(keys); err != nil {
		return err
	}
	keys.clear()
	keys.startOffset, keys.endOffset = segments[0].baseOffset, segments[0].baseOffset
	p.redundant = redundantMarkers{}
	if err := p.addKeys(keys, segments, chosen, p.spill.writeRun); err != nil {
		return err
	}
	if err := p.spill.writeRun(); err != nil {
		return err
	}
	return p.spill.markSuperseded(func() error { return p.throttle(0) })
}

// addKeys adds the keys from keys.endOffset on. Whenever the map is full, it calls onFull, which must empty
// the map or return an error.
func (p *compactionPass) addKeys(keys *keyOffsetMap, segments []*segment, chosen []compactionCandidate, onFull func() error) error {
	add := func(b Batch) error {
		if b.Next() <= keys.endOffset {
			return nil
		}
		if p.cfg.DropRedundantMarkers && b.Next() > p.bounds.compactedBelow {
			p.redundant.add(b)
		}
		aborted, err := p.isAborted(b)
		if err != nil {
			return err
		}
		if aborted {
			keys.endOffset = b.Next()
			return nil
		}
		for {
			if full, err := keys.addBatch(b, MaxInflatedBytes); err != nil || !full {
				return err
			}
			if err := onFull(); err != nil {
				return err
			}
		}
	}
	for i, s := range segments {
		if chosen[i].endOffset <= keys.endOffset {
			continue
		}
		if err := p.forEachBatch(s, add); err != nil && !p.isDeletedMeanwhile(s, chosen[i], err) {
			return err
		}
		keys.endOffset = chosen[i].endOffset
	}
	return nil
}

// isDeletedMeanwhile reports whether err only means that retention has removed a segment. The pass then
// continues without it, because in a large log every pass may last longer than the oldest segment.
func (p *compactionPass) isDeletedMeanwhile(s *segment, described compactionCandidate, err error) bool {
	removed := errors.Is(err, errSegmentChanged) || p.log.isConcurrentRemovalError(s, err)
	return removed && described.endOffset <= p.log.Start() && p.log.truncationCount() == p.truncationCount
}

// forEachBatch calls each for every batch of a segment, throttling as it goes. A batch is valid
// only during the call.
func (p *compactionPass) forEachBatch(s *segment, each func(Batch) error) error {
	l := p.log
	l.mu.Lock()
	if l.state.truncationCount != p.truncationCount || s.retired {
		l.mu.Unlock()
		return errSegmentChanged
	}
	s.pin()
	e := l.state.epochs
	l.mu.Unlock()
	defer l.unpin(s)
	file, size, err := l.openPinnedSegment(s)
	if err != nil {
		return err
	}
	w := newBatchWalker(file, size, s.baseOffset, e)
	if s == p.deleted.segment {
		if err := p.deleted.skip(w, each); err != nil {
			return err
		}
	}
	throttledPos := w.filePos
	for w.filePos < size {
		b, err := w.nextBatch()
		if err != nil {
			return errorWithFileLocation(err, s.name(), w.filePos, w.nextOffset)
		}
		if err := each(b); err != nil {
			return errorWithFileLocation(err, s.name(), w.filePos-int64(len(b)), b.First())
		}
		if n := w.filePos - throttledPos; n >= scanBufferSize || w.filePos == size {
			throttledPos = w.filePos
			if err := p.throttle(int(n)); err != nil {
				return err
			}
		}
	}
	return nil
}

// throttle checks for cancellation and calls the Throttle callback.
func (p *compactionPass) throttle(bytes int) error {
	if err := p.ctx.Err(); err != nil {
		return err
	}
	return p.cfg.Throttle(p.ctx, bytes+p.spill.takeUnthrottledBytes())
}

// A compactionCandidate describes a segment to the compactionPolicy.
type compactionCandidate struct {
	baseOffset, endOffset Offset
	size                  int64 // bytes
	maxTimestamp          int64 // milliseconds since the Unix epoch
}

// A compactionPolicy decides which segments to compact and merge, and whether a pass is worthwhile.
type compactionPolicy struct {
	segmentBytes  int64   // maximum size of a merged segment
	minLagMillis  int64   // minimum age of a compactable record, in milliseconds
	minDirtyRatio float64 // minimum fraction of uncompacted bytes
	minFreedRatio float64 // minimum fraction of a segment that a rewrite must free

	mayMerge func(end, otherEnd Offset) bool // nil means always
}

// compactableSegments returns the longest prefix of segments that may be compacted. It excludes the
// last segment, which is the active one, any segment with an offset at or above upTo, which may
// still be truncated, and any segment with a record younger than minLagMillis, within which readers
// are guaranteed to see every record.
func (p compactionPolicy) compactableSegments(segments []compactionCandidate, upTo Offset, now int64) []compactionCandidate {
	for i, s := range segments {
		young := p.minLagMillis > 0 && s.maxTimestamp > now-p.minLagMillis
		if i == len(segments)-1 || s.endOffset > upTo || young {
			return segments[:i]
		}
	}
	return nil
}

// shouldCompact reports whether a pass over the compactable segments justifies its I/O: either
// enough of their bytes lie above cleanTo, where the last pass ended, or a tombstone's horizon has
// passed.
func (p compactionPolicy) shouldCompact(segments []compactionCandidate, cleanTo Offset, nextHorizon, now int64) bool {
	var dirty, all int64
	for _, s := range segments {
		all += s.size
		if s.endOffset > cleanTo {
			dirty += s.size
		}
	}
	if all == 0 {
		return false
	}
	return dirty > 0 && float64(dirty) >= p.minDirtyRatio*float64(all) || nextHorizon <= now
}

// groupSegmentsForMerge divides the segments that begin below end into groups of adjacent segments,
// oldest first. Each group is rewritten into one segment. A group of several segments stays within
// the segment size and the offset range of an index entry, although adding delete horizons may make
// the output slightly larger.
func (p compactionPolicy) groupSegmentsForMerge(segments []compactionCandidate, end Offset) [][]compactionCandidate {
	var groups [][]compactionCandidate
	first, size := 0, int64(0)
	for i, s := range segments {
		if s.baseOffset >= end {
			segments = segments[:i]
			break
		}
		apart := p.mayMerge != nil && !p.mayMerge(segments[first].endOffset, s.endOffset)
		if i > first && (apart || size+s.size > p.segmentBytes || s.endOffset-1-segments[first].baseOffset > math.MaxInt32) {
			groups = append(groups, segments[first:i:i])
			first, size = i, 0
		}
		size += s.size
	}
	if first < len(segments) {
		groups = append(groups, segments[first:len(segments):len(segments)])
	}
	return groups
}
