package main

import (
	"context"
	"iter"
	"slices"
	"sync"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/gaps"
)

// lastRecords returns an iterator over the last r.last records that match, followed by new records
// if r.follow is set.
func (r *consumeOptions) lastRecords(c *invocation, matches func(key []byte) bool) (iter.Seq2[samsa.Record, error], error) {
	from, err := r.parseBound("-from", r.from)
	if err != nil {
		return nil, err
	}
	until, err := r.parseBound("-until", r.until)
	if err != nil {
		return nil, err
	}
	lows, err := r.resolve(c, from)
	if err != nil {
		return nil, err
	}
	highs, err := r.resolve(c, until)
	if err != nil {
		return nil, err
	}
	var ends []samsa.Position
	for i, p := range r.named() {
		if !r.follow {
			r.warnIfHeldBack(c, until, highs[i], p.ID())
		}
		ends = append(ends, samsa.Position{TopicPartition: p.topicPartition(), Offset: min(highs[i].offset, highs[i].stable)})
	}
	var last []samsa.Record
	for batch := range slices.Chunk(parallel.Numbers[int](len(ends)), parallel.MaxRequests) { // bounds the memory
		c.ShowProgress("partitions read: %d of %d", batch[0], len(ends))
		tails, err := parallel.Map(c.interruptCtx, batch, func(ctx context.Context, i int) ([]samsa.Record, error) {
			return readTail(ctx, r.reader(ends[i].Partition), r.keyIndex, max(lows[i].offset, highs[i].start), ends[i].Offset, r.last, matches)
		})
		if err != nil {
			return nil, err
		}
		for _, found := range tails {
			last = mergeTails(last, found, r.last)
		}
	}
	return func(yield func(samsa.Record, error) bool) {
		for _, rec := range last {
			if !yield(rec, nil) {
				return
			}
		}
		if r.follow {
			r.recordsFrom(c, ends)(yield)
		}
	}, nil
}

// readTail returns the last n matching records with offsets in [from, to), oldest first. n must be positive.
func readTail(ctx context.Context, p *samsa.Partition, index *gaps.KeyIndex, from, to samsa.Offset, n int, matches func(key []byte) bool) ([]samsa.Record, error) {
	var tail []samsa.Record
	to, more := index.Backward(ctx, p.ID(), from, to, func(rec samsa.Record) bool {
		tail = append(tail, rec)
		return len(tail) < n
	})
	if !more {
		to = from
	}
	for rec, err := range gaps.Backward(ctx, p, from, to) {
		if err != nil {
			return nil, err
		}
		if matches(rec.Key) {
			tail = append(tail, rec)
		}
		if len(tail) == n {
			break
		}
	}
	slices.Reverse(tail)
	return tail, nil
}

// mergeTails merges two lists by time and returns the last n records. Each list keeps its order, even
// if its timestamps do not ascend.
func mergeTails(a, b []samsa.Record, n int) []samsa.Record {
	var merged []samsa.Record
	for len(merged) < n && len(a)+len(b) > 0 {
		if len(b) == 0 || len(a) > 0 && a[len(a)-1].Time.After(b[len(b)-1].Time) {
			merged, a = append(merged, a[len(a)-1]), a[:len(a)-1]
		} else {
			merged, b = append(merged, b[len(b)-1]), b[:len(b)-1]
		}
	}
	slices.Reverse(merged)
	return merged
}

// recordsFrom returns an iterator that reads partitions from the given offsets, until an interrupt.
func (r *consumeOptions) recordsFrom(c *invocation, positions []samsa.Position) iter.Seq2[samsa.Record, error] {
	return func(yield func(samsa.Record, error) bool) {
		type result struct {
			rec samsa.Record
			err error
		}
		var readers sync.WaitGroup
		defer readers.Wait()
		ctx, cancel := context.WithCancel(c.interruptCtx)
		defer cancel()
		results := make(chan result)
		for _, p := range positions {
			readers.Go(func() {
				for rec, err := range r.reader(p.Partition).Records(ctx, p.Offset) {
					select {
					case results <- result{rec, err}:
					case <-ctx.Done():
						return
					}
				}
			})
		}
		for {
			select {
			case next := <-results:
				if !yield(next.rec, next.err) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}
