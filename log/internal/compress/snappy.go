package compress

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/klauspost/compress/snappy"
)

// Snappy framing
//
// A raw snappy block starts with its decompressed size. Kafka's Java clients write a series of
// blocks in the stream format of the snappy-java library, and read nothing else. Integers are
// big-endian.
//
//	byte  0        8         12           16
//	      +--------+---------+------------+--------+-------+--------+---
//	      | magic  | version | compatible | length | block | length | ...
//	      +--------+---------+------------+--------+-------+--------+---
//
//	magic       8 bytes  0x82 "SNAPPY" 0
//	version     int32    1, the writer's version
//	compatible  int32    1, the lowest version that can read the stream
//	length      int32    size of the following block; blocks repeat until the data ends
//
// Other clients write a single unframed block, which the decoder also accepts.
const (
	snappyMagic      = "\x82SNAPPY\x00"
	snappyHeaderSize = 16
	snappyVersion    = 1
	snappyBlockSize  = 32 << 10 // input bytes per block
)

var (
	errSnappyVersion = errors.New("unknown version of the framing")
	errSnappyLength  = errors.New("length of a block")
)

// EncodeSnappy appends src to dst in the snappy-java stream format.
func EncodeSnappy(dst, src []byte) []byte {
	dst = append(dst, snappyMagic...)
	dst = binary.BigEndian.AppendUint32(dst, snappyVersion)
	dst = binary.BigEndian.AppendUint32(dst, snappyVersion)
	for block := range slices.Chunk(src, snappyBlockSize) {
		maxLen := snappy.MaxEncodedLen(len(block))
		dst = slices.Grow(dst, 4+maxLen)
		at := len(dst) + 4
		n := len(snappy.Encode(dst[at:at+maxLen], block))
		dst = binary.BigEndian.AppendUint32(dst, uint32(n))[:at+n]
	}
	return dst
}

func isSnappyStream(src []byte) bool { return bytes.HasPrefix(src, []byte(snappyMagic)) }

// DecodeSnappy decompresses a snappy-java stream or a single unframed block.
func DecodeSnappy(dst, src []byte, limit int) ([]byte, error) {
	if !isSnappyStream(src) {
		size, err := snappyBlockDecodedSize(src, limit)
		if err != nil {
			return nil, err
		}
		return snappy.DecodeStrict(ensureCap(dst, size)[:size], src)
	}
	total, err := snappyStreamSize(src, limit)
	if err != nil {
		return nil, err
	}
	dst = ensureCap(dst, total)
	for rest := src[snappyHeaderSize:]; len(rest) > 0; {
		var block []byte
		block, rest, _ = cutSnappyBlock(rest)
		size, _ := snappy.DecodedLen(block)
		end := len(dst) + size
		if _, err := snappy.DecodeStrict(dst[len(dst):end:end], block); err != nil {
			return nil, err
		}
		dst = dst[:end]
	}
	return dst, nil
}

// SnappySize returns the decompressed size that src declares, or [ErrLimitExceeded] if that is
// more than limit.
func SnappySize(src []byte, limit int) (int, error) {
	if isSnappyStream(src) {
		return snappyStreamSize(src, limit)
	}
	return snappyBlockDecodedSize(src, limit)
}

// snappyStreamSize returns the total decompressed size that the blocks of a framed stream declare.
func snappyStreamSize(src []byte, limit int) (int, error) {
	if len(src) < snappyHeaderSize || binary.BigEndian.Uint32(src[12:]) > snappyVersion {
		return 0, errSnappyVersion
	}
	total := 0
	for rest := src[snappyHeaderSize:]; len(rest) > 0; {
		block, after, err := cutSnappyBlock(rest)
		if err != nil {
			return 0, err
		}
		size, err := snappyBlockDecodedSize(block, limit-total)
		if err != nil {
			return 0, err
		}
		total, rest = total+size, after
	}
	return total, nil
}

func cutSnappyBlock(b []byte) (block, rest []byte, err error) {
	if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
		return nil, nil, errSnappyLength
	}
	end := 4 + int(binary.BigEndian.Uint32(b))
	return b[4:end], b[end:], nil
}

// snappyBlockDecodedSize returns the decompressed size that one block declares. It rejects a size
// beyond the format's maximum ratio of 64 to 3.
func snappyBlockDecodedSize(block []byte, limit int) (int, error) {
	size, err := snappy.DecodedLen(block)
	switch {
	case err != nil:
		return 0, err
	case size > limit:
		return 0, ErrLimitExceeded
	case size/22 > len(block):
		return 0, errSnappyLength
	}
	return size, nil
}
