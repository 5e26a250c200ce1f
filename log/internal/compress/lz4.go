package compress

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/pierrec/lz4/v4"
)

// LZ4 framing
//
// The library compresses and decompresses blocks. The frame around them is written
// and read here, because the library's frame reader takes buffers of up to 8 MiB for
// a few bytes that ask for it. Integers are little-endian.
//
//	byte  0        4       5       6        6 or 14
//	      +--------+-------+-------+--------+-----+--------+-------+-----+---
//	      | magic  | flags | block | (size) | sum | length | block | ... | end
//	      +--------+-------+-------+--------+-----+--------+-------+-----+---
//
//	magic   4 bytes  04 22 4d 18
//	flags   1 byte   bits 6-7: version 1; 5: independent blocks; 4: a checksum behind each
//	                 block; 3: size; 2: a checksum of the content behind the end
//	block   1 byte   bits 4-6: a block has at most 64 KiB (4), 256 KiB, 1 MiB or 4 MiB (7)
//	size    uint64   of the content
//	sum     1 byte   second byte of the checksum of flags, block and size
//	length  uint32   of the block that follows; bit 31: it is not compressed
//	end     uint32   0
//
// All checksums are xxHash32. Kafka's brokers and clients for the JVM refuse blocks that
// depend on earlier ones, and read one frame. So this reader does the same: what it accepts,
// they can read.
const (
	lz4Header = "\x04\x22\x4d\x18\x60\x40\x82" // independent blocks of 64 KiB, no checksums
	lz4Block  = 64 << 10                       // of input
	lz4Plain  = 1 << 31

	lz4Version     = 0x40
	lz4Independent = 0x20
	lz4BlockSums   = 0x10
	lz4Size        = 0x08
	lz4ContentSum  = 0x04
)

var (
	errLZ4Header  = errors.New("header of the frame")
	errLZ4Depends = errors.New("blocks that depend on each other, which Kafka refuses too")
	errLZ4Block   = errors.New("length of a block")
	errLZ4Size    = errors.New("size of the content")
	errLZ4Sum     = errors.New("checksum")
	errLZ4Rest    = errors.New("data behind the frame")
)

func EncodeLZ4(dst, src []byte) []byte {
	dst = append(dst, lz4Header...)
	for block := range slices.Chunk(src, lz4Block) {
		dst = slices.Grow(dst, 4+len(block))
		at := len(dst) + 4
		n, err := lz4.CompressBlock(block, dst[at:at+len(block)], nil)
		length := uint32(n)
		if err != nil || n == 0 || n >= len(block) { // it does not get smaller
			n = copy(dst[at:at+len(block)], block)
			length = uint32(n) | lz4Plain
		}
		dst = binary.LittleEndian.AppendUint32(dst, length)[:at+n]
	}
	return append(dst, 0, 0, 0, 0)
}

