package log

import (
	"context"
	"encoding/binary"
	"iter"
	"math"

	"github.com/samsalog/samsa/log/batchheader"
)

// compactionParams holds the inputs for rewriting batches in one compaction pass.
//
// Compaction keeps the last record of each key (KIP-534), at its original offset. A pass has three
// steps:
//
//  1. It builds a [keyOffsetMap] of the uncompacted part of the log, or a [keySpill] if that is too large.
//  2. It compacts everything from the start of the log to the end of that map, one group of
//     segments at a time, oldest first. Each group durably replaces its originals before the next
//     one does, so a tombstone is removed only after the earlier records that it deletes.
//  3. It records the end of the map, where the next pass begins.
//
// Records without a key are kept, because nothing supersedes them. A tombstone supersedes earlier
// records like any other value. The first pass over a tombstone stores a delete horizon in its
// batch header, and a pass at or after that time removes it. A reader that gets from a record to
// its tombstone before the horizon misses no deletion. For slower replicas, see
// compactionStats.tombstonesRemovedBelow.
//
// A pass resolves the transactional batches below the end of its map: it removes the records of an
// aborted one, and clears the transactional bit of a committed one. No batch then depends on the
// marker, which expires like a tombstone, because a slower replica may still need it.
//
// The offset ranges of batches stay contiguous: if all records of a batch are removed, a
// [gapFillerBatch] covers its offsets.
type compactionParams struct {
	keyOffsets *keyOffsetMap
	spill      *keySpill // if not nil, keyOffsets holds only the keys of one of its runs at a time
	now        int64     // milliseconds since the Unix epoch

	// tombstoneRetentionMillis is how long a tombstone is kept after the first pass over it, in
	// milliseconds.
	tombstoneRetentionMillis int64

	// isLastBatchOfProducer reports whether a batch is the last one of an active producer. The
	// header of such a batch is kept even if its records are not, because recovery derives the
	// producer's next sequence from it. Nil means that no producer is active.
	isLastBatchOfProducer func(Batch) bool

	// isAborted reports whether a transactional batch was aborted. Nil means that none was.
	isAborted func(Batch) (bool, error)

	// redundantMarkers are removed without a delete horizon.
	redundantMarkers redundantMarkers

	// copyOnly is set for [Log.Reclaim], which changes no batch that it reads.
	copyOnly bool

	// keepTombstones means that no tombstone or marker is removed or gets a delete horizon.
	keepTombstones bool

	// neededFrom returns the offset from which expired tombstones stay. It may block. Nil means that none stay.
	neededFrom func() Offset

	// maxDecompressedBytes is the maximum decompressed size of a batch's records. Rewriting never
	// grows a batch beyond it.
	maxDecompressedBytes int
}

// compactionStats holds the statistics of a pass, or of one group in it.
type compactionStats struct {
	recordsIn, recordsOut int64
	bytesIn, bytesOut     int64

	outputDiffers     bool  // the output differs from the input
	resolvedBatches   int64 // transactional batches that were removed or became ordinary ones
	tombstonesRemoved int64 // removed because their horizon has passed

	// tombstonesRemovedBelow is the offset after the last removed tombstone or marker, or 0.
	// A replica whose log ends below it may hold records that those tombstones deleted. It will
	// never see the tombstones, so it must rebuild its log. tombstonesRemovedBelow must therefore
	// be durable before the rewritten segments replace their originals.
	tombstonesRemovedBelow Offset

	// nextDeleteHorizon is the earliest time at which another pass can remove a tombstone, or
	// noDeleteHorizon. It ignores those in held.
	nextDeleteHorizon int64

	held heldTombstones
}

const noDeleteHorizon int64 = math.MaxInt64

