package log

import (
	"context"
	"encoding/binary"
	"iter"
	"math"
)

// Compaction keeps the last record of each key (KIP-534). It rewrites the log, and the
// remaining records keep their offsets. A pass has three steps:
//
//  1. It covers the part of the log that is not compacted yet with a [keyMap].
//  2. It rewrites everything from the start of the log to the end of that map, group by group,
//     oldest first. Each group durably replaces its originals before the next group does. So a
//     tombstone is removed only after the records that it deletes, because they lie before it.
//  3. The log is now compacted up to the end of the map. The next pass begins there.
//
// A record without a key stays, because nothing says which record supersedes it. A tombstone
// supersedes earlier records like any value. The first pass over a tombstone sets a delete
// horizon in the header of its batch. A pass at or after that time removes the tombstone. If a
// reader gets from the deleted record to the tombstone before that time, it misses no deletion.
// A replica may be slower: see compactStats.removedBelow.
//
// Offsets have no holes. If all records of a batch are removed, a filler covers its offsets:
// see filler.go.
type compaction struct {
	keys *keyMap
	now  int64 // milliseconds since the Unix epoch

	// tombstoneAge is how long a tombstone stays after the first pass over it, in
	// milliseconds.
	tombstoneAge int64

	// isLast tells whether a batch is the last one of a producer that is still
	// active: it stays, if without records, since recovery learns from it which
	// sequence comes next. Nil means that no producer is active.
	isLast func(Batch) bool

	// limit is how many bytes of records a batch may hold, inflated. No batch is
	// made longer than that.
	limit int
}

// compactStats says what a pass has done, or a part of it.
type compactStats struct {
	recordsIn, recordsOut int64
	bytesIn, bytesOut     int64

	changed    bool  // what came out is not what went in
	tombstones int64 // removed because their horizon has passed

	// removedBelow is one past the last of those tombstones, or 0 if there is none. If a
	// replica's log ends below it, the replica may have records that these tombstones deleted.
	// It will never see the tombstones, so it must rebuild its log. So removedBelow must be
	// durable before the rewritten segments replace their originals.
	removedBelow Offset

	// nextHorizon is the earliest time at which another pass can remove a
	// tombstone; noHorizon if there is none to remove.
	nextHorizon int64
}

const noHorizon int64 = math.MaxInt64

// add takes in what another part of the pass has done.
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

// A rewriter rewrites the batches of adjacent segments into those of one. It
// holds one batch and a filler, whatever their number.
type rewriter struct {
	compaction
	stats compactStats
	size  int64 // bytes of the batches that are to come in all
	room  int64 // bytes that horizons may let what comes out grow to

	next   Offset // what the next batch begins with
	epoch  Epoch  // of the last one
	filler filler

	kept, shifted []byte // records, kept from batch to batch for their memory
}

// newRewriter returns a rewriter of the batches from first on, which are size
// bytes in all.
func newRewriter(c compaction, first Offset, size int64) *rewriter {
	return &rewriter{
		compaction: c, next: first, epoch: NoEpoch, size: size,
		stats: compactStats{nextHorizon: noHorizon},
		room:  math.MaxInt32, // an index entry must be able to say where a batch lies
	}
}

// rewrite appends to dst what is left of b, and what of earlier batches was held
// back; maybe nothing. The batches come in order, without a hole, and each is
// checked, so that no damage gets a new checksum. After an error the whole
// output is void.
func (r *rewriter) rewrite(dst []byte, b Batch) ([]byte, error) {
	if err := r.follow(b); err != nil {
		return dst, err
	}
	control := b.Attributes()&attrControl != 0
	switch {
	case b.Count() == 0 && !control:
		if len(b) != BatchOverhead {
			return dst, badBatch("bytes behind the last record")
		}
		if r.active(b) {
			return r.pass(dst, b), nil
		}
		return r.fill(dst, b), nil
	case control, b.First() >= r.keys.end:
		return r.pass(dst, b), nil
	}
	err := r.keys.inflating.withRecords(context.Background(), b, r.limit, func(records []byte) (err error) {
		dst, err = r.rewriteRecords(dst, b, records)
		return err
	})
	return dst, err
}

// rewriteRecords is rewrite for the decompressed records of b.
func (r *rewriter) rewriteRecords(dst []byte, b Batch, records []byte) ([]byte, error) {
	s, err := r.sift(b, records)
	switch {
	case err != nil:
		return dst, err
	case s.count > 0:
		return r.write(dst, b, s)
	case r.active(b):
		return r.empty(dst, b), nil
	}
	return r.fill(dst, b), nil
}

// finish appends what was held back. Nothing may be rewritten after it.
func (r *rewriter) finish(dst []byte) []byte { return r.flush(dst) }

