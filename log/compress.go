package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"golang.org/x/sync/semaphore"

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

const (
	smallInflated = 1 << 20  // the largest batch that counts as small, after decompression
	smallBudget   = 32 << 20 // for all small batches together
	decoderBytes  = 64 << 10 // a codec's own state, and so the least that a batch is charged
)

// An inflateBudget bounds the memory of the batches that are decompressed at one time. Small batches
// have their own share, so they never queue behind large ones. A holder neither waits for a second
// reservation nor uses the disk, so every wait ends. A nil budget has no limit.
type inflateBudget struct{ small, large *semaphore.Weighted }

func newInflateBudget() *inflateBudget {
	return &inflateBudget{semaphore.NewWeighted(smallBudget), semaphore.NewWeighted(MaxInflatedBytes)}
}

// withRecords calls use with the encoded records of b, which are valid until use returns. A
// compressed batch may expand to limit bytes, and first waits for its memory until ctx ends.
func (g *inflateBudget) withRecords(ctx context.Context, b Batch, limit int, use func(records []byte) error) error {
	if b.Compression() == NoCompression || b.Count() == 0 {
		return use(b[BatchOverhead:])
	}
	limit = min(limit, MaxInflatedBytes)
	size := min(smallInflated, limit)
	if b.Compression() != LZ4 { // measuring LZ4 takes about as long as decompressing it
		size = min(b.InflatedSize(), limit)
	}
	fits, err := g.try(ctx, b, size, use)
	if !fits && size < limit { // the estimate was too low
		_, err = g.try(ctx, b, limit, use)
	}
	return err
}

// try is withRecords with a reservation of size bytes. If the records are larger, fits is false.
func (g *inflateBudget) try(ctx context.Context, b Batch, size int, use func([]byte) error) (fits bool, err error) {
	if g != nil {
		share, cost := g.small, int64(max(size, decoderBytes))
		if size > smallInflated {
			share = g.large
		}
		if !share.TryAcquire(cost) {
			if err := share.Acquire(ctx, cost); err != nil {
				return true, err
			}
		}
		defer share.Release(cost)
	}
	s := scratches.Get().(*scratch)
	defer s.free()
	records, err := inflateInto(s.b, b.Compression(), b[BatchOverhead:], size)
	if err != nil {
		return !errors.Is(err, ErrTooLarge), err
	}
	s.b = records
	return true, use(records)
}

// unbudgeted serves the methods of [Batch], whose callers account for memory themselves.
var unbudgeted *inflateBudget

// Keys is [Batch.Records] within the decompression budget of m, for which it waits until ctx ends.
// The records have only Offset, Timestamp and Key. A key is valid until the loop ends. The body of
// the loop holds a part of the budget, so it must not block.
func (m *Memory) Keys(ctx context.Context, b Batch) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		err := m.inflating.withRecords(ctx, b, MaxInflatedBytes, func(records []byte) error {
			for h, err := range recordHeads(b, records) {
				if b.Attributes()&attrAppendTime != 0 {
					h.time = b.MaxTimestamp()
				}
				if err != nil || !yield(Record{Offset: h.offset, Timestamp: h.time, Key: h.key}, nil) {
					return err
				}
			}
			return nil
		})
		if err != nil {
			yield(Record{}, err)
		}
	}
}

// InflatedSize estimates the bytes that decompressing b allocates, from the codec's framing and
// without decompressing. It is 0 for an uncompressed batch, and at most [MaxInflatedBytes].
//
// For a valid batch it is an upper bound, except for gzip data of several members, which states
// only the size of the last one.
func (b Batch) InflatedSize() int {
	if b.Count() == 0 {
		return 0
	}
	var size int
	var err error
	switch src := b[BatchOverhead:]; b.Compression() {
	case Gzip:
		size = compress.GzipSize(src, MaxInflatedBytes)
	case Snappy:
		size, err = compress.SnappySize(src, MaxInflatedBytes)
	case LZ4:
		size, err = compress.LZ4Size(src, MaxInflatedBytes)
	case Zstd:
		var most uint64
		most, err = compress.ZstdSize(src)
		size = int(min(most, MaxInflatedBytes))
	default:
	}
	if errors.Is(err, compress.ErrLimitExceeded) {
		return MaxInflatedBytes
	}
	return size // after other errors it is 0: decompression fails before it allocates
}
