package log

import (
	"context"
	"encoding/binary"

	"github.com/samsalog/samsa/log/batchheader"
)

// A Batch is exactly one encoded record batch, as returned by [SplitBatch] or a [Builder]. Except
// for Check, its methods assume that the header is complete.
type Batch []byte

// SplitBatch splits the first batch off data, checking only the length and the magic byte. The
// error matches [ErrShort] if data ends in the middle of the batch, and [ErrCorrupt] if data does
// not begin with a batch.
func SplitBatch(data []byte) (b Batch, rest []byte, err error) {
	if len(data) < batchheader.MagicPos+1 {
		return nil, data, ErrShort
	}
	length := int64(int32(binary.BigEndian.Uint32(data[batchheader.LengthPos:])))
	switch {
	case length < batchheader.MinLength:
		return nil, data, corruptBatchError("length")
	case data[batchheader.MagicPos] != batchheader.Magic:
		return nil, data, corruptBatchError("magic")
	case batchheader.LengthFieldEnd+length > int64(len(data)):
		return nil, data, ErrShort
	}
	n := int(batchheader.LengthFieldEnd + length)
	return Batch(data[:n:n]), data[n:], nil
}

// First returns the offset of the first record.
func (b Batch) First() Offset { return Offset(binary.BigEndian.Uint64(b[batchheader.BaseOffsetPos:])) }

// Last returns the offset of the last record.
func (b Batch) Last() Offset { return b.First() + Offset(b.lastOffsetDelta()) }

// Next returns the offset that follows the batch.
func (b Batch) Next() Offset { return b.Last() + 1 }

// Epoch returns the epoch of the leader that appended the batch.
func (b Batch) Epoch() Epoch { return Epoch(binary.BigEndian.Uint32(b[batchheader.LeaderEpochPos:])) }

// Count returns the number of records.
func (b Batch) Count() int {
	return int(int32(binary.BigEndian.Uint32(b[batchheader.RecordCountPos:])))
}

// BaseTimestamp returns the timestamp to which the records' timestamps are relative, in
// milliseconds since the Unix epoch.
func (b Batch) BaseTimestamp() int64 {
	return int64(binary.BigEndian.Uint64(b[batchheader.BaseTimestampPos:]))
}

// MaxTimestamp returns the greatest record timestamp, in milliseconds since the Unix epoch.
func (b Batch) MaxTimestamp() int64 {
	return int64(binary.BigEndian.Uint64(b[batchheader.MaxTimestampPos:]))
}

// Attributes returns the attribute bits, which are those of Kafka's RecordBatch.
func (b Batch) Attributes() uint16 { return binary.BigEndian.Uint16(b[batchheader.AttributesPos:]) }

// ProducerID returns the id of the idempotent producer, or -1 if there is none.
func (b Batch) ProducerID() int64 {
	return int64(binary.BigEndian.Uint64(b[batchheader.ProducerIDPos:]))
}

// ProducerEpoch returns the epoch of the idempotent producer, or -1 if there is none.
func (b Batch) ProducerEpoch() int16 {
	return int16(binary.BigEndian.Uint16(b[batchheader.ProducerEpochPos:]))
}

// BaseSequence returns the producer's sequence number of the first record, or -1 if there is no
// idempotent producer.
func (b Batch) BaseSequence() int32 {
	return int32(binary.BigEndian.Uint32(b[batchheader.BaseSequencePos:]))
}

// Compression returns the codec of the records. It is meaningless for a batch without records.
func (b Batch) Compression() Compression {
	return Compression(b.Attributes() & batchheader.AttrCodecMask)
}

func (b Batch) lastOffsetDelta() int32 {
	return int32(binary.BigEndian.Uint32(b[batchheader.LastOffsetDeltaPos:]))
}

// size returns the total size of the batch according to its header.
func (b Batch) size() int64 { return batchheader.BatchSize(b) }

// Place assigns the offset of the first record and the leader epoch, modifying b in place. The
// checksum does not cover these fields.
func (b Batch) Place(first Offset, epoch Epoch) {
	binary.BigEndian.PutUint64(b[batchheader.BaseOffsetPos:], uint64(first))
	binary.BigEndian.PutUint32(b[batchheader.LeaderEpochPos:], uint32(epoch))
}

// Check verifies that b is exactly one intact batch, by its length, magic byte, checksum,
// attributes and counts. The error matches [ErrCorrupt] if the batch is corrupt, and
// [ErrUnsupported] if it is intact but this version cannot read it.
//
// Check does not decode the records. It cannot verify the offset and the epoch either, because they
// depend on the preceding batch.
func (b Batch) Check() error {
	switch {
	case len(b) < BatchOverhead:
		return corruptBatchError("header")
	case b.size() != int64(len(b)):
		return corruptBatchError("length")
	case b[batchheader.MagicPos] != batchheader.Magic:
		return corruptBatchError("magic")
	case !batchheader.ChecksumMatches(b):
		return corruptBatchError("checksum")
	case b.Attributes()&batchheader.AttrUnknownMask != 0:
		return corruptBatchError("attributes")
	case b.lastOffsetDelta() < 0 || b.Count() < 0 || int64(b.Count()) > int64(b.lastOffsetDelta())+1:
		return corruptBatchError("counts")
	case b.Count() == 0 && len(b) > BatchOverhead:
		return corruptBatchError("bytes in a batch without records")
	case b.First() < 0 || b.Next() < 0: // the next offset must not overflow
		return corruptBatchError("offset")
	}
	if b.Count() == 0 {
		return nil // no records, so the codec is irrelevant
	}
	return b.Compression().Check()
}

// CheckRecords calls [Batch.Check] and also applies a leader's rules for a client's batch. There
// must be at least one record, the offsets must be consecutive, every record must be well formed,
// and nothing may follow the last one. Attributes that clients may not set must be zero. Compressed
// records may expand to at most [MaxInflatedBytes], and a record may have at most [MaxHeaders]
// headers.
func (b Batch) CheckRecords() error { return b.CheckRecordsWithin(MaxInflatedBytes) }

// CheckRecordsWithin is like [Batch.CheckRecords], but fails with [ErrTooLarge] if compressed
// records expand to more than inflated bytes. The limit is capped at [MaxInflatedBytes].
func (b Batch) CheckRecordsWithin(inflated int) error {
	_, err := b.validate(context.Background(), unlimitedDecompressionBudget, inflated)
	return err
}
