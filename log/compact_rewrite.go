package log

import (
	"context"
	"encoding/binary"
	"iter"
	"math"
)

// compactParams holds the inputs for rewriting batches in one compaction pass.
//
// Compaction keeps the last record of each key (KIP-534), at its original offset. A pass has three
// steps:
//
//  1. It builds a [keyMap] of the uncompacted part of the log.
//  2. It rewrites everything from the start of the log to the end of that map, one group of
//     segments at a time, oldest first. Each group durably replaces its originals before the next
//     one does, so a tombstone is removed only after the earlier records that it deletes.
//  3. It records the end of the map, where the next pass begins.
//
// Records without a key are kept, because nothing supersedes them. A tombstone supersedes earlier
// records like any other value. The first pass over a tombstone stores a delete horizon in its
// batch header, and a pass at or after that time removes it. A reader that gets from a record to
// its tombstone before the horizon misses no deletion. For slower replicas, see
// compactStats.removedBelow.
//
// The offset ranges of batches stay contiguous: if all records of a batch are removed, a [filler]
// covers its offsets.
type compactParams struct {
	keys *keyMap
	now  int64 // milliseconds since the Unix epoch

	// tombstoneAge is how long a tombstone is kept after the first pass over it, in milliseconds.
	tombstoneAge int64

	// isProducersLast reports whether a batch is the last one of an active producer. The header of
	// such a batch is kept even if its records are not, because recovery derives the producer's
	// next sequence from it. Nil means that no producer is active.
	isProducersLast func(Batch) bool

	// limit is the maximum decompressed size of a batch's records. Rewriting never grows a batch
	// beyond it.
	limit int
}

// compactStats holds the statistics of a pass, or of one group in it.
type compactStats struct {
	recordsIn, recordsOut int64
	bytesIn, bytesOut     int64

	changed    bool  // the output differs from the input
	tombstones int64 // removed because their horizon has passed

	// removedBelow is the offset after the last removed tombstone, or 0 if there is none. A replica
	// whose log ends below it may hold records that those tombstones deleted. It will never see the
	// tombstones, so it must rebuild its log. removedBelow must therefore be durable before the
	// rewritten segments replace their originals.
	removedBelow Offset

	// nextHorizon is the earliest time at which another pass can remove a tombstone, or noHorizon.
	nextHorizon int64
}

const noHorizon int64 = math.MaxInt64

// add merges o into s.
func (s *compactStats) add(o compactStats) {
	s.recordsIn += o.recordsIn
	s.recordsOut += o.recordsOut
	s.bytesIn += o.bytesIn
	s.bytesOut += o.bytesOut
	s.changed = s.changed || o.changed
	s.tombstones += o.tombstones
	s.removedBelow = max(s.removedBelow, o.removedBelow)
	s.nextHorizon = min(s.nextHorizon, o.nextHorizon)
}

// A rewriter turns the batches of adjacent segments into those of one compacted segment. It
// streams, buffering at most one batch and one filler.
type rewriter struct {
	compactParams
	stats         compactStats
	inputSize     int64 // total size of the input batches
	maxOutputSize int64 // size to which delete horizons may grow the output

	next   Offset // expected first offset of the next batch
	epoch  Epoch  // epoch of the previous batch
	filler filler

	keptBuf, shiftedBuf []byte // record buffers, reused between batches
}

// newRewriter returns a rewriter for size bytes of batches that start at offset first.
func newRewriter(c compactParams, first Offset, size int64) *rewriter {
	return &rewriter{
		compactParams: c, next: first, epoch: NoEpoch, inputSize: size,
		stats:         compactStats{nextHorizon: noHorizon},
		maxOutputSize: math.MaxInt32, // every position must fit into an index entry
	}
}

// rewrite appends the compacted form of b to dst, after any pending filler. It may append nothing.
// Batches must be passed in order and without gaps. Each is validated first, so that corrupt data
// never gets a new checksum. After an error the entire output must be discarded.
func (r *rewriter) rewrite(dst []byte, b Batch) ([]byte, error) {
	if err := r.acceptBatch(b); err != nil {
		return dst, err
	}
	control := b.Attributes()&attrControl != 0
	switch {
	case b.Count() == 0 && !control:
		if len(b) != BatchOverhead {
			return dst, badBatch("bytes behind the last record")
		}
		if r.isLastOfProducer(b) {
			return r.appendUnchanged(dst, b), nil
		}
		return r.replaceWithFiller(dst, b), nil
	case control, b.First() >= r.keys.end:
		return r.appendUnchanged(dst, b), nil
	}
	err := r.keys.inflateBudget.withRecords(context.Background(), b, r.limit, func(records []byte) (err error) {
		dst, err = r.rewriteRecords(dst, b, records)
		return err
	})
	return dst, err
}