// add merges o into s.
func (s *compactionStats) add(o compactionStats) {
	s.recordsIn += o.recordsIn
	s.recordsOut += o.recordsOut
	s.bytesIn += o.bytesIn
	s.bytesOut += o.bytesOut
	s.outputDiffers = s.outputDiffers || o.outputDiffers
	s.resolvedBatches += o.resolvedBatches
	s.tombstonesRemoved += o.tombstonesRemoved
	s.tombstonesRemovedBelow = max(s.tombstonesRemovedBelow, o.tombstonesRemovedBelow)
	s.nextDeleteHorizon = min(s.nextDeleteHorizon, o.nextDeleteHorizon)
	s.held.add(o.held)
}

// A batchCompactor turns the batches of adjacent segments into those of one compacted segment. It
// streams, buffering at most one input batch and one gapFillerBatch.
type batchCompactor struct {
	compactionParams
	stats         compactionStats
	inputSize     int64 // total size of the input batches
	maxOutputSize int64 // size to which delete horizons may grow the output

	nextOffset Offset // expected first offset of the next batch
	lastEpoch  Epoch  // epoch of the previous batch
	gapFiller  gapFillerBatch
	holdFrom   Offset // the result of neededFrom, once a batch has expired tombstones

	keptRecordsBuf, rebasedRecordsBuf []byte // record buffers, reused between batches
}

// newBatchCompactor returns a compactor for size bytes of batches that start at offset first.
func newBatchCompactor(c compactionParams, first Offset, size int64) *batchCompactor {
	return &batchCompactor{
		compactionParams: c, nextOffset: first, lastEpoch: NoEpoch, inputSize: size, holdFrom: math.MaxInt64,
		stats:         compactionStats{nextDeleteHorizon: noDeleteHorizon},
		maxOutputSize: math.MaxInt32, // every position must fit into an index entry
	}
}

// compactBatch appends the compacted form of b to dst, after any pending filler. It may append
// nothing. Batches must be passed in order and without gaps. Each is validated first, so that
// corrupt data never gets a new checksum. After an error the entire output must be discarded.
func (r *batchCompactor) compactBatch(dst []byte, b Batch) ([]byte, error) {
	if err := r.validateAndCountInput(b); err != nil {
		return dst, err
	}
	switch {
	case r.copyOnly:
		r.stats.outputDiffers = true // the input lacks the segment's deleted prefix
		return r.appendUnchanged(dst, b), nil
	case b.Count() == 0 && !b.Control():
		if len(b) != BatchOverhead {
			return dst, corruptBatchError("bytes behind the last record")
		}
		if r.mustKeepProducerHeader(b) && !b.Transactional() {
			return r.appendUnchanged(dst, b), nil
		}
		return r.removeRecords(dst, b), nil
	case b.First() >= r.keyOffsets.endOffset:
		return r.appendUnchanged(dst, b), nil
	case b.Control():
		return r.compactControlBatch(dst, b)
	case b.Transactional() && r.isAborted != nil:
		r.stats.resolvedBatches++
		if aborted, err := r.isAborted(b); err != nil {
			return dst, err
		} else if aborted {
			return r.removeRecords(dst, b), nil
		}
	}
	if r.neededFrom != nil && r.deleteHorizonPassed(b) { // before the decompression takes memory that others wait for
		r.holdFrom = r.neededFrom()
	}
	err := r.keyOffsets.decompressionBudget.withDecompressedRecords(context.Background(), b, r.maxDecompressedBytes, func(records []byte) (err error) {
		dst, err = r.compactRecords(dst, b, records)
		return err
	})
	return dst, err
}

// compactRecords implements compactBatch for the decompressed records of b.
func (r *batchCompactor) compactRecords(dst []byte, b Batch, records []byte) ([]byte, error) {
	s, err := r.filterBatch(b, records)
	switch {
	case err != nil:
		return dst, err
	case s.keptCount > 0:
		return r.appendFiltered(dst, b, s)
	}
	return r.removeRecords(dst, b), nil
}

