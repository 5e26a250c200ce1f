package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
)

// A summary describes the contents of a segment.
type summary struct {
	batches, records int
	first, next      int64 // the first offset, and the offset after the last record
	bytes, padding   int   // the total size of the batches, and of the zero padding after them
}

func (s summary) String() string {
	if s.batches == 0 {
		return fmt.Sprintf("no batches, %d zeros", s.padding)
	}
	return fmt.Sprintf("%d batches, %d records, offsets %d to %d, %d bytes, %d zeros", s.batches, s.records, s.first, s.next-1, s.bytes, s.padding)
}

// Byte offsets of the fields in a batch header, and the size of the header.
const (
	baseOffset      = 0
	batchLength     = 8 // its value counts the bytes after this field
	leaderEpoch     = 12
	magic           = 16
	checksum        = 17
	attributes      = 21 // the checksum covers everything from here to the end of the batch
	lastOffsetDelta = 23
	baseTimestamp   = 27
	maxTimestamp    = 35
	recordsCount    = 57
	headerSize      = 61

	lengthFieldEnd = batchLength + 4
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decode validates a whole segment, which must start at offset first. If first is -1, the segment
// may start at any offset.
func decode(data []byte, first int64) (summary, error) {
	var s summary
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
			s.first = b.int64(baseOffset)
		}
		epoch, next = b.int32(leaderEpoch), b.int64(baseOffset)+int64(b.int32(lastOffsetDelta))+1
		s.batches++
		s.records += int(b.int32(recordsCount))
		s.bytes += len(b)
		s.next = next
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
	size := lengthFieldEnd + int64(batch(data).int32(batchLength))
	if size < headerSize || size > int64(len(data)) {
		return nil, fmt.Errorf("a batch of %d bytes, where %d are left", size, len(data))
	}
	return batch(data[:size]), nil
}

// validate returns an error if the batch is corrupt, does not start at offset next, or has a leader
// epoch lower than epoch. If next is -1, the batch may start at any offset.
func (b batch) validate(next int64, epoch int32) error {
	if b[magic] != 2 {
		return fmt.Errorf("magic %d, want 2", b[magic])
	}
	if got, want := crc32.Checksum(b[attributes:], castagnoli), uint32(b.int32(checksum)); got != want {
		return fmt.Errorf("checksum %08x, but the bytes have %08x", want, got)
	}
	count, delta := b.int32(recordsCount), b.int32(lastOffsetDelta)
	switch base := b.int64(baseOffset); {
	case base < 0 || next >= 0 && base != next:
		return fmt.Errorf("offset %d, want %d", base, next)
	case b.int32(leaderEpoch) < max(epoch, 0):
		return fmt.Errorf("leader epoch %d after %d", b.int32(leaderEpoch), epoch)
	case b.int16(attributes) != 0:
		return fmt.Errorf("attributes %#x: compressed, transactional and control batches are not expected", b.int16(attributes))
	case count < 1 || delta != count-1:
		return fmt.Errorf("%d records, the last at %d", count, delta)
	}
	return b.validateRecords()
}

// validateRecords checks that the records are well formed, fill the batch exactly and agree with
// the maximum timestamp in the header.
func (b batch) validateRecords() error {
	in := &cursor{unread: b[headerSize:]}
	latest := b.int64(baseTimestamp)
	for i := range int64(b.int32(recordsCount)) {
		size := in.varint()
		body := &cursor{unread: in.take(size)}
		if in.err != nil {
			return fmt.Errorf("record %d: %w", i, in.err)
		}
		timestamp, err := validateRecord(body, i)
		if err != nil {
			return fmt.Errorf("record %d: %w", i, err)
		}
		latest = max(latest, b.int64(baseTimestamp)+timestamp)
	}
	switch {
	case len(in.unread) > 0:
		return fmt.Errorf("%d bytes follow the last record", len(in.unread))
	case latest != b.int64(maxTimestamp):
		return fmt.Errorf("the latest time is %d; the header has %d", latest, b.int64(maxTimestamp))
	}
	return nil
}

// validateRecord validates the body of the i-th record of a batch. It returns the record's
// timestamp relative to the batch's base timestamp.
func validateRecord(in *cursor, i int64) (timestamp int64, err error) {
	attributes := in.take(1)
	timestamp = in.varint()
	delta := in.varint()
	in.skipNullable() // key
	in.skipNullable() // value
	for n := in.varint(); n != 0 && in.err == nil; n-- {
		if n < 0 {
			return 0, fmt.Errorf("%d headers", n)
		}
		in.take(in.varint()) // header key
		in.skipNullable()    // header value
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

// A cursor reads fields from the front of a byte slice. After the first error, all reads return
// zero values.
type cursor struct {
	unread []byte
	err    error
}

// varint reads a zigzag varint.
func (in *cursor) varint() int64 {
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

// take reads the next n bytes.
func (in *cursor) take(n int64) []byte {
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

// skipNullable skips a length-prefixed field. A length of -1 means null.
func (in *cursor) skipNullable() {
	if n := in.varint(); n != -1 {
		in.take(n)
	}
}
