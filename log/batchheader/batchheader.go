// Package batchheader (engine internals) defines the header of a record batch, which is Kafka's RecordBatch, version 2.
// It serves package log, and the few callers that rewrite a header or have only part of a batch.
// Others use the methods of log.Batch.
//
// Integers are big-endian.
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
// The CRC does not cover bytes 0 to 16, so a leader can assign the offset and the epoch without
// reading the whole batch. A reader must therefore check both separately: first must follow the
// previous batch, and epoch must agree with the epoch checkpoint.
package batchheader

import (
	"encoding/binary"
	"hash"
	"hash/crc32"
)

// The byte positions of the fields.
const (
	BaseOffsetPos      = 0
	LengthPos          = 8
	LeaderEpochPos     = 12
	MagicPos           = 16
	CRCPos             = 17
	AttributesPos      = 21
	LastOffsetDeltaPos = 23
	BaseTimestampPos   = 27
	MaxTimestampPos    = 35
	ProducerIDPos      = 43
	ProducerEpochPos   = 51
	BaseSequencePos    = 53
	RecordCountPos     = 57
)

const (
	// Size is the size of a header in bytes.
	Size = 61
	// Magic is the version of the format. Earlier versions also have their magic byte at MagicPos.
	Magic = 2
	// LengthFieldEnd is the position from which the length field counts.
	LengthFieldEnd = LeaderEpochPos
	// MinLength is the length field of a batch without records.
	MinLength = Size - LengthFieldEnd
)

// The attribute bits of a batch.
const (
	AttrCodecMask     = 0x07
	AttrLogAppendTime = 0x08
	AttrTransactional = 0x10
	AttrControl       = 0x20
	AttrDeleteHorizon = 0x40
	AttrUnknownMask   = ^uint16(0x7f)
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// BatchSize returns the size of the whole batch according to its header.
func BatchSize(header []byte) int64 {
	return LengthFieldEnd + int64(int32(binary.BigEndian.Uint32(header[LengthPos:])))
}

// StoredChecksum returns the crc field.
func StoredChecksum(header []byte) uint32 { return binary.BigEndian.Uint32(header[CRCPos:]) }

// ChecksumMatches reports whether the crc field agrees with the content of batch.
func ChecksumMatches(batch []byte) bool { return StoredChecksum(batch) == checksum(batch) }

// UpdateChecksum sets the crc field to agree with the content of batch.
func UpdateChecksum(batch []byte) { binary.BigEndian.PutUint32(batch[CRCPos:], checksum(batch)) }

func checksum(batch []byte) uint32 { return crc32.Checksum(batch[AttributesPos:], castagnoli) }

// NewChecksum returns a hash that computes the crc field of a batch that is not in memory. The caller
// writes the bytes from AttributesPos on.
func NewChecksum() hash.Hash32 { return crc32.New(castagnoli) }

// SetAttributes replaces the attribute bits, and updates the checksum.
func SetAttributes(batch []byte, attrs uint16) {
	binary.BigEndian.PutUint16(batch[AttributesPos:], attrs)
	UpdateChecksum(batch)
}

// SetProducerID replaces the producer ID, and updates the checksum.
func SetProducerID(batch []byte, id int64) {
	binary.BigEndian.PutUint64(batch[ProducerIDPos:], uint64(id))
	UpdateChecksum(batch)
}

// MakeFiller turns a header of exactly [Size] bytes into a batch that keeps its offsets and leader
// epoch, but has no records, timestamps, producer or attributes.
func MakeFiller(header []byte) {
	binary.BigEndian.PutUint32(header[LengthPos:], MinLength)
	header[MagicPos] = Magic
	binary.BigEndian.PutUint16(header[AttributesPos:], 0)
	binary.BigEndian.PutUint64(header[BaseTimestampPos:], ^uint64(0))
	binary.BigEndian.PutUint64(header[MaxTimestampPos:], ^uint64(0))
	binary.BigEndian.PutUint64(header[ProducerIDPos:], ^uint64(0))
	binary.BigEndian.PutUint16(header[ProducerEpochPos:], ^uint16(0))
	binary.BigEndian.PutUint32(header[BaseSequencePos:], ^uint32(0))
	binary.BigEndian.PutUint32(header[RecordCountPos:], 0)
	UpdateChecksum(header)
}
