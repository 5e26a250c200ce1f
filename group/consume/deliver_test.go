package consume

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// writeCompactedLog writes 30 offsets, of which only 10 to 14 and 20 to 22 have survived
// compaction.
func writeCompactedLog(f *fakeCluster) {
	f.appendCompactedBatch(testPartitionID(0), 5, 0)
	f.appendCompactedBatch(testPartitionID(0), 5, 0)
	f.appendRecords(testPartitionID(0), 5)
	f.appendCompactedBatch(testPartitionID(0), 5, 0)
	f.appendCompactedBatch(testPartitionID(0), 5, 3)
	f.appendCompactedBatch(testPartitionID(0), 5, 0)
}

var offsetsAfterCompaction = []log.Offset{10, 11, 12, 13, 14, 20, 21, 22}

func TestEmptyBatchesAreSkipped(t *testing.T) {
	for _, bytes := range []int{1, 1 << 20} { // one batch per fetch, then all batches at once
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			writeCompactedLog(f)
			c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, FetchBytes: bytes}, f)
			require.Equal(t, offsetsAfterCompaction, offsetsOf(readRecords(t, t.Context(), c, len(offsetsAfterCompaction))))
			f.appendRecords(testPartitionID(0), 2)
			require.Equal(t, []log.Offset{22, 30, 31}, offsetsOf(readRecords(t, t.Context(), c, 3)), "the unfinished last record is delivered again")
		})
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			writeCompactedLog(f)
			f.appendRecords(testPartitionID(0), 2)
			c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, FetchBytes: bytes}, f)
			var got []Record
			for len(got) < len(offsetsAfterCompaction)+2 {
				recs, err := Poll(t.Context(), c, 4, copyRecord)
				require.NoError(t, err)
				require.NotEmpty(t, recs)
				got = append(got, recs...)
			}
			require.Equal(t, append(offsetsAfterCompaction[:len(offsetsAfterCompaction):len(offsetsAfterCompaction)], 30, 31), offsetsOf(got))
		})
	}
}

// A group must commit up to the end of a log whose last offsets have no records. Otherwise it would
// show lag forever.
func TestCommitAdvancesOverOffsetsRemovedByCompaction(t *testing.T) {
	loop := func(ctx context.Context, c *Consumer) {
		for range c.Records(ctx) {
		}
	}
	poll := func(ctx context.Context, c *Consumer) {
		for ctx.Err() == nil {
			_, _ = Poll(ctx, c, 3, copyRecord)
		}
		ended, cancel := context.WithCancel(context.Background())
		defer cancel()
		require.NoError(t, c.Commit(ended))
	}
	for name, read := range map[string]func(context.Context, *Consumer){"loop": loop, "poll": poll} {
		t.Run(name, func(t *testing.T) {
			for _, records := range []bool{true, false} {
				synctest.Test(t, func(t *testing.T) {
					f := newFakeCluster()
					if records {
						writeCompactedLog(f)
					} else {
						f.appendCompactedBatch(testPartitionID(0), 30, 0)
					}
					f.assignPartitions(testPartitionID(0))
					c := newTestConsumer(t, groupConfig(), f)
					ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
					defer cancel()
					read(ctx, c)
					require.EqualValues(t, 30, f.committedOffset(testPartitionID(0)))
				})
			}
		})
	}
}

// Poll moves past empty batches while the records that it returns are still unprocessed.
func TestSkippingEmptyBatchesDoesNotCommitUnprocessedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeCluster()
		writeCompactedLog(f)
		f.assignPartitions(testPartitionID(0))
		c := newTestConsumer(t, groupConfig(), f)
		recs, err := Poll(t.Context(), c, 100, copyRecord)
		require.NoError(t, err)
		require.Equal(t, offsetsAfterCompaction, offsetsOf(recs))
		require.NoError(t, c.Commit(t.Context()))
		require.EqualValues(t, 10, f.committedOffset(testPartitionID(0)), "all before the first record, and no more")
		require.NoError(t, c.Commit(t.Context(), recs[3]))
		require.EqualValues(t, 14, f.committedOffset(testPartitionID(0)))
		require.NoError(t, c.Commit(t.Context(), recs[7]))
		require.EqualValues(t, 23, f.committedOffset(testPartitionID(0)), "an explicit commit is not extended over skipped offsets")
	})
}

func TestCompressedBatchesAreRead(t *testing.T) {
	for _, codec := range []log.Compression{log.Gzip, log.Snappy, log.LZ4, log.Zstd} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeCluster()
			f.codec = codec
			f.appendRecords(testPartitionID(0), 500)
			require.Equal(t, codec, f.log(testPartitionID(0)).batches[0].Compression())
			c := newTestConsumer(t, Config{Partitions: []TopicPartition{testTopicPartition(0)}, Start: At, From: 100}, f)
			recs := readRecords(t, t.Context(), c, 200)
			require.EqualValues(t, 100, recs[0].Offset)
			recs, err := Poll(t.Context(), c, 1000, copyRecord)
			require.NoError(t, err)
			require.Len(t, recs, 201, "the unfinished last record is delivered again")
			require.Equal(t, "499", string(recs[200].Value))
		})
	}
}