// compactControlBatch treats a marker like a tombstone, and keeps any other control batch.
func (r *batchCompactor) compactControlBatch(dst []byte, b Batch) ([]byte, error) {
	m, ok := b.Marker()
	if !ok || b.Count() != 1 || r.keepTombstones {
		return r.appendUnchanged(dst, b), nil
	}
	if r.redundantMarkers.contains(m, b.First()) {
		return r.replaceWithGapFiller(dst, b), nil
	}
	if r.deleteHorizonPassed(b) && !r.mustKeepProducerHeader(b) {
		r.stats.tombstonesRemovedBelow = max(r.stats.tombstonesRemovedBelow, b.Next())
		return r.replaceWithGapFiller(dst, b), nil
	}
	records := b[BatchOverhead:]
	for _, err := range scanRecordMetadata(b, records) {
		if err != nil {
			return dst, err
		}
	}
	return r.appendFiltered(dst, b, filteredRecords{records: records, keptCount: 1, keptTombstones: 1, maxTimestamp: b.MaxTimestamp()})
}

// removeRecords replaces b with a filler, or with its header if its producer needs that.
func (r *batchCompactor) removeRecords(dst []byte, b Batch) []byte {
	if r.mustKeepProducerHeader(b) {
		return r.appendHeaderOnly(dst, b)
	}
	return r.replaceWithGapFiller(dst, b)
}

// finish appends the pending filler, if any. It must be the last call.
func (r *batchCompactor) finish(dst []byte) []byte { return r.flushGapFiller(dst) }

// validateAndCountInput verifies that b is intact and follows the previous batch, and counts it as
// input.
func (r *batchCompactor) validateAndCountInput(b Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	switch {
	case b.First() != r.nextOffset:
		return corruptBatchError("offset")
	case b.Epoch() < r.lastEpoch:
		return corruptBatchError("epoch")
	}
	r.nextOffset, r.lastEpoch = b.Next(), b.Epoch()
	r.stats.recordsIn += int64(b.Count())
	r.stats.bytesIn += int64(len(b))
	return nil
}

func (r *batchCompactor) mustKeepProducerHeader(b Batch) bool {
	return b.ProducerID() >= 0 && r.isLastBatchOfProducer != nil && r.isLastBatchOfProducer(b)
}

// appendUnchanged appends b to dst as it is.
func (r *batchCompactor) appendUnchanged(dst []byte, b Batch) []byte {
	dst = r.flushGapFiller(dst)
	return r.addOutputToStats(append(dst, b...), len(dst))
}

// addOutputToStats adds the batch at dst[at:] to the statistics and returns dst.
func (r *batchCompactor) addOutputToStats(dst []byte, at int) []byte {
	r.stats.bytesOut += int64(len(dst) - at)
	r.stats.recordsOut += int64(Batch(dst[at:]).Count())
	return dst
}

// A recordMetadata holds the fields of a record that compaction and lookups need.
type recordMetadata struct {
	startPos, endPos int // byte range of the record within the batch's decompressed records
	offset           Offset
	timestamp        int64
	key              []byte // nil if the record has no key
	tombstone        bool
}

// scanRecordMetadata iterates over the records of b, given in decompressed form. An error ends the
// iteration and matches [ErrCorrupt].
func scanRecordMetadata(b Batch, records []byte) iter.Seq2[recordMetadata, error] {
	return func(yield func(recordMetadata, error) bool) {
		rest, last := records, int64(-1)
		for range b.Count() {
			body, after, ok := cutRecord(rest)
			if !ok {
				yield(recordMetadata{}, corruptBatchError("record length"))
				return
			}
			p := recordParser{unreadBytes: body, wellFormed: len(body) > 0}
			p.skip(1) // attributes: unused
			h := recordMetadata{startPos: len(records) - len(rest), endPos: len(records) - len(after)}
			h.timestamp = b.BaseTimestamp() + p.readVarint()
			delta := p.readVarint()
			h.key = p.readBytes()
			h.tombstone = p.readBytes() == nil
			for range p.readHeaderCount() {
				p.wellFormed = p.readBytes() != nil // a header must have a key
				p.readBytes()
			}
			if !p.wellFormed || len(p.unreadBytes) != 0 || delta <= last || delta > int64(b.lastOffsetDelta()) {
				yield(recordMetadata{}, corruptBatchError("record"))
				return
			}
			h.offset = b.First() + Offset(delta)
			if !yield(h, nil) {
				return
			}
			rest, last = after, delta
		}
		if len(rest) != 0 {
			yield(recordMetadata{}, corruptBatchError("bytes behind the last record"))
		}
	}
}

