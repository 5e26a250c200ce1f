package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A segmentSummary describes the contents of a segment.
type segmentSummary struct {
	batches, records        int
	firstOffset, nextOffset int64 // the first offset, and the offset after the last record
	bytes, padding          int   // the total size of the batches, and of the zero padding after them
}

func (s segmentSummary) String() string {
	if s.batches == 0 {
		return fmt.Sprintf("no batches, %d zeros", s.padding)
	}
	return fmt.Sprintf("%d batches, %d records, offsets %d to %d, %d bytes, %d zeros", s.batches, s.records, s.firstOffset, s.nextOffset-1, s.bytes, s.padding)
}

// Byte offsets of the fields in a batch header, and the size of the header.
const (
	baseOffsetPos      = 0
	batchLengthPos     = 8 // its value counts the bytes after this field
	leaderEpochPos     = 12
	magicPos           = 16
	checksumPos        = 17
	attributesPos      = 21 // the checksum covers everything from here to the end of the batch
	lastOffsetDeltaPos = 23
	baseTimestampPos   = 27
	maxTimestampPos    = 35
	recordsCountPos    = 57
	headerSize         = 61

	lengthFieldEnd = batchLengthPos + 4
)

// logAppendTime is the attribute of a batch whose maximum timestamp was set by the broker, and
// replaces the timestamps of all its records.
const logAppendTime = 1 << 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decodeSegment validates a whole segment, which must start at offset first. If first is -1, the
// segment may start at any offset.
func decodeSegment(data []byte, first int64) (segmentSummary, error) {
	var s segmentSummary
	epoch, next := int32(-1), first
	for rest := data; len(rest) > 0; rest = data[s.bytes:] {
		if onlyZeros(rest) {
			s.padding = len(rest)
			break
		}
		b, err := firstBatch(rest)
		if err == nil {
			err = b.validate(next, epoch)
		}
		if err != nil {
			return s, fmt.Errorf("byte %d: %w", s.bytes, err)
		}
		if s.batches == 0 {
			s.firstOffset = b.int64(baseOffsetPos)
		}
		epoch, next = b.int32(leaderEpochPos), b.int64(baseOffsetPos)+int64(b.int32(lastOffsetDeltaPos))+1
		s.batches++
		s.records += int(b.int32(recordsCountPos))
		s.bytes += len(b)
		s.nextOffset = next
	}
	return s, nil
}

func onlyZeros(data []byte) bool {
	for _, c := range data {
		if c != 0 {
			return false
		}
	}
	return true
}

// A batch is an encoded record batch: a header followed by records.
type batch []byte

func (b batch) int16(at int) int16 { return int16(binary.BigEndian.Uint16(b[at:])) }
func (b batch) int32(at int) int32 { return int32(binary.BigEndian.Uint32(b[at:])) }
func (b batch) int64(at int) int64 { return int64(binary.BigEndian.Uint64(b[at:])) }

// firstBatch returns the first batch in data. It validates only the length.
func firstBatch(data []byte) (batch, error) {
	if len(data) < headerSize {
		return nil, fmt.Errorf("a header has %d bytes, and %d are left", headerSize, len(data))
	}
	size := lengthFieldEnd + int64(batch(data).int32(batchLengthPos))
	if size < headerSize || size > int64(len(data)) {
		return nil, fmt.Errorf("a batch of %d bytes, where %d are left", size, len(data))
	}
	return batch(data[:size]), nil
}

