package produce

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// A requestRecordingCluster records the Built field and the batch size of each attempt.
type requestRecordingCluster struct {
	*fakeCluster
	uncompressedSizeHints []int
	batchSizes            []int
}

func (c *requestRecordingCluster) Produce(ctx context.Context, req partition.ProduceRequest, b log.Batch) (partition.ProduceResponse, error) {
	c.uncompressedSizeHints, c.batchSizes = append(c.uncompressedSizeHints, req.Built), append(c.batchSizes, len(b))
	return c.fakeCluster.Produce(ctx, req, b)
}

// The leader may skip validation only on the first attempt. On a retry, a transport has had access
// to the bytes.
func TestOnlyFirstSendAttemptLetsLeaderSkipValidation(t *testing.T) {
	f := newFakeCluster()
	f.injectFault = func(_ context.Context, n int) injectedProduceResult {
		if n < 3 {
			return injectedProduceResult{code: partition.NotLeader}
		}
		return injectedProduceResult{}
	}
	c := &requestRecordingCluster{fakeCluster: f}
	p, err := New(Config{}, asCluster(c))
	require.NoError(t, err)
	for range 2 { // the second batch reuses the memory of the first
		_, err = p.SendSync(t.Context(), newRecord("a"))
		require.NoError(t, err)
	}
	require.NoError(t, p.Close(t.Context()))
	require.Equal(t, []int{c.batchSizes[0], 0, 0, c.batchSizes[3]}, c.uncompressedSizeHints)
}

func TestBatchEncodesAnyNumberOfHeaders(t *testing.T) {
	for _, n := range []int{0, 1, 8, 9, 100} {
		var want []log.Header
		for i := range n {
			want = append(want, log.Header{Key: strconv.Itoa(i), Value: []byte{byte(i)}})
		}
		var b batch
		b.add(t.Context(), &Record{Timestamp: 1000, Headers: want}, 0, nil)
		data := b.builder.Build()
		require.NoError(t, data.CheckRecords())
		for rec, err := range data.Records() {
			require.NoError(t, err)
			require.Equal(t, want, rec.Headers)
		}
	}
}

func TestBatchesAreSentCompressed(t *testing.T) {
	for _, codec := range []log.Compression{log.NoCompression, log.Gzip, log.Snappy, log.LZ4, log.Zstd} {
		t.Run(codec.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.maxBatchBytes = 20_000
				f.injectFault = func(_ context.Context, n int) injectedProduceResult {
					return injectedProduceResult{err: map[bool]error{true: errBrokenLink}[n%2 == 1]} // each batch is sent twice
				}
				p := startProducer(t, Config{Compression: codec, Linger: time.Second}, f)
				var want []string
				var results resultRecorder
				for n := range 100 {
					v := fmt.Sprintf("%d %s", n, strings.Repeat("samsa ", 150))
					want = append(want, v)
					p.Send(t.Context(), newRecord(v), results.callbackFor(v))
				}
				require.NoError(t, p.Flush(t.Context()))
				require.Equal(t, want, f.partitionValues("t", 0))
				require.Equal(t, want, results.values())
				require.Greater(t, len(f.writtenBatches()), 4, "the batch limit applies to the uncompressed size")
				for n, b := range f.retainedBatches {
					require.Equal(t, codec, b.Compression())
					require.NoError(t, b.CheckRecordsWithin(f.maxBatchBytes), "batch %d: its bytes must not be reused", n)
					require.Less(t, len(b), 20_000)
				}
			})
		})
	}
}

// A batch that is rebuilt without its canceled records is still compressed.
func TestBatchIsStillCompressedAfterRemovingCanceledRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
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
		f.injectFault = func(_ context.Context, n int) injectedProduceResult {
			return injectedProduceResult{err: map[bool]error{true: errBrokenLink}[n == 1]}
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, want, f.partitionValues("t", 0))
		require.Equal(t, log.Zstd, f.retainedBatches[0].Compression())
	})
}

// The batch after a full one is preallocated at the same size.
func TestBatchAfterFullBatchIsPreallocated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.delay = time.Second
		p := startProducer(t, Config{BatchBytes: 10_000}, f)
		rec := &Record{Topic: "t", Value: make([]byte, 1000)}
		done := ReceiverFunc(func(RecordMetadata, error) {})
		p.Send(t.Context(), rec, done)
		synctest.Wait() // the first batch is dispatched
		for range 12 {
			p.Send(t.Context(), rec, done)
		}
		q := (*p.topics.Load().find("t").queues.Load())[0]
		require.Len(t, q.sealedBatches, 1)
		require.Equal(t, q.sealedBatches[0].builder.Size(), q.currentBatch.bufferCapacity)
		require.Less(t, q.currentBatch.builder.Size(), q.currentBatch.bufferCapacity)
	})
}

// The caller that finds a batch full encodes it while another batch is in flight. A record is
// still removed if its context ends before the batch is dispatched.
func TestSendEncodesFullBatchWhileAnotherIsInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.delay = time.Second
		p := startProducer(t, Config{BatchBytes: 10_000}, f)
		var l resultRecorder
		ctx, cancel := context.WithCancel(t.Context())
		var want []string
		for i := range 22 {
			v := fmt.Sprintf("%04d%s", i, strings.Repeat("x", 1000))
			if i == 3 {
				p.Send(ctx, newRecord(v), l.callbackFor(v))
				continue
			}
			want = append(want, v)
			p.Send(t.Context(), newRecord(v), l.callbackFor(v))
			synctest.Wait() // let the first batch be dispatched
		}
		q := (*p.topics.Load().find("t").queues.Load())[0]
		require.Len(t, q.sealedBatches, 2)
		for _, b := range q.sealedBatches {
			require.NoError(t, b.encoded.Check())
		}
		require.Nil(t, q.currentBatch.encoded)
		cancel()
		require.NoError(t, p.Flush(t.Context()))
		require.Equal(t, want, f.partitionValues("t", 0))
		results := l.results()
		require.ErrorIs(t, results[3].err, context.Canceled)
		require.Len(t, results, 22)
	})
}
