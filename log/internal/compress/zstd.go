package compress

import (
	"errors"
	"io"
	"sync"

	"github.com/klauspost/compress/zstd"
)

// zstdDecoder is shared by all callers. It runs as many decompressions at once as there are CPUs,
// and further ones wait. It pools its internal state in a channel, and a channel created inside a
// [testing/synctest] bubble cannot be used outside it, so the decoder is created at package
// initialization instead of on first use. Its large buffers are still allocated lazily.
var zstdDecoder = newZstdDecoder()

func newZstdDecoder() *zstd.Decoder {
	d, _ := zstd.NewReader(nil, // cannot fail with these options
		zstd.WithDecoderConcurrency(0), zstd.WithDecoderLowmem(true), zstd.WithDecodeAllCapLimit(true))
	return d
}

const (
	zstdMaxBlockSize     = 128 << 10 // maximum decompressed size of a block
	zstdDecodeSpareBytes = 16        // spare capacity that lets the decoder copy in larger steps
)

var (
	errZstdBlock = errors.New("header of a block")
	errZstdSize  = errors.New("size of a frame")
)

// DecodeZstd decompresses a series of zstd frames.
func DecodeZstd(dst, src []byte, limit int) ([]byte, error) {
	maxSize, err := ZstdSize(src)
	if err != nil {
		return nil, err
	}
	capacity := int(min(maxSize, uint64(limit))) + zstdDecodeSpareBytes
	if maxSize > uint64(limit) {
		capacity += zstdMaxBlockSize // so that the block that crosses the limit is decoded and detected
	}
	dst = ensureCap(dst, capacity)
	out, err := zstdDecoder.DecodeAll(src, dst[:0:capacity])
	switch {
	case len(out) > limit || errors.Is(err, zstd.ErrDecoderSizeExceeded):
		return nil, ErrLimitExceeded
	case err != nil:
		return nil, err
	}
	return out, nil
}

// ZstdSize returns an upper bound on the decompressed size of src. For each frame it uses the
// declared size or, if there is none, the capacity of its blocks.
func ZstdSize(src []byte) (uint64, error) {
	total := uint64(0)
	for len(src) > 0 {
		var h zstd.Header
		rest, err := h.DecodeAndStrip(src)
		if err != nil {
			return 0, err
		}
		size, tail := uint64(0), int64(h.SkippableSize)
		if !h.Skippable {
			if size, rest, err = zstdBlocksSize(rest); err != nil {
				return 0, err
			}
			if h.HasFCS && h.FrameContentSize > size {
				return 0, errZstdSize
			}
			if h.HasFCS {
				size = h.FrameContentSize
			}
			if h.HasCheckSum {
				tail = 4
			}
		}
		if tail > int64(len(rest)) {
			return 0, io.ErrUnexpectedEOF
		}
		total, src = total+size, rest[tail:]
	}
	return total, nil
}

// zstdBlocksSize returns an upper bound on the decompressed size of one frame's blocks, and the
// data after them.
func zstdBlocksSize(b []byte) (size uint64, rest []byte, err error) {
	const (
		runLength  = 1
		compressed = 2
		reserved   = 3
	)
	for last := false; !last; {
		if len(b) < 3 {
			return 0, nil, io.ErrUnexpectedEOF
		}
		h := int(b[0]) | int(b[1])<<8 | int(b[2])<<16
		b, last = b[3:], h&1 != 0
		decodedSize, encodedSize := h>>3, h>>3
		switch h >> 1 & 3 {
		case runLength:
			encodedSize = 1
		case compressed:
			decodedSize = zstdMaxBlockSize
		case reserved:
			return 0, nil, errZstdBlock
		}
		if decodedSize > zstdMaxBlockSize || encodedSize > len(b) {
			return 0, nil, errZstdBlock
		}
		size, b = size+uint64(decodedSize), b[encodedSize:]
	}
	return size, b, nil
}

type zstdWriter struct {
	out     appendWriter
	encoder *zstd.Encoder
}

// zstdWindowSize is the maximum match distance. Few batches are larger, and each encoder allocates
// this much memory.
const zstdWindowSize = 1 << 20

// zstdWriters pools the encoders. They are used as single-threaded streams, which need no channel
// and so can move between synctest bubbles; see zstdDecoder.
var zstdWriters = sync.Pool{New: func() any {
	w := new(zstdWriter)
	w.encoder, _ = zstd.NewWriter(nil, // cannot fail with these options
		zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(zstdWindowSize), zstd.WithLowerEncoderMem(true),
		zstd.WithEncoderCRC(false)) // the batch has its own checksum
	return w
}}

// EncodeZstd appends src to dst as one zstd frame.
func EncodeZstd(dst, src []byte) ([]byte, error) {
	w := zstdWriters.Get().(*zstdWriter)
	w.out.b = dst
	w.encoder.ResetContentSize(&w.out, int64(len(src)))
	_, err := w.encoder.Write(src)
	err = errors.Join(err, w.encoder.Close())
	dst, w.out.b = w.out.b, nil
	zstdWriters.Put(w)
	return dst, err
}
