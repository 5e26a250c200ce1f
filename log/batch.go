package log

import (
	"context"
	"encoding/binary"
)

// A Batch holds the bytes of exactly one batch. Make it with [SplitBatch] or a [Builder]. All
// methods except Check expect at least a whole header.
type Batch []byte

// SplitBatch splits the first batch off data. It looks only at the length and the magic byte.
// If data ends before the batch does, the error matches [ErrShort]. If data does not begin with
// a batch, the error matches [ErrCorrupt].
func SplitBatch(data []byte) (b Batch, rest []byte, err error) {
	if len(data) < atMagic+1 {
		return nil, data, ErrShort
	}
	length := int64(int32(binary.BigEndian.Uint32(data[atLength:])))
	switch {
	case length < minLength:
		return nil, data, badBatch("length")
	case data[atMagic] != batchMagic:
		return nil, data, badBatch("magic")
	case lengthEnd+length > int64(len(data)):
		return nil, data, ErrShort
	}
	n := int(lengthEnd + length)
	return Batch(data[:n:n]), data[n:], nil
}

// First returns the offset of the first record.
func (b Batch) First() Offset { return Offset(binary.BigEndian.Uint64(b[atFirst:])) }

// Last returns the offset of the last record.
func (b Batch) Last() Offset { return b.First() + Offset(b.lastDelta()) }

// Next returns the offset that follows the batch.
func (b Batch) Next() Offset { return b.Last() + 1 }

// Epoch returns the epoch of the leader that placed the batch.
func (b Batch) Epoch() Epoch { return Epoch(binary.BigEndian.Uint32(b[atEpoch:])) }

// Count returns the number of records.
func (b Batch) Count() int { return int(int32(binary.BigEndian.Uint32(b[atCount:]))) }

// BaseTimestamp returns the base time of the batch, in milliseconds since the Unix epoch. Each
// record stores only the difference to it.
func (b Batch) BaseTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[atBase:])) }

// MaxTimestamp returns the latest time of a record, in milliseconds since the Unix epoch.
func (b Batch) MaxTimestamp() int64 { return int64(binary.BigEndian.Uint64(b[atMax:])) }

// Attributes returns the attribute bits. See format.go for their meaning.
func (b Batch) Attributes() uint16 { return binary.BigEndian.Uint16(b[atAttrs:]) }

// ProducerID returns the id of the idempotent producer, or -1 if there is none.
func (b Batch) ProducerID() int64 { return int64(binary.BigEndian.Uint64(b[atProducer:])) }

// ProducerEpoch returns the epoch of the idempotent producer, or -1 if there is none.
func (b Batch) ProducerEpoch() int16 { return int16(binary.BigEndian.Uint16(b[atPEpoch:])) }

// BaseSequence returns the producer's sequence number of the first record, or -1 if there is no
// idempotent producer.
func (b Batch) BaseSequence() int32 { return int32(binary.BigEndian.Uint32(b[atSequence:])) }

// Compression returns the codec of the records. For a batch without records the result has no
// meaning.
func (b Batch) Compression() Compression { return Compression(b.Attributes() & attrCodec) }

func (b Batch) lastDelta() int32 { return int32(binary.BigEndian.Uint32(b[atDelta:])) }

// size returns the length that the header claims, of the batch as a whole.
func (b Batch) size() int64 {
	return lengthEnd + int64(int32(binary.BigEndian.Uint32(b[atLength:])))
}

// Place writes the offset of the first record and the leader epoch into b. The checksum does
// not cover them.
func (b Batch) Place(first Offset, epoch Epoch) {
	binary.BigEndian.PutUint64(b[atFirst:], uint64(first))
	binary.BigEndian.PutUint32(b[atEpoch:], uint32(epoch))
}

// Check returns nil if b is one whole, unchanged batch. It checks the length, magic byte,
// checksum, attributes and counts. If the batch is damaged, the error matches [ErrCorrupt]. If
// this version cannot read an undamaged batch, the error matches [ErrUnsupported].
//
// Check does not look at the records. It cannot judge the offset and the epoch, because they
// depend on the batch before.
func (b Batch) Check() error {
	switch {
	case len(b) < BatchOverhead:
		return badBatch("header")
	case b.size() != int64(len(b)):
		return badBatch("length")
	case b[atMagic] != batchMagic:
		return badBatch("magic")
	case binary.BigEndian.Uint32(b[atCRC:]) != checksum(b[atAttrs:]):
		return badBatch("checksum")
	case b.Attributes()&attrUnknown != 0:
		return badBatch("attributes")
	case b.lastDelta() < 0 || b.Count() < 0 || int64(b.Count()) > int64(b.lastDelta())+1:
		return badBatch("counts")
	case b.Count() == 0 && len(b) > BatchOverhead:
		return badBatch("bytes in a batch without records")
	case b.First() < 0 || b.Next() < 0: // the end must be an offset too
		return badBatch("offset")
	}
	if b.Count() == 0 {
		return nil // there is nothing to inflate
	}
	return b.Compression().Check()
}

// CheckRecords calls [Batch.Check], and also checks what a leader requires of a client's batch.
// The batch must have at least one record, and no gap in its offsets. Every record must be well
// formed, and nothing may follow the last one. Attributes that a client may not set must be
// zero. Compressed records may expand to at most [MaxInflatedBytes], and a record may have at most
// [MaxHeaders] headers.
func (b Batch) CheckRecords() error { return b.CheckRecordsWithin(MaxInflatedBytes) }

// CheckRecordsWithin is [Batch.CheckRecords] with a limit for the size of the expanded records.
// If they are larger, the error matches [ErrTooLarge]. If inflated is above [MaxInflatedBytes],
// that constant is the limit.
func (b Batch) CheckRecordsWithin(inflated int) error {
	_, err := b.validate(context.Background(), unbudgeted, inflated)
	return err
}