// follow tells whether b is sound and comes next.
func (r *rewriter) follow(b Batch) error {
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

func (r *rewriter) active(b Batch) bool {
	return b.ProducerID() >= 0 && r.isLast != nil && r.isLast(b)
}

// pass appends b as it is.
func (r *rewriter) pass(dst []byte, b Batch) []byte {
	dst = r.flush(dst)
	return r.emit(append(dst, b...), len(dst))
}

// emit counts the batch that begins at a place in dst.
func (r *rewriter) emit(dst []byte, at int) []byte {
	r.stats.bytesOut += int64(len(dst) - at)
	r.stats.recordsOut += int64(Batch(dst[at:]).Count())
	return dst
}

// A recordHead is what compaction looks at in a record.
type recordHead struct {
	at, end   int // the record's place in the records of its batch
	offset    Offset
	time      int64
	key       []byte // nil: none
	tombstone bool
}

// recordHeads returns the heads of the records of b, which are given as they are
// without compression. An error ends the loop; it matches [ErrCorrupt].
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
			h := recordHead{at: len(records) - len(rest), end: len(records) - len(after)}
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

// A sifted is what remains of the records of a batch.
type sifted struct {
	records    []byte
	count      int
	dropped    int
	tombstones int   // of those that remain; they wait for a horizon
	max        int64 // the latest time of those that remain
}

// sift drops the records of b that are superseded, and the tombstones that have
// had their time.
func (r *rewriter) sift(b Batch, records []byte) (sifted, error) {
	s := sifted{}
	expired := r.expired(b)
	kept, copied := r.kept[:0], 0 // what lies before copied is dropped, or in kept
	for h, err := range recordHeads(b, records) {
		if err != nil {
			return sifted{}, err
		}
		gone := h.tombstone && expired && r.settled(h)
		switch {
		case gone:
			r.stats.tombstones++
			r.stats.removedBelow = max(r.stats.removedBelow, h.offset+1)
		case r.superseded(h):
			gone = true
		}
		if gone {
			s.dropped++
			kept, copied = append(kept, records[copied:h.at]...), h.end
			continue
		}
		if s.count == 0 || h.time > s.max {
			s.max = h.time
		}
		s.count++
		if h.tombstone && h.key != nil {
			s.tombstones++
		}
	}
	s.records = records
	if s.dropped > 0 {
		r.kept = append(kept, records[copied:]...)
		s.records = r.kept
	}
	return s, nil
}

// superseded tells whether the key of a record comes again.
func (r *rewriter) superseded(h recordHead) bool {
	if h.key == nil {
		return false
	}
	last, ok := r.keys.find(h.key)
	return ok && last > h.offset
}

// settled tells whether a record is the last of its key, in a part of the log in
// which nothing before it has that key any more once this pass is over.
func (r *rewriter) settled(h recordHead) bool {
	if h.key == nil || h.offset >= r.keys.end {
		return false
	}
	last, ok := r.keys.find(h.key)
	return ok && last == h.offset || !ok && h.offset < r.keys.start
}

// expired tells whether the tombstones of b have had their time. One of a
// transaction stays: it covers nothing in the map, so what it deletes stays too.
func (r *rewriter) expired(b Batch) bool {
	return b.Attributes()&(attrHorizon|attrTransactional) == attrHorizon && b.BaseTimestamp() <= r.now
}

// write appends b with the records that remain.
func (r *rewriter) write(dst []byte, b Batch, s sifted) ([]byte, error) {
	attrs, base, latest := b.Attributes(), b.BaseTimestamp(), s.max
	if s.tombstones > 0 && attrs&(attrHorizon|attrTransactional) == 0 {
		if horizon, ok := r.setHorizon(b, &s); ok {
			attrs, base = attrs|attrHorizon, horizon
		}
	}
	if s.tombstones > 0 && attrs&(attrHorizon|attrTransactional) == attrHorizon && !r.expired(b) {
		r.stats.nextHorizon = min(r.stats.nextHorizon, base)
	}
	if s.dropped == 0 && attrs == b.Attributes() {
		return r.pass(dst, b), nil
	}
	if attrs&attrAppendTime != 0 {
		latest = b.MaxTimestamp() // it is the time of each record
	}
	dst = r.flush(dst)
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
	binary.BigEndian.PutUint64(h[atBase:], uint64(base))
	binary.BigEndian.PutUint64(h[atMax:], uint64(latest))
	binary.BigEndian.PutUint32(h[atCount:], uint32(s.count))
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	r.stats.changed = true
	return r.emit(dst, at), nil
}

// setHorizon puts the records of a batch at times relative to its delete
// horizon, which takes the place of its base. That makes them longer: a batch
// that would become longer than a batch may be, or than its file may be, does not
// get one now, and keeps its tombstones until it has shrunk.
func (r *rewriter) setHorizon(b Batch, s *sifted) (horizon int64, ok bool) {
	horizon = r.now + min(max(r.tombstoneAge, 0), noHorizon-max(r.now, 0))
	r.shifted = shiftTimes(r.shifted[:0], s.records, b.BaseTimestamp()-horizon)
	n := len(r.shifted)
	ahead := r.size - r.stats.bytesIn // bytes that may come out as they are
	if n > r.limit || r.stats.bytesOut+2*BatchOverhead+int64(n)+ahead > r.room {
		return 0, false
	}
	s.records = r.shifted
	return horizon, true
}

// shiftTimes appends records to dst with by added to each time. All else is as
// it was.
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

// CheckKeys returns nil if every record of a checked batch has a key. A compacted log needs
// that. Otherwise the error matches [ErrCorrupt].
func (b Batch) CheckKeys() error {
	records, err := b.section()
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

// A filler is a batch without records. It covers offsets after their records were removed, so
// that each batch of a log begins where the previous one ends. It has the epoch of those
// offsets, no producer, no attributes, and -1 for both times.
//
// Consecutive fillers of one epoch become one, as far as the offset delta of a batch reaches.
// For that the rewriter holds the newest filler back. It holds only a header, because a filler
// has nothing else.
type filler struct {
	header [BatchOverhead]byte
	held   bool
}

// fill covers the offsets of b with the filler that is held back, or begins a
// new one.
func (r *rewriter) fill(dst []byte, b Batch) []byte {
	f := &r.filler
	first := b.First()
	if f.held {
		h := Batch(f.header[:])
		if h.Epoch() == b.Epoch() && b.Last()-h.First() <= math.MaxInt32 {
			r.stats.changed = true
			f.set(h.First(), b.Last(), b.Epoch())
			return dst
		}
		dst = r.flush(dst)
	}
	f.set(first, b.Last(), b.Epoch())
	r.stats.changed = r.stats.changed || string(b) != string(f.header[:])
	return dst
}

// Rest returns a batch without records that covers the offsets of b from from on. A follower
// needs it if its log ends in the middle of b. That may happen after compaction, because one
// such batch may replace several earlier ones.
//
// If b has records, an idempotent producer or a control record, Rest returns false. It also
// returns false if from is not above b's first offset, or is above its last one.
func (b Batch) Rest(from Offset) (Batch, bool) {
	if b.Count() != 0 || b.ProducerID() >= 0 || b.Attributes()&attrControl != 0 || from <= b.First() || from >= b.Next() {
		return nil, false
	}
	var f filler
	f.set(from, b.Last(), b.Epoch())
	return f.header[:], true
}

// flush appends the filler that is held back.
func (r *rewriter) flush(dst []byte) []byte {
	if !r.filler.held {
		return dst
	}
	r.filler.held = false
	return r.emit(append(dst, r.filler.header[:]...), len(dst))
}

// empty appends b without its records. It keeps the latest time of those that it
// had; compressed it is not, as there is nothing to compress.
func (r *rewriter) empty(dst []byte, b Batch) []byte {
	dst = r.flush(dst)
	at := len(dst)
	dst = append(dst, b[:BatchOverhead]...)
	h := Batch(dst[at:])
	binary.BigEndian.PutUint32(h[atLength:], minLength)
	binary.BigEndian.PutUint16(h[atAttrs:], b.Attributes()&^(attrCodec|attrHorizon))
	binary.BigEndian.PutUint64(h[atBase:], ^uint64(0))
	binary.BigEndian.PutUint32(h[atCount:], 0)
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	r.stats.changed = true
	return r.emit(dst, at)
}

func (f *filler) set(first, last Offset, epoch Epoch) {
	h := Batch(f.header[:])
	clear(h)
	h.Place(first, epoch)
	binary.BigEndian.PutUint32(h[atLength:], minLength)
	h[atMagic] = batchMagic
	binary.BigEndian.PutUint32(h[atDelta:], uint32(last-first))
	binary.BigEndian.PutUint64(h[atBase:], ^uint64(0))
	binary.BigEndian.PutUint64(h[atMax:], ^uint64(0))
	binary.BigEndian.PutUint64(h[atProducer:], ^uint64(0))
	binary.BigEndian.PutUint16(h[atPEpoch:], ^uint16(0))
	binary.BigEndian.PutUint32(h[atSequence:], ^uint32(0))
	binary.BigEndian.PutUint32(h[atCRC:], checksum(h[atAttrs:]))
	f.held = true
}