// filteredRecords holds the records of a batch that survive compaction.
type filteredRecords struct {
	records        []byte
	keptCount      int
	droppedCount   int
	keptTombstones int   // surviving tombstones, which need a delete horizon
	maxTimestamp   int64 // maximum timestamp of the surviving records
}

// filterBatch drops the superseded records and expired tombstones of b.
func (r *batchCompactor) filterBatch(b Batch, records []byte) (filteredRecords, error) {
	s := filteredRecords{}
	expired := r.deleteHorizonPassed(b)
	kept, copied := r.keptRecordsBuf[:0], 0 // records[:copied] has been dropped or appended to kept
	for h, err := range scanRecordMetadata(b, records) {
		if err != nil {
			return filteredRecords{}, err
		}
		if err := r.spill.loadRunOf(h.offset); err != nil {
			return filteredRecords{}, err
		}
		drop := false
		switch {
		case h.tombstone && r.keepTombstones:
		case h.tombstone && expired && r.isOnlyRecordOfKey(h):
			if h.offset >= r.holdFrom {
				r.stats.held.add(heldTombstones{from: h.offset, bytes: int64(h.endPos - h.startPos)})
				break
			}
			drop = true
			r.stats.tombstonesRemoved++
			r.stats.tombstonesRemovedBelow = max(r.stats.tombstonesRemovedBelow, h.offset+1)
		case r.isSuperseded(h):
			drop = true
		}
		if drop {
			s.droppedCount++
			kept, copied = append(kept, records[copied:h.startPos]...), h.endPos
			continue
		}
		if s.keptCount == 0 || h.timestamp > s.maxTimestamp {
			s.maxTimestamp = h.timestamp
		}
		s.keptCount++
		if h.tombstone && h.key != nil {
			s.keptTombstones++
		}
	}
	s.records = records
	if s.droppedCount > 0 {
		r.keptRecordsBuf = append(kept, records[copied:]...)
		s.records = r.keptRecordsBuf
	}
	return s, nil
}

// isSuperseded reports whether a later record has the same key as h.
func (r *batchCompactor) isSuperseded(h recordMetadata) bool {
	if h.key == nil {
		return false
	}
	last, ok := r.keyOffsets.lastOffsetOf(h.key)
	return ok && last > h.offset
}

// isOnlyRecordOfKey reports whether h is the last record of its key and this pass leaves no earlier
// record of that key. Only then may a tombstone be removed.
func (r *batchCompactor) isOnlyRecordOfKey(h recordMetadata) bool {
	if h.key == nil || h.offset >= r.keyOffsets.endOffset {
		return false
	}
	last, ok := r.keyOffsets.lastOffsetOf(h.key)
	return ok && last == h.offset || !ok && h.offset < r.keyOffsets.startOffset
}

// deleteHorizonPassed reports whether the tombstones of b have expired.
func (r *batchCompactor) deleteHorizonPassed(b Batch) bool {
	return b.Attributes()&batchheader.AttrDeleteHorizon != 0 && b.BaseTimestamp() <= r.now
}

