package log

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/samsalog/samsa/log/batchheader"
)

// Batch format: Kafka's RecordBatch, version 2
//
// A batch is a header, which package log/batchheader describes, followed by records. A varint is
// zig-zag encoded, with 7 bits in each byte.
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

// BatchOverhead is the size of a batch header: 61 bytes.
const BatchOverhead = batchheader.Size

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
