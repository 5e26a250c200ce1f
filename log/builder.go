package log

import (
	"encoding/binary"
	"slices"

	"github.com/samsalog/samsa/log/batchheader"
)

// A Builder encodes records into a batch. The zero value is an empty batch, ready to use.
type Builder struct {
	buf                         []byte // space for the header, followed by the records
	compressedBuf               []byte // buffer for the result of Compress
	recordCount                 int
	baseTimestamp, maxTimestamp int64 // timestamp of the first record, and maximum timestamp

	hasProducer   bool // whether the three fields below are set
	producerID    int64
	producerEpoch int16
	baseSequence  int32

	attributes uint16 // without the codec
}

// Identify sets the idempotent producer's ID and epoch, and the sequence number of the first
// record. [Builder.Reset] clears them.
func (b *Builder) Identify(producer int64, epoch int16, sequence int32) {
	b.hasProducer, b.producerID, b.producerEpoch, b.baseSequence = true, producer, epoch, sequence
}

// SetTransactional marks the batch as part of its producer's open transaction. [Builder.Reset]
// clears the mark.
func (b *Builder) SetTransactional() { b.attributes |= batchheader.AttrTransactional }

// Reset discards all records and builds the next batch in buf, overwriting its contents and growing
// it as needed. If buf is nil, the builder reuses its current buffer.
func (b *Builder) Reset(buf []byte) {
	if buf == nil {
		buf = b.buf
	}
	*b = Builder{buf: buf[:0], compressedBuf: b.compressedBuf[:0]}
}

// Count returns the number of records in the batch.
func (b *Builder) Count() int { return b.recordCount }

// Size returns the size of the batch in bytes, before compression. It is 0 if the batch has no
// records.
func (b *Builder) Size() int {
	if b.recordCount == 0 {
		return 0
	}
	return len(b.buf)
}

// Append adds a record. It copies key, value and headers. timestamp is in milliseconds since
// the Unix epoch.
func (b *Builder) Append(timestamp int64, key, value []byte, headers []Header) {
	if b.recordCount == 0 {
		b.baseTimestamp, b.maxTimestamp = timestamp, timestamp
		b.buf = append(b.buf[:0], make([]byte, BatchOverhead)...)
	}
	b.maxTimestamp = max(b.maxTimestamp, timestamp)
	delta, offset := timestamp-b.baseTimestamp, int64(b.recordCount)

	body := 1 + varintSize(delta) + varintSize(offset) + lengthPrefixedSize(key) + lengthPrefixedSize(value) + varintSize(int64(len(headers)))
	for _, h := range headers {
		body += varintSize(int64(len(h.Key))) + len(h.Key) + lengthPrefixedSize(h.Value)
	}
	buf := appendVarint(growDoubling(b.buf, binary.MaxVarintLen64+body), int64(body))
	buf = append(buf, 0)
	buf = appendVarint(buf, delta)
	buf = appendVarint(buf, offset)
	buf = appendLengthPrefixed(buf, key)
	buf = appendLengthPrefixed(buf, value)
	buf = appendVarint(buf, int64(len(headers)))
	for _, h := range headers {
		buf = appendVarint(buf, int64(len(h.Key)))
		buf = append(buf, h.Key...)
		buf = appendLengthPrefixed(buf, h.Value)
	}
	b.buf = buf
	b.recordCount++
}

// growDoubling returns buf with capacity for n more bytes, at least doubling it if it has to grow.
// The built-in append grows large slices by a quarter, which would copy a large batch five times
// over while it fills.
func growDoubling(buf []byte, n int) []byte {
	if cap(buf)-len(buf) >= n {
		return buf
	}
	return slices.Grow(buf, max(n, cap(buf)))
}

// appendVarint is [binary.AppendVarint] with a fast path for one-byte values.
func appendVarint(buf []byte, v int64) []byte {
	if v >= -64 && v < 64 {
		return append(buf, byte(v<<1)^byte(v>>63))
	}
	return binary.AppendVarint(buf, v)
}

// Build returns the batch, with first offset 0 and epoch -1, or nil if there are no records. The
// batch aliases the builder's buffer and is valid until the next call to Append, Reset or Compress.
func (b *Builder) Build() Batch {
	if b.recordCount == 0 {
		return nil
	}
	return b.fillHeader(b.buf, NoCompression)
}

// Compress is like [Builder.Build], but compresses the records. The batch stays uncompressed if it
// would not shrink, if it exceeds [MaxInflatedBytes], or if [Compression.Check] rejects codec. It
// is valid until the next call to Append, Reset, Build or Compress.
func (b *Builder) Compress(codec Compression) Batch {
	if b.recordCount == 0 || codec == NoCompression {
		return b.Build()
	}
	compressed := append(b.compressedBuf[:0], b.buf[:BatchOverhead]...)
	compressed, smaller := compressIfSmaller(codec, compressed, b.buf[BatchOverhead:])
	b.compressedBuf = compressed
	if !smaller {
		return b.Build()
	}
	return b.fillHeader(compressed, codec)
}

// fillHeader writes the batch header into the start of h, which already holds the records.
func (b *Builder) fillHeader(h []byte, codec Compression) Batch {
	batch := Batch(h[:len(h):len(h)])
	batch.Place(0, NoEpoch)
	binary.BigEndian.PutUint32(h[batchheader.LengthPos:], uint32(len(h)-batchheader.LengthFieldEnd))
	h[batchheader.MagicPos] = batchheader.Magic
	binary.BigEndian.PutUint16(h[batchheader.AttributesPos:], b.attributes|uint16(codec))
	binary.BigEndian.PutUint32(h[batchheader.LastOffsetDeltaPos:], uint32(b.recordCount-1))
	binary.BigEndian.PutUint64(h[batchheader.BaseTimestampPos:], uint64(b.baseTimestamp))
	binary.BigEndian.PutUint64(h[batchheader.MaxTimestampPos:], uint64(b.maxTimestamp))
	producer, producerEpoch, sequence := int64(noProducerID), int16(-1), int32(-1)
	if b.hasProducer {
		producer, producerEpoch, sequence = b.producerID, b.producerEpoch, b.baseSequence
	}
	binary.BigEndian.PutUint64(h[batchheader.ProducerIDPos:], uint64(producer))
	binary.BigEndian.PutUint16(h[batchheader.ProducerEpochPos:], uint16(producerEpoch))
	binary.BigEndian.PutUint32(h[batchheader.BaseSequencePos:], uint32(sequence))
	binary.BigEndian.PutUint32(h[batchheader.RecordCountPos:], uint32(b.recordCount))
	batchheader.UpdateChecksum(h)
	return batch
}

// RecordSize returns an upper bound on the bytes that [Builder.Append] adds for a record, excluding
// the batch header.
func RecordSize(key, value []byte, headers []Header) int {
	const (
		lengths  = 5     // maximum size of a length varint
		overhead = 5 + 1 // record length and attributes
		deltas   = 10 + 5
	)
	n := overhead + deltas + 3*lengths + len(key) + len(value)
	for _, h := range headers {
		n += 2*lengths + len(h.Key) + len(h.Value)
	}
	return n
}

func lengthPrefixedSize(b []byte) int {
	if b == nil {
		return 1
	}
	return varintSize(int64(len(b))) + len(b)
}

func appendLengthPrefixed(buf, b []byte) []byte {
	if b == nil {
		return appendVarint(buf, -1)
	}
	return append(appendVarint(buf, int64(len(b))), b...)
}