func DecodeLZ4(dst, src []byte, limit int) ([]byte, error) {
	f, err := readLZ4Header(src)
	if err != nil {
		return nil, err
	}
	size, err := f.inflated(limit)
	if err != nil {
		return nil, err
	}
	dst = grow(dst, size)
	for rest := f.blocks; ; {
		var b lz4Piece
		if b, rest, _ = f.cut(rest); b.data == nil {
			break
		}
		if f.flags&lz4BlockSums != 0 && xxh32(b.data) != b.sum {
			return nil, errLZ4Sum
		}
		if b.plain {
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
	if f.flags&lz4ContentSum != 0 && xxh32(dst) != f.sum {
		return nil, errLZ4Sum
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
	return f.inflated(limit)
}

// An lz4Frame is what the header of a frame says.
type lz4Frame struct {
	flags  byte
	most   int    // that a block may inflate to
	size   uint64 // of the content, if the flags say so
	blocks []byte // and what follows them
	sum    uint32 // of the content, if the flags say so; set by inflated
}

func readLZ4Header(src []byte) (f lz4Frame, err error) {
	const magic = 4
	if len(src) < len(lz4Header) || string(src[:magic]) != lz4Header[:magic] {
		return f, errLZ4Header
	}
	f.flags = src[magic]
	block := src[magic+1]
	end := magic + 2
	if f.flags&lz4Size != 0 {
		end += 8
	}
	known := byte(lz4Independent | lz4BlockSums | lz4Size | lz4ContentSum)
	switch {
	case f.flags&^known != lz4Version, block < 0x40, block&0x8f != 0, len(src) <= end:
		return f, errLZ4Header
	case f.flags&lz4Independent == 0:
		return f, errLZ4Depends
	case byte(xxh32(src[magic:end])>>8) != src[end]:
		return f, errLZ4Sum
	}
	if f.flags&lz4Size != 0 {
		f.size = binary.LittleEndian.Uint64(src[magic+2:])
	}
	f.most = 1 << (8 + 2*(block>>4))
	f.blocks = src[end+1:]
	return f, nil
}

// inflated returns the size of the content, and checks what lies around the blocks.
func (f *lz4Frame) inflated(limit int) (int, error) {
	total := 0
	rest := f.blocks
	for {
		b, after, err := f.cut(rest)
		if err != nil {
			return 0, err
		}
		if rest = after; b.data == nil {
			break
		}
		size := len(b.data)
		if !b.plain {
			size = lz4Inflated(b.data, f.most)
		}
		if size < 0 {
			return 0, errLZ4Block
		}
		if total += size; total > limit {
			return 0, ErrLimitExceeded
		}
	}
	if f.flags&lz4ContentSum != 0 {
		if len(rest) < 4 {
			return 0, errLZ4Sum
		}
		f.sum, rest = binary.LittleEndian.Uint32(rest), rest[4:]
	}
	switch {
	case f.flags&lz4Size != 0 && f.size != uint64(total):
		return 0, errLZ4Size
	case len(rest) > 0:
		return 0, errLZ4Rest
	}
	return total, nil
}

// An lz4Piece is a block of a frame.
type lz4Piece struct {
	data  []byte // nil: the end of the blocks
	plain bool   // not compressed
	sum   uint32 // if the frame has checksums of blocks
}

// cut takes a block off the front of b.
func (f *lz4Frame) cut(b []byte) (p lz4Piece, rest []byte, err error) {
	if len(b) < 4 {
		return p, nil, errLZ4Block
	}
	length := binary.LittleEndian.Uint32(b)
	if b = b[4:]; length == 0 {
		return p, b, nil
	}
	p.plain = length&lz4Plain != 0
	length &^= lz4Plain
	sum := 0
	if f.flags&lz4BlockSums != 0 {
		sum = 4
	}
	if length == 0 || int64(length) > int64(f.most) || int64(length) > int64(len(b)-sum) {
		return p, nil, errLZ4Block
	}
	p.data, b = b[:length], b[length:]
	if sum > 0 {
		p.sum = binary.LittleEndian.Uint32(b)
	}
	return p, b[sum:], nil
}

// lz4Inflated returns the size that a compressed block inflates to. It is -1 if that is more
// than most, or if the block ends too early.
//
// A block is a row of sequences: a byte with two lengths, literals, and how far back the match
// lies. A length of 15 goes on in the bytes that follow. The last sequence has no match.
func lz4Inflated(b []byte, most int) int {
	const shortest = 4 // match
	size := 0
	for i := 0; i < len(b); {
		literals, match := int(b[i]>>4), int(b[i]&15)
		i++
		if literals == 15 {
			literals, i = lz4Length(b, i, most)
		}
		if size += literals; size > most || literals > len(b)-i {
			return -1
		}
		if i += literals; i == len(b) {
			return size
		}
		i += 2
		if match == 15 {
			match, i = lz4Length(b, i, most)
		}
		if size += shortest + match; size > most {
			return -1
		}
	}
	return -1
}

// lz4Length returns a length of 15 and more, and where it ends. It adds up no further than
// above most.
func lz4Length(b []byte, i, most int) (length, end int) {
	for length = 15; i < len(b) && length <= most; i++ {
		length += int(b[i])
		if b[i] != 255 {
			return length, i + 1
		}
	}
	return most + 1, i
}