// appendFiltered appends b with only its surviving records, and sets a delete horizon if needed.
func (r *batchCompactor) appendFiltered(dst []byte, b Batch, s filteredRecords) ([]byte, error) {
	attrs, base, latest := b.Attributes(), b.BaseTimestamp(), s.maxTimestamp
	if !b.Control() {
		attrs &^= batchheader.AttrTransactional
	}
	if s.keptTombstones > 0 && attrs&batchheader.AttrDeleteHorizon == 0 && !r.keepTombstones {
		if horizon, ok := r.setDeleteHorizon(b, &s); ok {
			attrs, base = attrs|batchheader.AttrDeleteHorizon, horizon
		}
	}
	if s.keptTombstones > 0 && attrs&batchheader.AttrDeleteHorizon != 0 && !r.deleteHorizonPassed(b) {
		r.stats.nextDeleteHorizon = min(r.stats.nextDeleteHorizon, base)
	}
	if s.droppedCount == 0 && attrs == b.Attributes() {
		return r.appendUnchanged(dst, b), nil
	}
	if attrs&batchheader.AttrLogAppendTime != 0 {
		latest = b.MaxTimestamp() // with log append time, this is every record's timestamp
	}
	dst = r.flushGapFiller(dst)
	at := len(dst)
	dst = append(dst, b[:BatchOverhead]...)
	if s.droppedCount == 0 && attrs == b.Attributes()&^batchheader.AttrTransactional {
		dst = append(dst, b[BatchOverhead:]...) // only the header changes, so do not compress again
	} else if packed, smaller := compressIfSmaller(b.Compression(), dst, s.records); smaller {
		dst = packed
	} else {
		attrs &^= batchheader.AttrCodecMask
		dst = append(dst, s.records...)
	}
	h := Batch(dst[at:])
	binary.BigEndian.PutUint32(h[batchheader.LengthPos:], uint32(len(h)-batchheader.LengthFieldEnd))
	binary.BigEndian.PutUint16(h[batchheader.AttributesPos:], attrs)
	binary.BigEndian.PutUint64(h[batchheader.BaseTimestampPos:], uint64(base))
	binary.BigEndian.PutUint64(h[batchheader.MaxTimestampPos:], uint64(latest))
	binary.BigEndian.PutUint32(h[batchheader.RecordCountPos:], uint32(s.keptCount))
	batchheader.UpdateChecksum(h)
	r.stats.outputDiffers = true
	return r.addOutputToStats(dst, at), nil
}

// setDeleteHorizon chooses a delete horizon for b and re-encodes the timestamps in s relative to
// it, because the horizon replaces the base timestamp. That makes the records larger. If the batch
// or the segment would exceed its size limit, ok is false, and the batch keeps its tombstones until
// it has shrunk.
func (r *batchCompactor) setDeleteHorizon(b Batch, s *filteredRecords) (horizon int64, ok bool) {
	horizon = r.now + min(max(r.tombstoneRetentionMillis, 0), noDeleteHorizon-max(r.now, 0))
	r.rebasedRecordsBuf = shiftTimestampDeltas(r.rebasedRecordsBuf[:0], s.records, b.BaseTimestamp()-horizon)
	n := len(r.rebasedRecordsBuf)
	remaining := r.inputSize - r.stats.bytesIn // remaining input, which may be output unchanged
	if n > r.maxDecompressedBytes || r.stats.bytesOut+2*BatchOverhead+int64(n)+remaining > r.maxOutputSize {
		return 0, false
	}
	s.records = r.rebasedRecordsBuf
	return horizon, true
}

// shiftTimestampDeltas appends records to dst, adding by to each timestamp delta.
func shiftTimestampDeltas(dst, records []byte, by int64) []byte {
	for len(records) > 0 {
		body, rest, _ := cutRecord(records)
		delta, n := decodeVarint(body[1:])
		delta += by
		dst = binary.AppendVarint(dst, int64(len(body)-n+varintSize(delta)))
		dst = binary.AppendVarint(append(dst, body[0]), delta)
		dst = append(dst, body[1+n:]...)
		records = rest
	}
	return dst
}

// CheckKeys verifies that every record has a key, as a compacted log requires. Otherwise the error
// matches [ErrCorrupt]. b must have passed [Batch.Check].
func (b Batch) CheckKeys() error {
	records, err := b.recordBytes()
	if err != nil {
		return err
	}
	for r, err := range scanRecordMetadata(b, records) {
		if err != nil {
			return err
		}
		if r.key == nil {
			return corruptBatchError("a record without a key")
		}
	}
	return nil
}