// rewriteRecords implements rewrite for the decompressed records of b.
func (r *rewriter) rewriteRecords(dst []byte, b Batch, records []byte) ([]byte, error) {
	s, err := r.filterBatch(b, records)
	switch {
	case err != nil:
		return dst, err
	case s.count > 0:
		return r.appendFiltered(dst, b, s)
	case r.isLastOfProducer(b):
		return r.appendEmptied(dst, b), nil
	}
	return r.replaceWithFiller(dst, b), nil
}

// finish appends the pending filler, if any. It must be the last call.
func (r *rewriter) finish(dst []byte) []byte { return r.flushFiller(dst) }

// acceptBatch verifies that b is intact and follows the previous batch, and counts it as input.
func (r *rewriter) acceptBatch(b Batch) error {
	if err := b.Check(); err != nil {
		return err
	}
	switch {
	case b.First() != r.next:
		return badBatch("offset")
	case b.Epoch() < r.epoch:
		return badBatch("epoch")
	}
	r.next, r.epoch = b.Next(), b.Epoch()
	r.stats.recordsIn += int64(b.Count())
	r.stats.bytesIn += int64(len(b))
	return nil
}

func (r *rewriter) isLastOfProducer(b Batch) bool {
	return b.ProducerID() >= 0 && r.isProducersLast != nil && r.isProducersLast(b)
}

// appendUnchanged appends b to dst as it is.
func (r *rewriter) appendUnchanged(dst []byte, b Batch) []byte {
	dst = r.flushFiller(dst)
	return r.countOutput(append(dst, b...), len(dst))
}

// countOutput adds the batch at dst[at:] to the statistics and returns dst.
func (r *rewriter) countOutput(dst []byte, at int) []byte {
	r.stats.bytesOut += int64(len(dst) - at)
	r.stats.recordsOut += int64(Batch(dst[at:]).Count())
	return dst
}

// A recordHead holds the fields of a record that compaction and lookups need.
type recordHead struct {
	start, end int // byte range of the record within the batch's decompressed records
	offset     Offset
	time       int64
	key        []byte // nil if the record has no key
	tombstone  bool
}

// recordHeads iterates over the records of b, given in decompressed form. An error ends the
// iteration and matches [ErrCorrupt].
func recordHeads(b Batch, records []byte) iter.Seq2[recordHead, error] {
	return func(yield func(recordHead, error) bool) {
		rest, last := records, int64(-1)
		for range b.Count() {
			body, after, ok := cutRecord(rest)
			if !ok {
				yield(recordHead{}, badBatch("record length"))
				return
			}
			p := recordParser{rest: body, ok: len(body) > 0}
			p.skip(1) // attributes: unused
			h := recordHead{start: len(records) - len(rest), end: len(records) - len(after)}
			h.time = b.BaseTimestamp() + p.varint()
			delta := p.varint()
			h.key = p.bytes()
			h.tombstone = p.bytes() == nil
			for range p.count() {
				p.ok = p.bytes() != nil // a header must have a key
				p.bytes()
			}
			if !p.ok || len(p.rest) != 0 || delta <= last || delta > int64(b.lastDelta()) {
				yield(recordHead{}, badBatch("record"))
				return
			}
			h.offset = b.First() + Offset(delta)
			if !yield(h, nil) {
				return
			}
			rest, last = after, delta
		}
		if len(rest) != 0 {
			yield(recordHead{}, badBatch("bytes behind the last record"))
		}
	}
}

// filteredRecords holds the records of a batch that survive compaction.
type filteredRecords struct {
	records      []byte
	count        int
	dropped      int
	tombstones   int   // surviving tombstones, which need a delete horizon
	maxTimestamp int64 // maximum timestamp of the surviving records
}

