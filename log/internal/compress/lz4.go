package compress

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pierrec/lz4/v4"
)

// LZ4 framing
//
// The lz4 library handles the blocks, but the frame is written and parsed here, because a few bytes
// of input can make the library's frame reader allocate up to 8 MiB. Integers are little-endian.
//
//	byte  0        4       5       6        6 or 14
//	      +--------+-------+-------+--------+-----+--------+-------+-----+---
//	      | magic  | flags | block | (size) | sum | length | block | ... | end
//	      +--------+-------+-------+--------+-----+--------+-------+-----+---
//
//	magic   4 bytes  04 22 4d 18
//	flags   1 byte   bits 6-7: version 1; 5: independent blocks; 4: a checksum follows each
//	                 block; 3: size is present; 2: a content checksum follows end
//	block   1 byte   bits 4-6: maximum block size of 64 KiB (4), 256 KiB, 1 MiB or 4 MiB (7)
//	size    uint64   decompressed size of the content
//	sum     1 byte   second byte of the checksum of flags, block and size
//	length  uint32   size of the following block; bit 31 is set if it is uncompressed
//	end     uint32   0
//
// All checksums are xxHash32. Kafka's brokers and Java clients reject dependent blocks and read
// only one frame. This decoder has the same restrictions, so they can read everything that it
// accepts.
const (
	lz4Header               = "\x04\x22\x4d\x18\x60\x40\x82" // independent blocks of 64 KiB, no checksums
	lz4BlockSize            = 64 << 10                       // input bytes per block
	lz4UncompressedBlockBit = 1 << 31

	lz4Version               = 0x40
	lz4FlagIndependentBlocks = 0x20
	lz4FlagBlockChecksums    = 0x10
	lz4FlagContentSize       = 0x08
	lz4FlagContentChecksum   = 0x04
)

var (
	errLZ4Header          = errors.New("header of the frame")
	errLZ4DependentBlocks = errors.New("blocks that depend on each other, which Kafka refuses too")
	errLZ4BlockLength     = errors.New("length of a block")
	errLZ4Size            = errors.New("size of the content")
	errLZ4Checksum        = errors.New("checksum")
	errLZ4TrailingData    = errors.New("data behind the frame")
)

// EncodeLZ4 appends src to dst as one LZ4 frame.
func EncodeLZ4(dst, src []byte) []byte {
	dst = append(dst, lz4Header...)
	for block := range slices.Chunk(src, lz4BlockSize) {
		dst = slices.Grow(dst, 4+len(block))
		at := len(dst) + 4
		n, err := lz4.CompressBlock(block, dst[at:at+len(block)], nil)
		length := uint32(n)
		if err != nil || n == 0 || n >= len(block) { // incompressible, so store the block as it is
			n = copy(dst[at:at+len(block)], block)
			length = uint32(n) | lz4UncompressedBlockBit
		}
		dst = binary.LittleEndian.AppendUint32(dst, length)[:at+n]
	}
	return append(dst, 0, 0, 0, 0)
}

// DecodeLZ4 decompresses exactly one LZ4 frame of independent blocks.
func DecodeLZ4(dst, src []byte, limit int) ([]byte, error) {
	f, err := readLZ4Header(src)
	if err != nil {
		return nil, err
	}
	size, err := f.decodedSize(limit)
	if err != nil {
		return nil, err
	}
	dst = ensureCap(dst, size)
	for rest := f.blocks; ; {
		var b lz4Block
		if b, rest, _ = f.cutBlock(rest); b.data == nil {
			break
		}
		if f.flags&lz4FlagBlockChecksums != 0 && xxh32(b.data) != b.checksum {
			return nil, errLZ4Checksum
		}
		if b.uncompressed {
			dst = append(dst, b.data...)
			continue
		}
		n, err := lz4.UncompressBlock(b.data, dst[len(dst):size:size])
		if err != nil {
			return nil, err
		}
		dst = dst[:len(dst)+n]
	}
	if len(dst) != size {
		return nil, errLZ4Size
	}
	if f.flags&lz4FlagContentChecksum != 0 && xxh32(dst) != f.contentChecksum {
		return nil, errLZ4Checksum
	}
	return dst, nil
}

// LZ4Size returns the decompressed size of src, or [ErrLimitExceeded] if that is more than limit.
// It parses every block, which takes about as long as decompressing.
func LZ4Size(src []byte, limit int) (int, error) {
	f, err := readLZ4Header(src)
	if err != nil {
		return 0, err
	}
	return f.decodedSize(limit)
}

// An lz4Frame is a frame whose header has been parsed.
type lz4Frame struct {
	flags           byte
	maxBlockSize    int    // maximum decompressed size of a block
	contentSize     uint64 // declared content size, if lz4FlagContentSize is set
	blocks          []byte // the rest of the frame after the header
	contentChecksum uint32 // content checksum, if lz4FlagContentChecksum is set; filled in by decodedSize
}

