package main

import (
	"context"
	"iter"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cli"
)

// keyIndexTimeout is how long "consume -key" waits for one response before it scans instead.
const keyIndexTimeout = 3 * time.Second

// yieldFromIndex yields the key's records in [from, to) of a partition as far as the index can
// serve them. It returns the offset at which the scan continues, and false if yield did.
func (r *consumeOptions) yieldFromIndex(c *invocation, id samsa.PartitionID, from, to samsa.Offset, yield func(samsa.Record, error) bool) (samsa.Offset, bool) {
	if r.keyIndex == nil {
		return from, true
	}
	ctx, cancel := context.WithTimeout(c.interruptCtx, keyIndexTimeout)
	defer cancel()
	info, err := r.topic.Partition(id).Info(ctx)
	if to == untilStable {
		to = info.Stable
	}
	if err != nil || from < info.Start || to > info.HighWatermark {
		return from, true // the scan reports it
	}
	return r.keyIndex.Forward(c.interruptCtx, id, from, min(to, info.Stable), func(rec samsa.Record) bool { return yield(rec, nil) })
}

// untilStable, as the end of a range, stands for the partition's stable offset.
const untilStable samsa.Offset = -1

// followFromOffset returns an iterator over the records of one partition from an offset on, until
// an interrupt.
func (r *consumeOptions) followFromOffset(c *invocation, id samsa.PartitionID, from samsa.Offset) iter.Seq2[samsa.Record, error] {
	return func(yield func(samsa.Record, error) bool) {
		if next, more := r.yieldFromIndex(c, id, from, untilStable, yield); more {
			r.reader(id).Records(c.interruptCtx, next)(yield)
		}
	}
}

// followAfterIndex returns an iterator over the key's existing records from r.from on, followed by
// the later records of a new consumer that starts at r.from.
func (r *consumeOptions) followAfterIndex(c *invocation, consumer *samsa.Consumer) iter.Seq2[samsa.Record, error] {
	return func(yield func(samsa.Record, error) bool) {
		resumeAt := make(map[samsa.PartitionID]samsa.Offset)
		for i, at := range r.resolveStartsForIndex(c) {
			id := r.partitions[i].ID()
			next, more := r.keyIndex.Forward(c.interruptCtx, id, at.offset, at.stable, func(rec samsa.Record) bool { return yield(rec, nil) })
			if !more {
				return
			}
			resumeAt[id] = next
		}
		// A consumer can seek only once it runs, so each partition moves at its first record.
		for rec, err := range consumer.Records(c.interruptCtx) {
			next, isFirst := resumeAt[rec.Partition]
			if err == nil && isFirst {
				delete(resumeAt, rec.Partition)
				if rec.Offset < next && !r.keyIndex.TopicDeleted() {
					err = consumer.Seek(samsa.TopicPartition{Topic: rec.Topic, Partition: rec.Partition}, next)
					if err == nil {
						continue
					}
				}
			}
			if !yield(rec, err) {
				return
			}
		}
	}
}

// resolveStartsForIndex resolves r.from in each selected partition. A partition that does not
// respond gets an empty range, which leaves it to the consumer.
func (r *consumeOptions) resolveStartsForIndex(c *invocation) []resolvedPosition {
	from, err := cli.ParsePosition(r.from)
	if r.keyIndex == nil || err != nil || from.IsEnd {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.interruptCtx, keyIndexTimeout)
	defer cancel()
	partitions := r.named()
	starts := make([]resolvedPosition, len(partitions))
	_ = parallel.Do(ctx, parallel.Numbers[int](len(partitions)), func(ctx context.Context, i int) error {
		if at, err := resolvePosition(ctx, from, partitions[i]); err == nil {
			starts[i] = at
		}
		return nil
	})
	return starts
}
