package log

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/samsalog/samsa/internal/base/sysmem"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/log/internal/compress"
)

// Compression identifies the codec that compresses the records of a batch, as one block. It is
// stored in the batch attributes. The zero value means no compression.
type Compression uint8

// The codecs and their numbers are the same as in Kafka.
const (
	NoCompression Compression = 0
	Gzip          Compression = 1
	Snappy        Compression = 2 // with the snappy-java framing that Kafka's Java client uses
	LZ4           Compression = 3 // with the LZ4 frame format
	Zstd          Compression = 4
)

// MaxInflatedBytes is the maximum decompressed size of a batch's records, 64 MiB. Larger batches
// are not compressed. Reading a batch that would expand further fails with [ErrTooLarge], without
// allocating much more than this limit.
const MaxInflatedBytes = 64 << 20

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

func (c Compression) String() string {
	if int(c) < len(codecNames) {
		return codecNames[c]
	}
	return fmt.Sprintf("codec %d", uint8(c))
}

// Check returns nil if c is a supported codec or [NoCompression]. Otherwise the error matches
// [ErrUnsupported] and names the codec.
func (c Compression) Check() error {
	switch c {
	case NoCompression, Gzip, Snappy, LZ4, Zstd:
		return nil
	default:
		return fmt.Errorf("%w: compression by %v", ErrUnsupported, c)
	}
}

// decompress decompresses src into a new buffer, or returns src itself for NoCompression. The error
// matches [ErrTooLarge] if the result would exceed limit bytes, and [ErrCorrupt] if src is
// malformed. Whatever size src declares, decompress allocates no more than src could expand to, and
// not much more than limit.
func decompress(codec Compression, src []byte, limit int) ([]byte, error) {
	out, err := decompressInto(nil, codec, src, limit)
	if cap(out) > 2*len(out) && codec != NoCompression {
		out = bytes.Clone(out) // drop the excess capacity, since readers may keep the result
	}
	return out, err
}

// decompressInto is like decompress, but reuses dst if it has enough capacity.
func decompressInto(dst []byte, codec Compression, src []byte, limit int) ([]byte, error) {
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
		return nil, corruptBatchError(fmt.Sprintf("%v data: %v", codec, err))
	}
	return dst, nil
}

// compressIfSmaller appends the compressed form of src to dst. It returns dst unchanged and false
// if src must stay uncompressed, because it would not shrink, it exceeds [MaxInflatedBytes], or the
// codec is NoCompression or unknown.
func compressIfSmaller(codec Compression, dst, src []byte) ([]byte, bool) {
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

// A scratchBuffer is a pooled buffer for decompressed records that are inspected and then
// discarded.
type scratchBuffer struct{ b []byte }

// maxPooledScratchBytes is the largest capacity of a buffer that is returned to the pool.
const maxPooledScratchBytes = 1 << 20

var scratchPool = sync.Pool{New: func() any { return new(scratchBuffer) }}

func (s *scratchBuffer) release() {
	if cap(s.b) <= maxPooledScratchBytes {
		scratchPool.Put(s)
	}
}

const (
	maxSmallBatchBytes            = 1 << 20  // largest decompressed size of a small batch
	smallBatchDecompressionBudget = 32 << 20 // memory budget shared by all small batches
	decoderOverheadBytes          = 64 << 10 // allowance for the decoder's state; the minimum charge per batch
)

// A decompressionBudget limits the memory of the batches that are being decompressed at any time.
// Small batches have a separate budget, so they never queue behind large ones. The holder of a
// reservation neither waits for a second one nor does I/O, so every wait ends. A nil budget is
// unlimited.
type decompressionBudget struct {
	smallBatches, largeBatches *semaphore.Weighted

	// costFactor multiplies each reservation in a process with little memory. A batch that then exceeds the
	// budget takes all of it.
	costFactor func() int
}

func newDecompressionBudget() *decompressionBudget {
	return &decompressionBudget{
		smallBatches: semaphore.NewWeighted(smallBatchDecompressionBudget),
		largeBatches: semaphore.NewWeighted(MaxInflatedBytes),
		costFactor:   sync.OnceValue(func() int { return sysmem.BudgetDivisor(sysmem.Available()) }),
	}
}

// withDecompressedRecords calls use with the decompressed, still encoded records of b, which are
// valid until use returns. A compressed batch may expand to at most limit bytes.
// withDecompressedRecords waits for that memory to be available, or for ctx to be done.
func (g *decompressionBudget) withDecompressedRecords(ctx context.Context, b Batch, limit int, use func(records []byte) error) error {
	if b.Compression() == NoCompression || b.Count() == 0 {
		return use(b[BatchOverhead:])
	}
	limit = min(limit, MaxInflatedBytes)
	size := min(maxSmallBatchBytes, limit)
	if b.Compression() != LZ4 { // measuring LZ4 takes about as long as decompressing it
		size = min(b.InflatedSize(), limit)
	}
	fits, err := g.tryWithDecompressedRecords(ctx, b, size, use)
	if !fits && size < limit { // the estimate was too low
		_, err = g.tryWithDecompressedRecords(ctx, b, limit, use)
	}
	return err
}

// tryWithDecompressedRecords is like withDecompressedRecords, but reserves exactly size bytes. fits
// is false if the records are larger.
func (g *decompressionBudget) tryWithDecompressedRecords(ctx context.Context, b Batch, size int, use func([]byte) error) (fits bool, err error) {
	if g != nil {
		share, cost := g.smallBatches, int64(min(max(size, decoderOverheadBytes)*g.costFactor(), MaxInflatedBytes))
		if size > maxSmallBatchBytes {
			share = g.largeBatches
		}
		if !share.TryAcquire(cost) {
			if err := share.Acquire(ctx, cost); err != nil {
				return true, err
			}
		}
		defer share.Release(cost)
	}
	s := scratchPool.Get().(*scratchBuffer)
	defer s.release()
	records, err := decompressInto(s.b, b.Compression(), b[BatchOverhead:], size)
	if err != nil {
		return !errors.Is(err, ErrTooLarge), err
	}
	s.b = records
	return true, use(records)
}

// unlimitedDecompressionBudget is the nil budget for the methods of [Batch], whose callers do their
// own accounting.
var unlimitedDecompressionBudget *decompressionBudget

// Keys is like [Batch.Records], but decompresses within the memory budget of m, for which it waits
// until ctx is done. The records have only Offset, Timestamp and Key set, and the keys are valid
// until the loop ends. The loop body holds part of the budget, so it must not block.
func (m *Memory) Keys(ctx context.Context, b Batch) iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		err := m.decompressionBudget.withDecompressedRecords(ctx, b, MaxInflatedBytes, func(records []byte) error {
			for h, err := range scanRecordMetadata(b, records) {
				if b.Attributes()&batchheader.AttrLogAppendTime != 0 {
					h.timestamp = b.MaxTimestamp()
				}
				if err != nil || !yield(Record{Offset: h.offset, Timestamp: h.timestamp, Key: h.key}, nil) {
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

// InflatedSize estimates how many bytes decompressing b allocates, from the codec's framing and
// without decompressing. It is 0 for an uncompressed batch, and at most [MaxInflatedBytes].
//
// For a valid batch it is an upper bound, except for multi-member gzip data, whose trailer gives
// only the size of the last member.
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
	return size // 0 for malformed data, where decompression fails before it allocates
}