// filterBatch drops the superseded records and expired tombstones of b.
func (r *rewriter) filterBatch(b Batch, records []byte) (filteredRecords, error) {
	s := filteredRecords{}
	expired := r.horizonPassed(b)
	kept, copied := r.keptBuf[:0], 0 // records[:copied] has been dropped or appended to kept
	for h, err := range recordHeads(b, records) {
		if err != nil {
			return filteredRecords{}, err
		}
		drop := h.tombstone && expired && r.isOnlyVersion(h)
		switch {
		case drop:
			r.stats.tombstones++
			r.stats.removedBelow = max(r.stats.removedBelow, h.offset+1)
		case r.superseded(h):
			drop = true
		}
		if drop {
			s.dropped++
			kept, copied = append(kept, records[copied:h.start]...), h.end
			continue
		}
		if s.count == 0 || h.time > s.maxTimestamp {
			s.maxTimestamp = h.time
		}
		s.count++
		if h.tombstone && h.key != nil {
			s.tombstones++
		}
	}
	s.records = records
	if s.dropped > 0 {
		r.keptBuf = append(kept, records[copied:]...)
		s.records = r.keptBuf
	}
	return s, nil
}

// superseded reports whether a later record has the same key as h.
func (r *rewriter) superseded(h recordHead) bool {
	if h.key == nil {
		return false
	}
	last, ok := r.keys.find(h.key)
	return ok && last > h.offset
}

// isOnlyVersion reports whether h is the last record of its key and this pass leaves no earlier
// record of that key. Only then may a tombstone be removed.
func (r *rewriter) isOnlyVersion(h recordHead) bool {
	if h.key == nil || h.offset >= r.keys.end {
		return false
	}
	last, ok := r.keys.find(h.key)
	return ok && last == h.offset || !ok && h.offset < r.keys.start
}

// horizonPassed reports whether the tombstones of b have expired. Transactional tombstones never
// do: they are not in the key map, so the records that they delete are still there.
func (r *rewriter) horizonPassed(b Batch) bool {
	return b.Attributes()&(attrDeleteHorizon|attrTransactional) == attrDeleteHorizon && b.BaseTimestamp() <= r.now
}

// appendFiltered appends b with only its surviving records, and sets a delete horizon if needed.
func (r *rewriter) appendFiltered(dst []byte, b Batch, s filteredRecords) ([]byte, error) {
	attrs, base, latest := b.Attributes(), b.BaseTimestamp(), s.maxTimestamp
	if s.tombstones > 0 && attrs&(attrDeleteHorizon|attrTransactional) == 0 {
		if horizon, ok := r.setHorizon(b, &s); ok {
			attrs, base = attrs|attrDeleteHorizon, horizon
		}
	}
	if s.tombstones > 0 && attrs&(attrDeleteHorizon|attrTransactional) == attrDeleteHorizon && !r.horizonPassed(b) {
		r.stats.nextHorizon = min(r.stats.nextHorizon, base)
	}
	if s.dropped == 0 && attrs == b.Attributes() {
		return r.appendUnchanged(dst, b), nil
	}
	if attrs&attrAppendTime != 0 {
		latest = b.MaxTimestamp() // with log append time, this is every record's timestamp
	}
	dst = r.flushFiller(dst)
	at := len(dst)
	dst = append(dst, b[:BatchOverhead]...)
	if packed, smaller := deflate(b.Compression(), dst, s.records); smaller {
		dst = packed
	} else {
		attrs &^= attrCodec
		dst = append(dst, s.records...)
	}
	h := Batch(dst[at:])
	binary.BigEndian.PutUint32(h[atLength:], uint32(len(h)-lengthEnd))
	binary.BigEndian.PutUint16(h[atAttrs:], attrs)
	binary.BigEndian.PutUint64(h[atBaseTimestamp:], uint64(base))
	binary.BigEndian.PutUint64(h[atMaxTimestamp:], uint64(latest))
	binary.BigEndian.PutUint32(h[atCount:], uint32(s.count))
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	r.stats.changed = true
	return r.countOutput(dst, at), nil
}

// setHorizon chooses a delete horizon for b and re-encodes the timestamps in s relative to it,
// because the horizon replaces the base timestamp. That makes the records larger. If the batch or
// the segment would exceed its size limit, ok is false, and the batch keeps its tombstones until it
// has shrunk.
func (r *rewriter) setHorizon(b Batch, s *filteredRecords) (horizon int64, ok bool) {
	horizon = r.now + min(max(r.tombstoneAge, 0), noHorizon-max(r.now, 0))
	r.shiftedBuf = shiftTimes(r.shiftedBuf[:0], s.records, b.BaseTimestamp()-horizon)
	n := len(r.shiftedBuf)
	remaining := r.inputSize - r.stats.bytesIn // remaining input, which may be output unchanged
	if n > r.limit || r.stats.bytesOut+2*BatchOverhead+int64(n)+remaining > r.maxOutputSize {
		return 0, false
	}
	s.records = r.shiftedBuf
	return horizon, true
}

