package consume

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
)

// bufferOf returns a partition that has buffered batches of the given sizes, and delivered some records.
func bufferOf(delivered log.Offset, batchRecords ...int) *partitionState {
	f := newFakeCluster()
	for _, n := range batchRecords {
		f.appendRecords(testPartitionID(0), n)
	}
	p := new(Consumer).addPartition(testTopicPartition(0), testPartitionID(0))
	for _, b := range f.log(p.id).batches {
		p.addBatch(b)
	}
	p.nextOffset, p.endOffset = delivered, p.fetchOffset
	return p
}

func TestTrimBufferKeepsTheNextRecords(t *testing.T) {
	for name, tc := range map[string]struct {
		partition  *partitionState
		first, end log.Offset
	}{
		"several batches":        {bufferOf(3, 10, 10, 10, 10), 0, 20},
		"few delivered records":  {bufferOf(24, 100), 24, 62},
		"many delivered records": {bufferOf(25, 100), 25, 100},
		"one record":             {bufferOf(0, 1), 0, 0},
		"all are delivered":      {bufferOf(10, 10), 10, 10},
	} {
		p := tc.partition
		delivered, logEnd := p.nextOffset, p.endOffset
		p.trimBuffer()
		require.Equal(t, delivered, p.nextOffset, name)
		require.Equal(t, tc.end, p.fetchOffset, name)
		require.Equal(t, tc.end < logEnd, p.backlogBytes > 0, name)
		require.Equal(t, totalSize(p.buffer), p.bufferedBytes, name)
		next := tc.first
		for _, b := range p.buffer {
			require.NoError(t, b.Check(), name)
			require.Equal(t, tc.first, p.firstBufferedOffset(), name)
			for rec, err := range b.Records() {
				require.NoError(t, err, name)
				require.Equal(t, fmt.Sprint(next), string(rec.Value), name)
				require.Equal(t, next, rec.Offset, name)
				next++
			}
		}
		require.Equal(t, tc.end, next, name)
	}
}

func TestRedeliveryFetchesTrimmedRecordsAgain(t *testing.T) {
	for from, keepsBuffer := range map[log.Offset]bool{49: false, 50: true} {
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}}, newFakeCluster())
		p := bufferOf(50, 100)
		p.lag = c.averageLag.NewLag()
		p.trimBuffer()
		require.False(t, c.needsPrefetch(p), "a trimmed batch stays alone in the buffer")
		c.redeliverFrom(p, from)
		require.Equal(t, from, p.nextOffset)
		require.Equal(t, keepsBuffer, len(p.buffer) > 0)
	}
}

// The application pauses each partition after a few records, and the buffers do not fit together.
func TestTrimmedBuffersDeliverEachRecordOnce(t *testing.T) {
	sample.Heavy(t)
	const partitions, bufferBytes = 12, 1000
	sample.Seeds(t, 1, sample.Of(400), func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			f := newFakeCluster()
			f.partitions, f.codec = partitions, []log.Compression{log.NoCompression, log.Snappy}[seed%2]
			all, want := writeBatchesWithGaps(f, random)
			c := newTestConsumer(t, Config{Partitions: all, BufferBytes: bufferBytes}, f)
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			for len(want) > 0 {
				pollCtx, cancelPoll := context.WithTimeout(ctx, time.Second)
				recs, _ := Poll(pollCtx, c, 1+random.IntN(30), copyRecord)
				cancelPoll()
				require.NoError(t, ctx.Err())
				for _, rec := range recs {
					tp := testTopicPartition(int(rec.Partition))
					require.Equal(t, want[tp][0], rec.Offset)
					require.Equal(t, fmt.Sprint(rec.Offset), string(rec.Value))
					want[tp] = want[tp][1:]
					if len(want[tp]) == 0 {
						delete(want, tp)
					}
					require.NoError(t, c.Pause(tp))
				}
				require.LessOrEqual(t, pausedBytes(c), retainedBufferMultiplier*bufferBytes)
				require.NoError(t, c.Resume(all[random.IntN(partitions)]))
			}
		})
	})
}

// writeBatchesWithGaps returns all partitions of f, and the offsets of their new records.
func writeBatchesWithGaps(f *fakeCluster, random *rand.Rand) (all []TopicPartition, offsets map[TopicPartition][]log.Offset) {
	offsets = make(map[TopicPartition][]log.Offset)
	for n := range f.partitions {
		tp := testTopicPartition(n)
		all = append(all, tp)
		for range 3 {
			first, records := f.log(testPartitionID(n)).end(), 1+random.IntN(1<<random.IntN(9))
			f.appendCompactedBatch(testPartitionID(n), records+random.IntN(2)*random.IntN(100), records)
			for i := range log.Offset(records) {
				offsets[tp] = append(offsets[tp], first+i)
			}
		}
	}
	return all, offsets
}

func pausedBytes(c *Consumer) (bytes int) {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.partitions {
		if p.paused {
			bytes += totalSize(p.buffer)
		}
	}
	return bytes
}

func TestTrimmedBatchCountsOnceInStats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		f.appendRecords(testPartitionID(0), 1000)
		size := len(f.log(testPartitionID(0)).batches[0])
		tp := testTopicPartition(0)
		c := newTestConsumer(t, Config{Partitions: []TopicPartition{tp}, BufferBytes: size / 10}, f)
		for left := 1000; left > 0; {
			recs, err := Poll(t.Context(), c, 100, copyRecord)
			require.NoError(t, err)
			left -= len(recs)
			require.NoError(t, c.Pause(tp))
			synctest.Wait()
			require.NoError(t, c.Resume(tp))
		}
		require.Equal(t, []TopicStats{{Topic: "a", Records: 1000, Bytes: int64(size)}}, Total(c.cfg.Counts).Topics)
	})
}