func readLZ4Header(src []byte) (f lz4Frame, err error) {
	const magic = 4
	if len(src) < len(lz4Header) || string(src[:magic]) != lz4Header[:magic] {
		return f, errLZ4Header
	}
	f.flags = src[magic]
	block := src[magic+1]
	end := magic + 2
	if f.flags&lz4FlagContentSize != 0 {
		end += 8
	}
	knownFlags := byte(lz4FlagIndependentBlocks | lz4FlagBlockChecksums | lz4FlagContentSize | lz4FlagContentChecksum)
	switch {
	case f.flags&^knownFlags != lz4Version, block < 0x40, block&0x8f != 0, len(src) <= end:
		return f, errLZ4Header
	case f.flags&lz4FlagIndependentBlocks == 0:
		return f, errLZ4DependentBlocks
	case byte(xxh32(src[magic:end])>>8) != src[end]:
		return f, errLZ4Checksum
	}
	if f.flags&lz4FlagContentSize != 0 {
		f.contentSize = binary.LittleEndian.Uint64(src[magic+2:])
	}
	f.maxBlockSize = 1 << (8 + 2*(block>>4))
	f.blocks = src[end+1:]
	return f, nil
}

// decodedSize returns the decompressed size of the frame. It also validates the block lengths, the
// declared size and the end of the frame.
func (f *lz4Frame) decodedSize(limit int) (int, error) {
	total := 0
	rest := f.blocks
	for {
		b, after, err := f.cutBlock(rest)
		if err != nil {
			return 0, err
		}
		if rest = after; b.data == nil {
			break
		}
		size := len(b.data)
		if !b.uncompressed {
			size = lz4BlockDecodedSize(b.data, f.maxBlockSize)
		}
		if size < 0 {
			return 0, errLZ4BlockLength
		}
		if total += size; total > limit {
			return 0, ErrLimitExceeded
		}
	}
	if f.flags&lz4FlagContentChecksum != 0 {
		if len(rest) < 4 {
			return 0, errLZ4Checksum
		}
		f.contentChecksum, rest = binary.LittleEndian.Uint32(rest), rest[4:]
	}
	switch {
	case f.flags&lz4FlagContentSize != 0 && f.contentSize != uint64(total):
		return 0, errLZ4Size
	case len(rest) > 0:
		return 0, errLZ4TrailingData
	}
	return total, nil
}

// An lz4Block is one block of a frame.
type lz4Block struct {
	data         []byte // nil for the end marker
	uncompressed bool   // data is stored without compression
	checksum     uint32 // block checksum, if lz4FlagBlockChecksums is set
}

// cutBlock splits the first block off b.
func (f *lz4Frame) cutBlock(b []byte) (p lz4Block, rest []byte, err error) {
	if len(b) < 4 {
		return p, nil, errLZ4BlockLength
	}
	length := binary.LittleEndian.Uint32(b)
	if b = b[4:]; length == 0 {
		return p, b, nil
	}
	p.uncompressed = length&lz4UncompressedBlockBit != 0
	length &^= lz4UncompressedBlockBit
	sum := 0
	if f.flags&lz4FlagBlockChecksums != 0 {
		sum = 4
	}
	if length == 0 || int64(length) > int64(f.maxBlockSize) || int64(length) > int64(len(b)-sum) {
		return p, nil, errLZ4BlockLength
	}
	p.data, b = b[:length], b[length:]
	if sum > 0 {
		p.checksum = binary.LittleEndian.Uint32(b)
	}
	return p, b[sum:], nil
}

// lz4BlockDecodedSize returns the decompressed size of a block, or -1 if that exceeds limit or the
// block is truncated.
//
// A block is a series of sequences. Each has a token byte with the literal and match lengths, the
// literals, and a two-byte match distance. A length of 15 continues in further bytes. The last
// sequence has no match.
func lz4BlockDecodedSize(b []byte, limit int) int {
	const minMatch = 4 // added to every encoded match length
	size := 0
	for i := 0; i < len(b); {
		literals, match := int(b[i]>>4), int(b[i]&15)
		i++
		if literals == 15 {
			literals, i = lz4ExtendedLength(b, i, limit)
		}
		if size += literals; size > limit || literals > len(b)-i {
			return -1
		}
		if i += literals; i == len(b) {
			return size
		}
		i += 2
		if match == 15 {
			match, i = lz4ExtendedLength(b, i, limit)
		}
		if size += minMatch + match; size > limit {
			return -1
		}
	}
	return -1
}

// lz4ExtendedLength decodes a length of 15 or more that continues at b[i], and returns the index
// after it. It returns a length above limit if the value exceeds limit or is truncated.
func lz4ExtendedLength(b []byte, i, limit int) (length, end int) {
	for length = 15; i < len(b) && length <= limit; i++ {
		length += int(b[i])
		if b[i] != 255 {
			return length, i + 1
		}
	}
	return limit + 1, i
}
