package produce

import (
	"context"
	"log/slog"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

func liveHeap() int {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// newRefusingCluster returns a cluster whose partitions accept no records.
func newRefusingCluster() *fakeCluster {
	f := newFakeCluster()
	f.injectFault = func(context.Context, int) injectedProduceResult {
		return injectedProduceResult{code: partition.NotLeader}
	}
	return f
}

// newAdapter returns a receiver with a closure, like the one that package samsa allocates per record.
func newAdapter(ctx context.Context, p *Producer) Receiver {
	return ReceiverFunc(func(RecordMetadata, error) {
		runtime.KeepAlive(ctx)
		runtime.KeepAlive(p)
	})
}

func TestFullBufferOfSmallRecordsStaysNearBufferBytes(t *testing.T) {
	sample.Heavy(t)
	const bufferBytes = 8 << 20
	send := func(ctx context.Context, p *Producer) { p.Send(ctx, newRecord("a"), newAdapter(ctx, p)) }
	for name, tc := range map[string]struct {
		batchBytes int
		send       func(context.Context, *Producer)
	}{
		"Send":               {send: send},
		"a batch per record": {batchBytes: 1, send: send},
		"a context per record": {send: func(ctx context.Context, p *Producer) {
			ctx, cancel := context.WithTimeout(ctx, time.Hour)
			p.Send(ctx, newRecord("a"), ReceiverFunc(func(RecordMetadata, error) { cancel() }))
		}},
		"rejected records in between": {send: func(ctx context.Context, p *Producer) {
			send(ctx, p)
			ctx, cancel := context.WithCancel(context.Background())
			cancel()
			send(ctx, p)
		}},
		"SendMany": {send: func(ctx context.Context, p *Producer) {
			p.SendMany(ctx, []Record{*newRecord("a")}, func(int, int, RecordMetadata, error) {})
		}},
		"SendTogether": {send: func(ctx context.Context, p *Producer) {
			_ = p.SendTogether(ctx, []Record{*newRecord("a")}, newAdapter(ctx, p))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := Config{BufferBytes: bufferBytes, BatchBytes: tc.batchBytes, Logger: slog.New(slog.DiscardHandler)}
				p, err := New(cfg, asCluster(newRefusingCluster()))
				require.NoError(t, err)
				before := liveHeap()
				ctx, cancel := context.WithCancel(t.Context())
				go func() {
					for ctx.Err() == nil {
						tc.send(ctx, p)
					}
				}()
				synctest.Sleep(5 * time.Second)
				grown := liveHeap() - before
				cancel()
				require.NoError(t, p.Close(t.Context()))
				synctest.Wait()

				t.Logf("%.2f times BufferBytes", float64(grown)/bufferBytes)
				require.Less(t, grown, bufferBytes*3/2)
				require.Equal(t, bufferBytes, p.memoryBudget.unusedCapacity())
			})
		})
	}
}

func TestOverheadKeepsNoRecordOutOfTheBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const bufferBytes = 4000
		f := newFakeCluster()
		f.delay = time.Second
		p := startProducer(t, Config{BufferBytes: bufferBytes, BatchBytes: 100}, f)
		var results resultRecorder
		largest := newRecord("")
		largest.Value = make([]byte, bufferBytes-recordSize(largest))
		together := make([]Record, bufferBytes/recordSize(newRecord("a")))
		for i := range together {
			together[i] = *newRecord("a")
		}
		for range 2 {
			p.Send(t.Context(), largest, results.callbackFor("largest"))
			require.NoError(t, p.SendTogether(t.Context(), together, results.callbackFor("together")))
		}
		require.NoError(t, p.Flush(t.Context()))
		require.Len(t, results.results(), 4)
		for _, r := range results.results() {
			require.NoError(t, r.err)
		}
	})
}

func TestBatchPoolCountsEntriesAndContexts(t *testing.T) {
	for _, b := range []*batch{
		{callbackEntries: make([]callbackEntry, 0, 100)},
		{recordContexts: make([]recordContext, 0, 100)},
	} {
		var s batchPool
		s.put(b, 1000)
		require.Empty(t, s.batches)
	}
}

func TestLingerEndsOnlyWhenTheBufferIsFull(t *testing.T) {
	const linger = time.Second
	for _, partitions := range []int{1, 12} {
		for records, lingers := range map[int]bool{1000: true, 10_000: false} {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.partitions = partitions
				p := startProducer(t, Config{BufferBytes: 1 << 20, Linger: linger}, f)
				began := time.Now()
				for i := range records {
					ctx, cancel := context.WithCancel(t.Context())
					p.Send(ctx, &Record{Topic: "t", Key: []byte{byte(i)}}, ReceiverFunc(func(RecordMetadata, error) { cancel() }))
				}
				require.Zero(t, time.Since(began))
				time.Sleep(linger - 1)
				require.Equal(t, lingers, len(f.writtenBatches()) == 0)
			})
		}
	}
}