// validate returns an error if the batch is corrupt, does not start at offset next, or has a leader
// epoch lower than epoch. If next is -1, the batch may start at any offset.
func (b batch) validate(next int64, epoch int32) error {
	if b[magicPos] != 2 {
		return fmt.Errorf("magic %d, want 2", b[magicPos])
	}
	if got, want := crc32.Checksum(b[attributesPos:], castagnoli), uint32(b.int32(checksumPos)); got != want {
		return fmt.Errorf("checksum %08x, but the bytes have %08x", want, got)
	}
	count, delta := b.int32(recordsCountPos), b.int32(lastOffsetDeltaPos)
	switch base := b.int64(baseOffsetPos); {
	case base < 0 || next >= 0 && base != next:
		return fmt.Errorf("offset %d, want %d", base, next)
	case b.int32(leaderEpochPos) < max(epoch, 0):
		return fmt.Errorf("leader epoch %d after %d", b.int32(leaderEpochPos), epoch)
	case b.int16(attributesPos)&^logAppendTime != 0:
		return fmt.Errorf("attributes %#x: compressed, transactional and control batches are not expected", b.int16(attributesPos))
	case count < 1 || delta != count-1:
		return fmt.Errorf("%d records, the last at %d", count, delta)
	}
	return b.validateRecords()
}

// validateRecords checks that the records are well formed, fill the batch exactly and agree with
// the maximum timestamp in the header.
func (b batch) validateRecords() error {
	in := &byteReader{unread: b[headerSize:]}
	latest := b.int64(baseTimestampPos)
	for i := range int64(b.int32(recordsCountPos)) {
		size := in.readVarint()
		body := &byteReader{unread: in.readBytes(size)}
		if in.err != nil {
			return fmt.Errorf("record %d: %w", i, in.err)
		}
		timestamp, err := validateRecord(body, i)
		if err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		latest = max(latest, b.int64(baseTimestampPos)+timestamp)
	}
	switch {
	case len(in.unread) > 0:
		return fmt.Errorf("%d bytes follow the last record", len(in.unread))
	case latest != b.int64(maxTimestampPos) && b.int16(attributesPos)&logAppendTime == 0:
		return fmt.Errorf("the latest time is %d; the header has %d", latest, b.int64(maxTimestampPos))
	}
	return nil
}

// validateRecord validates the body of the i-th record of a batch. It returns the record's
// timestamp relative to the batch's base timestamp.
func validateRecord(in *byteReader, i int64) (timestamp int64, err error) {
	attributes := in.readBytes(1)
	timestamp = in.readVarint()
	delta := in.readVarint()
	in.skipNullableBytes() // key
	in.skipNullableBytes() // value
	for n := in.readVarint(); n != 0 && in.err == nil; n-- {
		if n < 0 {
			return 0, fmt.Errorf("%d headers", n)
		}
		in.readBytes(in.readVarint()) // header key
		in.skipNullableBytes()        // header value
	}
	switch {
	case in.err != nil:
		return 0, in.err
	case attributes[0] != 0:
		return 0, fmt.Errorf("attributes %#x", attributes[0])
	case delta != i:
		return 0, fmt.Errorf("its offset delta is %d", delta)
	case len(in.unread) > 0:
		return 0, fmt.Errorf("%d bytes too many", len(in.unread))
	}
	return timestamp, nil
}

var errTruncated = errors.New("it is cut off")

// A byteReader reads fields from the front of a byte slice. After the first error, all reads return
// zero values.
type byteReader struct {
	unread []byte
	err    error
}

// readVarint reads a zigzag varint.
func (in *byteReader) readVarint() int64 {
	if in.err != nil {
		return 0
	}
	v, n := binary.Varint(in.unread)
	if n <= 0 {
		in.err = errTruncated
		return 0
	}
	in.unread = in.unread[n:]
	return v
}

// readBytes reads the next n bytes.
func (in *byteReader) readBytes(n int64) []byte {
	if in.err == nil && (n < 0 || n > int64(len(in.unread))) {
		in.err = fmt.Errorf("%d bytes, where %d are left: %w", n, len(in.unread), errTruncated)
	}
	if in.err != nil {
		return nil
	}
	taken := in.unread[:n]
	in.unread = in.unread[n:]
	return taken
}

// skipNullableBytes skips a length-prefixed field. A length of -1 means null.
func (in *byteReader) skipNullableBytes() {
	if n := in.readVarint(); n != -1 {
		in.readBytes(n)
	}
}
