package produce

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestBatchesAreSentCompressed(t *testing.T) {
	for _, codec := range []log.Compression{log.NoCompression, log.Gzip, log.Snappy, log.LZ4, log.Zstd} {
		t.Run(codec.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFake()
				f.maxBatch = 20_000
				f.fault = func(_ context.Context, n int) attemptResult {
					return attemptResult{err: map[bool]error{true: errBrokenLink}[n%2 == 1]} // each batch is sent twice
				}
				p := startProducer(t, Config{Compression: codec, Linger: time.Second}, f)
				var want []string
				var results resultRecorder
				for n := range 100 {
					v := fmt.Sprintf("%d %s", n, strings.Repeat("samsa ", 150))
					want = append(want, v)
					p.Send(t.Context(), newRecord(v), results.done(v))
				}
				require.NoError(t, p.Flush(t.Context()))
				require.Equal(t, want, f.values("t", 0))
				require.Equal(t, want, results.values())
				require.Greater(t, len(f.writtenBatches()), 4, "the batch limit applies to the uncompressed size")
				for n, b := range f.retainedBatches {
					require.Equal(t, codec, b.Compression())
					require.NoError(t, b.CheckRecordsWithin(f.maxBatch), "batch %d: its bytes must not be reused", n)
					require.Less(t, len(b), 20_000)
				}
			})
		})
	}
}

// A batch that is rebuilt without its canceled records is still compressed.
func TestRebuiltBatchIsCompressed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake()
		p := startProducer(t, Config{Compression: log.Zstd, Linger: time.Second}, f)
		ctx, cancel := context.WithCancel(t.Context())
		var want []string
		for n := range 100 {
			v := fmt.Sprint("value ", n)
			if n%3 == 0 {
				p.Send(ctx, newRecord(v), ReceiverFunc(func(_ RecordMetadata, err error) { require.ErrorIs(t, err, context.Canceled) }))
				continue
			}
			want = append(want, v)
			p.Send(t.Context(), newRecord(v), ReceiverFunc(func(_ RecordMetadata, err error) { require.NoError(t, err) }))
		}
		cancel()
		f.fault = func(_ context.Context, n int) attemptResult {
			return attemptResult{err: map[bool]error{true: errBrokenLink}[n == 1]}
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, want, f.values("t", 0))
		require.Equal(t, log.Zstd, f.retainedBatches[0].Compression())
	})
}