// shiftTimes appends records to dst, adding by to each timestamp delta.
func shiftTimes(dst, records []byte, by int64) []byte {
	for len(records) > 0 {
		body, rest, _ := cutRecord(records)
		delta, n := varint(body[1:])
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
	for r, err := range recordHeads(b, records) {
		if err != nil {
			return err
		}
		if r.key == nil {
			return badBatch("a record without a key")
		}
	}
	return nil
}

// A filler is a batch without records that covers the offsets of removed records, so that every
// batch in a log begins where the previous one ends. It has the epoch of those offsets, no
// producer, no attributes, and -1 for both timestamps.
//
// Consecutive fillers of the same epoch are merged as far as the offset delta allows, so the
// rewriter keeps the newest filler pending until another kind of batch follows.
type filler struct {
	header  [BatchOverhead]byte
	pending bool
}

// replaceWithFiller extends the pending filler over the offsets of b, or starts a new one.
func (r *rewriter) replaceWithFiller(dst []byte, b Batch) []byte {
	f := &r.filler
	first := b.First()
	if f.pending {
		h := Batch(f.header[:])
		if h.Epoch() == b.Epoch() && b.Last()-h.First() <= math.MaxInt32 {
			r.stats.changed = true
			f.set(h.First(), b.Last(), b.Epoch())
			return dst
		}
		dst = r.flushFiller(dst)
	}
	f.set(first, b.Last(), b.Epoch())
	r.stats.changed = r.stats.changed || string(b) != string(f.header[:])
	return dst
}

// Rest returns a batch without records that covers the offsets of b starting at from. A follower
// needs it when its log ends in the middle of b, which can happen because compaction merges several
// emptied batches into one.
//
// Rest returns false if b has records or a producer ID, or is a control batch. It also returns
// false unless b.First() < from <= b.Last().
func (b Batch) Rest(from Offset) (Batch, bool) {
	if b.Count() != 0 || b.ProducerID() >= 0 || b.Attributes()&attrControl != 0 || from <= b.First() || from >= b.Next() {
		return nil, false
	}
	var f filler
	f.set(from, b.Last(), b.Epoch())
	return f.header[:], true
}

// flushFiller appends the pending filler, if any.
func (r *rewriter) flushFiller(dst []byte) []byte {
	if !r.filler.pending {
		return dst
	}
	r.filler.pending = false
	return r.countOutput(append(dst, r.filler.header[:]...), len(dst))
}

// appendEmptied appends the header of b without its records. The maximum timestamp is kept, and the
// codec and the delete horizon are cleared.
func (r *rewriter) appendEmptied(dst []byte, b Batch) []byte {
	dst = r.flushFiller(dst)
	at := len(dst)
	dst = append(dst, b[:BatchOverhead]...)
	h := Batch(dst[at:])
	binary.BigEndian.PutUint32(h[atLength:], minLength)
	binary.BigEndian.PutUint16(h[atAttrs:], b.Attributes()&^(attrCodec|attrDeleteHorizon))
	binary.BigEndian.PutUint64(h[atBaseTimestamp:], ^uint64(0))
	binary.BigEndian.PutUint32(h[atCount:], 0)
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	r.stats.changed = true
	return r.countOutput(dst, at)
}

func (f *filler) set(first, last Offset, epoch Epoch) {
	h := Batch(f.header[:])
	clear(h)
	h.Place(first, epoch)
	binary.BigEndian.PutUint32(h[atLength:], minLength)
	h[atMagic] = batchMagic
	binary.BigEndian.PutUint32(h[atLastDelta:], uint32(last-first))
	binary.BigEndian.PutUint64(h[atBaseTimestamp:], ^uint64(0))
	binary.BigEndian.PutUint64(h[atMaxTimestamp:], ^uint64(0))
	binary.BigEndian.PutUint64(h[atProducer:], ^uint64(0))
	binary.BigEndian.PutUint16(h[atProducerEpoch:], ^uint16(0))
	binary.BigEndian.PutUint32(h[atSequence:], ^uint32(0))
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	f.pending = true
}
