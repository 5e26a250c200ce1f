package log

import (
	"context"
	"errors"
	"iter"

	"golang.org/x/sync/semaphore"

	"github.com/samsalog/samsa/log/internal/compress"
)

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
