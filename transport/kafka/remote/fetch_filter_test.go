package remote

import (
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// newBatch returns a batch of two records with leader epoch 3.
func newBatch(first log.Offset, producer int64, attributes uint16) log.Batch {
	var b log.Builder
	b.Append(1, []byte("k"), []byte("v"), nil)
	b.Append(2, []byte("k"), []byte("w"), nil)
	b.Identify(producer, 0, 0)
	batch := b.Build()
	batch.Place(first, 3)
	batchheader.SetAttributes(batch, attributes)
	return append(log.Batch(nil), batch...)
}

func TestFetchDropsAbortedAndPartialBatches(t *testing.T) {
	join := func(batches ...log.Batch) (all []byte) {
		for _, b := range batches {
			all = append(all, b...)
		}
		return all
	}
	plain, committed, aborted := newBatch(0, 1, 0), newBatch(2, 7, batchheader.AttrTransactional), newBatch(4, 8, batchheader.AttrTransactional)
	marker, other := newBatch(6, 8, batchheader.AttrTransactional|batchheader.AttrControl), newBatch(8, 8, batchheader.AttrTransactional)
	abortedTxns := []kmsg.FetchResponseTopicPartitionAbortedTransaction{{ProducerID: 8, FirstOffset: 4}}

	require.Equal(t, join(plain, committed), filterFetchedBatches(join(plain, committed), nil))
	got := filterFetchedBatches(join(plain, committed, aborted, marker, other), abortedTxns)
	require.Equal(t, join(plain, committed, emptyBatch(aborted), emptyBatch(marker), other), got, "the next transaction of the producer was committed")
	for _, b := range []log.Batch{emptyBatch(aborted), emptyBatch(marker)} {
		require.NoError(t, b.Check())
		require.Zero(t, b.Count())
		require.EqualValues(t, 3, b.Epoch())
	}
	require.EqualValues(t, 6, emptyBatch(aborted).Next())

	whole := join(plain, committed)
	for cut := 1; cut < len(committed); cut += 7 {
		require.Equal(t, []byte(plain), filterFetchedBatches(whole[:len(whole)-cut], nil), "an incomplete last batch is dropped")
	}
	require.Empty(t, filterFetchedBatches(plain[:40], nil))
	damaged := join(plain, committed)
	damaged[len(plain)+16] = 1
	require.Equal(t, damaged, filterFetchedBatches(damaged, nil), "corrupt batches are left for the consumer to report")
}