// A gapFillerBatch is a batch without records that covers the offsets of removed records, so that
// every batch in a log begins where the previous one ends. It has the epoch of those offsets, no
// producer, no attributes, and -1 for both timestamps.
//
// Consecutive fillers of the same epoch are merged as far as the offset delta allows, so the
// batchCompactor keeps the newest filler pending until another kind of batch follows.
//
// A compacted log thus keeps one header for each leader epoch that had records, such as each run of a
// single broker. Replicas need those to compare their logs by epoch.
type gapFillerBatch struct {
	header         [BatchOverhead]byte
	awaitingOutput bool
}

// replaceWithGapFiller extends the pending filler over the offsets of b, or starts a new one.
func (r *batchCompactor) replaceWithGapFiller(dst []byte, b Batch) []byte {
	f := &r.gapFiller
	first := b.First()
	if f.awaitingOutput {
		h := Batch(f.header[:])
		if h.Epoch() == b.Epoch() && b.Last()-h.First() <= math.MaxInt32 {
			r.stats.outputDiffers = true
			f.setOffsetRange(h.First(), b.Last(), b.Epoch())
			return dst
		}
		dst = r.flushGapFiller(dst)
	}
	f.setOffsetRange(first, b.Last(), b.Epoch())
	r.stats.outputDiffers = r.stats.outputDiffers || string(b) != string(f.header[:])
	return dst
}

// Rest returns a batch without records that covers the offsets of b starting at from. A follower
// needs it when its log ends in the middle of b, which can happen because compaction merges several
// emptied batches into one.
//
// Rest returns false if b has records or a producer ID, or is a control batch. It also returns
// false unless b.First() < from <= b.Last().
func (b Batch) Rest(from Offset) (Batch, bool) {
	if b.Count() != 0 || b.ProducerID() >= 0 || b.Control() || from <= b.First() || from >= b.Next() {
		return nil, false
	}
	var f gapFillerBatch
	f.setOffsetRange(from, b.Last(), b.Epoch())
	return f.header[:], true
}

// flushGapFiller appends the pending filler, if any.
func (r *batchCompactor) flushGapFiller(dst []byte) []byte {
	if !r.gapFiller.awaitingOutput {
		return dst
	}
	r.gapFiller.awaitingOutput = false
	return r.addOutputToStats(append(dst, r.gapFiller.header[:]...), len(dst))
}

// appendHeaderOnly appends the header of b without its records. The maximum timestamp is kept, and
// the codec, the delete horizon and the transactional bit are cleared.
func (r *batchCompactor) appendHeaderOnly(dst []byte, b Batch) []byte {
	dst = r.flushGapFiller(dst)
	at := len(dst)
	dst = append(dst, b[:BatchOverhead]...)
	h := Batch(dst[at:])
	binary.BigEndian.PutUint32(h[batchheader.LengthPos:], batchheader.MinLength)
	binary.BigEndian.PutUint16(h[batchheader.AttributesPos:], b.Attributes()&^(batchheader.AttrCodecMask|batchheader.AttrDeleteHorizon|batchheader.AttrTransactional))
	binary.BigEndian.PutUint64(h[batchheader.BaseTimestampPos:], ^uint64(0))
	binary.BigEndian.PutUint32(h[batchheader.RecordCountPos:], 0)
	batchheader.UpdateChecksum(h)
	r.stats.outputDiffers = true
	return r.addOutputToStats(dst, at)
}

func (f *gapFillerBatch) setOffsetRange(first, last Offset, epoch Epoch) {
	Batch(f.header[:]).makeFiller(first, last, epoch)
	f.awaitingOutput = true
}

// makeFiller overwrites b, which has the size of a header, with a filler.
func (b Batch) makeFiller(first, last Offset, epoch Epoch) {
	b.Place(first, epoch)
	binary.BigEndian.PutUint32(b[batchheader.LastOffsetDeltaPos:], uint32(last-first))
	batchheader.MakeFiller(b)
}
