package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// fillPartitions gives each of n partitions one batch of ten equal records.
func fillPartitions(f *fakeCluster, n int, value []byte, headers []log.Header) (partitions []TopicPartition) {
	f.partitions = n
	for i := range n {
		var b log.Builder
		for range 10 {
			b.Append(0, nil, value, headers)
		}
		batch := b.Compress(f.codec)
		batch.Place(0, 1)
		f.log(testPartitionID(i)).batches = []log.Batch{batch}
		partitions = append(partitions, testTopicPartition(i))
	}
	return partitions
}

// retainedBatchBytes returns the size of the fetched and decompressed batches that c references.
func retainedBatchBytes(c *Consumer) (n int) {
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, p := range c.partitions {
		if n += p.bufferedBytes; p.reader != nil {
			n += p.reader.AllocatedBytes()
		}
	}
	return n
}

func TestPausedPartitionsNeitherStarveOthersNorGrowMemory(t *testing.T) {
	const partitions, buffer = 40, 20 << 10
	for _, codec := range []log.Compression{log.NoCompression, log.Snappy} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			f := newFakeCluster()
			f.codec = codec
			tps := fillPartitions(f, partitions, make([]byte, 1000), nil)
			c := newTestConsumer(t, Config{Partitions: tps, BufferBytes: buffer, FetchBytes: 1}, f)
			next := make([]log.Offset, partitions)
			poll := func() TopicPartition {
				recs, err := Poll(ctx, c, 1, copyRecord)
				require.NoError(t, err)
				p := recs[0].Partition
				require.Equal(t, next[p], recs[0].Offset)
				next[p]++
				require.Less(t, retainedBatchBytes(c), (retainedBufferMultiplier+3)*buffer)
				return testTopicPartition(int(p))
			}
			for range partitions {
				require.NoError(t, c.Pause(poll()))
			}
			require.NoError(t, c.Resume(tps...))
			for range 9 * partitions {
				poll()
			}
		})
	}
}

func TestPollLimitsMemoryOfDecodedRecords(t *testing.T) {
	for name, tc := range map[string]struct {
		value      []byte
		headers    []log.Header
		maxRecords int
	}{
		"two batches fill the buffer":  {value: make([]byte, 4<<10), maxRecords: 20},
		"a larger batch comes alone":   {value: make([]byte, 20<<10), maxRecords: 10},
		"headers end a poll mid-batch": {headers: make([]log.Header, 1000), maxRecords: 2},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeCluster()
				f.codec = log.Snappy
				c := newTestConsumer(t, Config{Partitions: fillPartitions(f, 16, tc.value, tc.headers), BufferBytes: 64 << 10}, f)
				maxRecords := 0
				for total := 0; total < 160; {
					recs, err := Poll(t.Context(), c, 1000, copyRecord)
					require.NoError(t, err)
					total, maxRecords = total+len(recs), max(maxRecords, len(recs))
					synctest.Wait()
				}
				require.Equal(t, tc.maxRecords, maxRecords)
			})
		})
	}
}
