package log

import (
	"bytes"
	"errors"
	"fmt"
	"sync"

	"github.com/samsalog/samsa/log/internal/compress"
)

// Compression is the codec with which the records of a batch are compressed, as one block. The
// batch attributes name it. Zero means no compression.
type Compression uint8

// The codecs: those of Kafka.
const (
	NoCompression Compression = 0
	Gzip          Compression = 1
	Snappy        Compression = 2 // in the framing of Kafka's own clients; see snappy.go
	LZ4           Compression = 3 // in frames; see lz4.go
	Zstd          Compression = 4
)

// MaxInflatedBytes is the largest size of the records of a compressed batch after expansion: 64
// MiB. Larger batches are not compressed. If a batch would expand to more, its reader gets an
// error that matches [ErrTooLarge], and uses no more memory than this.
const MaxInflatedBytes = 64 << 20

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

func (c Compression) String() string {
	if int(c) < len(codecNames) {
		return codecNames[c]
	}
	return fmt.Sprintf("codec %d", uint8(c))
}

// Check returns nil if batches can use c, which may be [NoCompression]. Otherwise the error
// matches [ErrUnsupported] and names the codec.
func (c Compression) Check() error {
	switch c {
	case NoCompression, Gzip, Snappy, LZ4, Zstd:
		return nil
	default:
		return fmt.Errorf("%w: compression by %v", ErrUnsupported, c)
	}
}

// inflate returns what src was made of, in memory of its own; without a codec that
// is src itself. If it is more than limit bytes the error matches [ErrTooLarge],
// and if src is not a whole block [ErrCorrupt]. No more memory is taken than src
// can inflate to, whatever it claims, nor much more than limit.
func inflate(codec Compression, src []byte, limit int) ([]byte, error) {
	out, err := inflateInto(nil, codec, src, limit)
	if cap(out) > 2*len(out) && codec != NoCompression {
		out = bytes.Clone(out) // a reader may keep it for ever
	}
	return out, err
}

// inflateInto is inflate into the memory of dst, if that has room.
func inflateInto(dst []byte, codec Compression, src []byte, limit int) ([]byte, error) {
	var err error
	switch codec {
	case NoCompression:
		return src, nil
	case Gzip:
		dst, err = compress.DecodeGzip(dst[:0], src, limit)
	case Snappy:
		dst, err = compress.DecodeSnappy(dst[:0], src, limit)
	case LZ4:
		dst, err = compress.DecodeLZ4(dst[:0], src, limit)
	case Zstd:
		dst, err = compress.DecodeZstd(dst[:0], src, limit)
	default:
		return nil, codec.Check()
	}
	switch {
	case errors.Is(err, compress.ErrLimitExceeded):
		return nil, fmt.Errorf("%w: the records, compressed by %v, inflate to more than %d bytes", ErrTooLarge, codec, limit)
	case err != nil:
		return nil, badBatch(fmt.Sprintf("%v data: %v", codec, err))
	}
	return dst, nil
}

// deflate appends src to dst, compressed. If it returns false, dst is unchanged, and src must
// stay uncompressed. Then src would not get smaller, or it is above [MaxInflatedBytes], or
// there is no such codec.
func deflate(codec Compression, dst, src []byte) ([]byte, bool) {
	if len(src) > MaxInflatedBytes {
		return dst, false
	}
	var out []byte
	var err error
	switch codec {
	case Gzip:
		out, err = compress.EncodeGzip(dst, src)
	case Snappy:
		out = compress.EncodeSnappy(dst, src)
	case LZ4:
		out = compress.EncodeLZ4(dst, src)
	case Zstd:
		out, err = compress.EncodeZstd(dst, src)
	default:
		return dst, false
	}
	if err != nil || len(out)-len(dst) >= len(src) {
		return dst, false
	}
	return out, true
}

// A scratch is memory for what is looked at and not kept.
type scratch struct{ b []byte }

// A scratch that has grown above keptScratch is not used again.
const keptScratch = 1 << 20

var scratches = sync.Pool{New: func() any { return new(scratch) }}

func (s *scratch) free() {
	if cap(s.b) <= keptScratch {
		scratches.Put(s)
	}
}
