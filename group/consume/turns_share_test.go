package consume

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

func TestBacklogsSmallerThanPollDoNotDelayLivePartition(t *testing.T) {
	const pollSize, work = 500, time.Millisecond
	for _, recordsPerSend := range []int{1, 10} {
		synctest.Test(t, func(t *testing.T) {
			f, all := backlogShape{30, 1, 400, 1, 0}.write()
			c := newTestConsumer(t, Config{Partitions: all}, f)
			ctx, cancel := context.WithTimeout(t.Context(), 14*time.Second)
			defer cancel()
			const sends = 50
			sent := sendLive(f, sends, recordsPerSend)
			received := 0
			consumeInOrder(ctx, t, c, pollSize, func(rec Record) {
				if rec.Partition == 0 {
					require.LessOrEqual(t, time.Since(<-sent), 2*pollSize*work)
				}
				received++
				time.Sleep(work)
			})
			require.Equal(t, 30*400+sends*recordsPerSend, received)
		})
	}
}

func TestPauseAroundEachPollDecompressesEachBatchOnce(t *testing.T) {
	shape := backlogShape{20, 2, 100, 500, log.Zstd} // five batches fill the memory
	synctest.Test(t, func(t *testing.T) {
		f, all := shape.write()
		c := newTestConsumer(t, Config{Partitions: all, BufferBytes: 60 << 10}, f)
		readers := make(map[*log.RecordReader]bool)
		for left := shape.partitions * shape.batches * shape.records; left > 0; {
			recs, err := Poll(t.Context(), c, 50, copyRecord)
			require.NoError(t, err)
			left -= len(recs)
			require.NoError(t, c.Pause(all...))
			c.mu.Lock()
			for _, p := range c.partitions {
				if p.reader != nil {
					readers[p.reader] = true
				}
			}
			c.mu.Unlock()
			synctest.Wait()
			require.NoError(t, c.Resume(all...))
		}
		require.LessOrEqual(t, len(readers), shape.partitions*shape.batches)
	})
}

func TestCompressedBacklogsTakeTurnsWithMemory(t *testing.T) {
	shape := backlogShape{20, 4, 100, 500, log.Zstd} // five batches fill the memory
	for _, pollSize := range []int{0, 30} {
		synctest.Test(t, func(t *testing.T) {
			f, all := shape.write()
			c := newTestConsumer(t, Config{Partitions: all, BufferBytes: 60 << 10}, f)
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			counts := make([]int, shape.partitions)
			left := shape.partitions * shape.batches * shape.records
			consumeInOrder(ctx, t, c, pollSize, func(rec Record) {
				counts[rec.Partition-1]++
				require.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 2*shape.records)
				left--
				if left == 0 {
					cancel()
				}
				time.Sleep(time.Millisecond)
			})
			require.Zero(t, left)
		})
	}
}
