package log

import (
	"bytes"
	"context"
	"encoding/binary"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

func openForValidation(t *testing.T) *Log {
	t.Helper()
	l, _, err := Open(NewMemFS(), "a", Config{})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, l.Close()) })
	return l
}

func singleRecordBatch(codec Compression, valueBytes, headers int) Batch {
	var b Builder
	b.Append(1000, []byte("key"), make([]byte, valueBytes), make([]Header, headers))
	return b.Compress(codec)
}

func TestRecordHeaderCountLimitAppliesOnlyToNewBatches(t *testing.T) {
	for _, codec := range []Compression{NoCompression, Zstd} {
		l := openForValidation(t)
		_, _, err := l.Validate(t.Context(), singleRecordBatch(codec, 0, MaxHeaders), MaxInflatedBytes)
		require.NoError(t, err)
		stored := singleRecordBatch(codec, 0, MaxHeaders+1)
		_, _, err = l.Validate(t.Context(), stored, MaxInflatedBytes)
		require.ErrorIs(t, err, ErrTooLarge)
		require.ErrorContains(t, err, "65537 headers")

		_, err = l.Append(0, stored) // an earlier release accepted such batches
		require.NoError(t, err)
		_, found, err := l.OffsetAt(1000, 1)
		require.NoError(t, err)
		require.True(t, found)
		var rec Record
		r := stored.Reader()
		require.GreaterOrEqual(t, r.AllocatedBytes(), stored.InflatedSize())
		before := r.AllocatedBytes()
		require.True(t, r.Next(&rec))
		require.Len(t, rec.Headers, MaxHeaders+1)
		require.Equal(t, (MaxHeaders+1)*headerStructSize, r.AllocatedBytes()-before)
	}
}

func TestValidateCorrectsMaxTimestamp(t *testing.T) {
	l := openForValidation(t)
	var b Builder
	b.Append(5, []byte("key"), nil, nil)
	b.Append(9, nil, nil, nil)
	b.Append(7, []byte("key"), nil, nil)
	for _, stated := range []int64{-1, 9, 100} {
		sent := slices.Clone(b.Build())
		binary.BigEndian.PutUint64(sent[batchheader.MaxTimestampPos:], uint64(stated))
		batchheader.UpdateChecksum(sent)
		valid, keyed, err := l.Validate(t.Context(), sent, MaxInflatedBytes)
		require.NoError(t, err)
		require.False(t, keyed)
		require.Equal(t, b.Build(), valid)
		require.Equal(t, stated, sent.MaxTimestamp(), "the caller's batch is unchanged")
	}
}

func TestDecompressionWaitsForMemoryBudget(t *testing.T) {
	large, small := singleRecordBatch(Gzip, 2*maxSmallBatchBytes, 0), singleRecordBatch(Gzip, 1000, 0)
	for name, decode := range map[string]func(context.Context, *Log) error{
		"validation": func(ctx context.Context, l *Log) error {
			_, _, err := l.Validate(ctx, large, MaxInflatedBytes)
			return err
		},
		"search": func(_ context.Context, l *Log) error {
			_, _, err := l.OffsetAt(0, 1)
			return err
		},
		"compaction": func(ctx context.Context, l *Log) error {
			_, err := l.Compact(ctx, time.Now(), CompactConfig{UpTo: 1})
			return err
		},
		"keys": func(ctx context.Context, l *Log) (last error) {
			for _, err := range l.cfg.Memory.Keys(ctx, large) {
				last = err
			}
			return last
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := openForValidation(t)
			_, err := l.Append(0, large)
			require.NoError(t, err)
			require.NoError(t, l.Roll())
			_, err = l.Flush()
			require.NoError(t, err)
			budget := l.cfg.Memory.decompressionBudget.largeBatches
			require.True(t, budget.TryAcquire(MaxInflatedBytes))
			done := make(chan error, 1)
			go func() { done <- decode(t.Context(), l) }()
			synctest.Wait()
			require.Empty(t, done, name)

			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, _, err = l.Validate(ctx, small, MaxInflatedBytes)
			require.NoError(t, err, "a small batch does not queue")
			_, _, err = l.Validate(ctx, large, MaxInflatedBytes)
			require.ErrorIs(t, err, context.DeadlineExceeded)

			budget.Release(MaxInflatedBytes)
			require.NoError(t, <-done, name)
			require.True(t, budget.TryAcquire(MaxInflatedBytes), name)
		})
	}
}

func TestGzipBatchWithUnderstatedSizeCountsFullyAgainstMemoryBudget(t *testing.T) {
	records := singleRecordBatch(NoCompression, 2*maxSmallBatchBytes, 0)[BatchOverhead:]
	last := len(records) - 1
	b := batchWithPayload(Gzip, 1, append(gzipped(t, records[:last]), gzipped(t, records[last:])...))
	require.Equal(t, 1, b.InflatedSize())
	budget, calls := newDecompressionBudget(), 0
	require.NoError(t, budget.withDecompressedRecords(t.Context(), b, MaxInflatedBytes, func(got []byte) error {
		calls++
		require.True(t, bytes.Equal(records, got))
		require.False(t, budget.largeBatches.TryAcquire(MaxInflatedBytes-maxSmallBatchBytes))
		return nil
	}))
	require.Equal(t, 1, calls)
}

// Decompression within the budget agrees with plain decompression, and InflatedSize is an upper
// bound for all codecs but gzip.
func FuzzInflatedSize(f *testing.F) {
	for _, codec := range codecs {
		f.Add(uint8(codec), []byte(singleRecordBatch(codec, 500, 3)[BatchOverhead:]))
	}
	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		const limit = 2 * maxSmallBatchBytes
		b := batchWithPayload(Compression(codec%5), 1, data)
		want, wantErr := decompress(b.Compression(), data, limit)
		err := newDecompressionBudget().withDecompressedRecords(t.Context(), b, limit, func(got []byte) error {
			require.True(t, bytes.Equal(want, got))
			return nil
		})
		require.Equal(t, wantErr == nil, err == nil, "%v, %v", wantErr, err)
		if size := b.InflatedSize(); b.Compression() > Gzip {
			require.GreaterOrEqual(t, size, len(want))
		}
	})
}

func TestLargeBatchTakesWholeBudgetOfSmallProcess(t *testing.T) {
	budget := newDecompressionBudget()
	budget.costFactor = func() int { return 8 }
	_, err := budget.tryWithDecompressedRecords(t.Context(), singleRecordBatch(Gzip, 1000, 0), 16<<20, func([]byte) error {
		require.False(t, budget.largeBatches.TryAcquire(1))
		return nil
	})
	require.NoError(t, err)
}
