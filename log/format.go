package log

import (
	"encoding/binary"
	"hash/crc32"
)

// Batch format: Kafka's RecordBatch, version 2
//
// Integers are big-endian. A varint is zig-zag encoded, with 7 bits in each byte.
//
//	byte  0        8      12     16  17     21    23     27
//	      +--------+------+------+---+------+-----+------+
//	      | first  |length|epoch | 2 | crc  |attrs|delta |
//	      +--------+------+------+---+------+-----+------+
//	byte  27       35       43       51    53     57     61
//	      +--------+--------+--------+-----+------+------+---------
//	      | base   | max    |producer|pepo.|pseq. |count | records
//	      +--------+--------+--------+-----+------+------+---------
//
//	first     int64   offset of the first record; set by the leader
//	length    int32   bytes after this field, at least 49
//	epoch     int32   leader epoch; set by the leader
//	magic     int8    2
//	crc       uint32  CRC-32C of everything after this field
//	attrs     int16   bits 0-2: codec; 3: timestamps are log append time; 4: transactional;
//	                  5: control; 6: base is a delete horizon; all others must be 0
//	delta     int32   offset of the last record, minus first
//	base, max int64   timestamp of the first record and maximum timestamp, in milliseconds
//	producer  int64, int16, int32  producer ID, producer epoch, first sequence; -1 if none
//	count     int32   number of records: delta+1, or fewer after compaction
//	records   count records, concatenated; with a codec, compressed as one block
//
// The codecs are 0 for none, 1 for gzip, 2 for snappy, 3 for lz4 and 4 for zstd.
//
// A record consists of:
//
//	length      varint   bytes after this field
//	attributes  int8     0
//	timestamp   varlong  minus base
//	offset      varint   minus first
//	key, value  length varint (-1 for null), bytes
//	headers     varint   number of headers; then for each: key length varint (not -1), key,
//	                     value length varint (-1 for null), value
//
// The CRC does not cover bytes 0 to 16, so a leader can assign the offset and the epoch without
// reading the whole batch. A reader must therefore check both separately: first must follow the
// previous batch, and epoch must agree with the epoch checkpoint.
//
// The constants whose names end in Pos are the byte positions of the header fields.
const (
	batchBaseOffsetPos      = 0
	batchLengthPos          = 8
	batchLeaderEpochPos     = 12
	batchMagicPos           = 16
	batchCRCPos             = 17
	batchAttributesPos      = 21
	batchLastOffsetDeltaPos = 23
	batchBaseTimestampPos   = 27
	batchMaxTimestampPos    = 35
	batchProducerIDPos      = 43
	batchProducerEpochPos   = 51
	batchBaseSequencePos    = 53
	batchRecordCountPos     = 57

	// BatchOverhead is the size of a batch header in bytes.
	BatchOverhead = 61

	batchMagic          = 2
	batchLengthFieldEnd = 12                                  // the length field counts the bytes after this position
	minBatchLength      = BatchOverhead - batchLengthFieldEnd // length field of a batch without records
)

// The attribute bits of a batch.
const (
	attrCodecMask     = 0x07
	attrLogAppendTime = 0x08
	attrTransactional = 0x10
	attrControl       = 0x20
	attrDeleteHorizon = 0x40
	attrUnknownMask   = ^uint16(0x7f)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func updateChecksum(crc uint32, b []byte) uint32 { return crc32.Update(crc, castagnoli, b) }

// varintSize returns the size of v as a zig-zag varint.
func varintSize(v int64) int {
	u := uint64(v)<<1 ^ uint64(v>>63)
	n := 1
	for u >= 0x80 {
		u >>= 7
		n++
	}
	return n
}

// decodeVarint decodes a zig-zag varint at the start of b. It returns n == 0 if b is truncated or
// invalid.
func decodeVarint(b []byte) (v int64, n int) {
	switch { // fast paths for the common one- and two-byte cases
	case len(b) > 0 && b[0] < 0x80:
		return int64(b[0]>>1) ^ -int64(b[0]&1), 1
	case len(b) > 1 && b[1] < 0x80:
		u := int64(b[0]&0x7f) | int64(b[1])<<7
		return u>>1 ^ -(u & 1), 2
	}
	v, n = binary.Varint(b)
	return v, max(n, 0)
}
