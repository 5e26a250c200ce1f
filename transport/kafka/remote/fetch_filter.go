package remote

import (
	"cmp"
	"errors"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// wholeBatches drops an incomplete last batch, which occurs because Kafka truncates responses at a
// byte limit.
func wholeBatches(data []byte) []byte {
	for rest := data; len(rest) > 0; {
		_, after, err := log.SplitBatch(rest)
		if errors.Is(err, log.ErrShort) {
			return slices.Clip(data[:len(data)-len(rest)])
		} else if err != nil {
			break // the consumer reports the corruption
		}
		rest = after
	}
	return data
}

// filterFetchedBatches does what a Samsa leader does before it responds. It replaces control batches
// and the batches of aborted transactions with empty batches that cover the same offsets, so that a
// consumer advances past them. It also drops an incomplete last batch.
func filterFetchedBatches(data []byte, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction) []byte {
	data, aborted = wholeBatches(data), slices.Clone(aborted)
	slices.SortFunc(aborted, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	aborting := make(map[int64]bool) // producers whose aborted transaction has not reached its marker
	var out []byte
	copied := 0 // data[:copied] has been copied to out or replaced
	rest := data
	for len(rest) > 0 {
		b, after, err := log.SplitBatch(rest)
		if err != nil {
			break
		}
		for len(aborted) > 0 && log.Offset(aborted[0].FirstOffset) <= b.Last() {
			aborting[aborted[0].ProducerID] = true
			aborted = aborted[1:]
		}
		marker := b.Control()
		if marker || b.Transactional() && aborting[b.ProducerID()] {
			out = append(append(out, data[copied:len(data)-len(rest)]...), emptyBatch(b)...)
			copied = len(data) - len(after)
		}
		if marker {
			delete(aborting, b.ProducerID())
		}
		rest = after
	}
	if copied == 0 {
		return data // the common case: nothing was replaced
	}
	return append(out, data[copied:]...)
}

// emptyBatch returns a batch that covers the offsets of b but has no records, in the same form that
// compaction produces.
func emptyBatch(b log.Batch) log.Batch {
	e := slices.Clone(b[:log.BatchOverhead])
	batchheader.MakeFiller(e)
	return e
}
