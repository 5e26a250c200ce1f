package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	rangeBytes  = 1 << 20 // that one request of Router.Range reads, or one batch
	rangeWaitMs = 500     // for a new leader that does not know yet what is committed
)

// Range returns a loop over the records of a partition from one offset up to, but not including,
// another. If to is -1, the loop ends at the high watermark of its beginning.
func (r *Router) Range(ctx context.Context, topic string, p partition.PartitionID, from, to log.Offset) iter.Seq2[consume.Record, error] {
	return func(yield func(consume.Record, error) bool) {
		from, to := from, to // the loop may run again
		id, start, end, err := r.Bounds(ctx, topic, p)
		if to == -1 {
			to = end
		}
		if err == nil && (from < start || to < from || end < to) {
			err = Wrap(name(topic, p), fmt.Errorf("%w: asked for offsets %d to %d, and it has %d to %d", partition.OutOfRange, from, to, start, end))
		}
		var batches []log.Batch
		for err == nil && from < to {
			batches, err = r.batches(ctx, topic, id, from)
			for _, b := range batches {
				rec := consume.Record{Topic: topic, TopicID: id.Topic, Partition: p, Epoch: b.Epoch()}
				if !within(b, from, to, rec, yield) {
					return
				}
				from = max(from, b.Next())
			}
		}
		if err != nil {
			yield(consume.Record{}, err)
		}
	}
}

// within yields the records of a batch that have an offset in a range. It returns false if no more
// records are wanted.
func within(b log.Batch, from, to log.Offset, rec consume.Record, yield func(consume.Record, error) bool) bool {
	for r, err := range b.Records() {
		switch {
		case err != nil:
			yield(consume.Record{}, Wrap(name(rec.Topic, rec.Partition), err))
			return false
		case r.Offset >= to:
			return false
		case r.Offset < from:
			continue
		}
		rec.Record = r
		rec.Headers = slices.Clip(r.Headers)
		if !yield(rec, nil) {
			return false
		}
	}
	return true
}

// batches reads whole batches from the one that holds an offset. The offset must be committed.
func (r *Router) batches(ctx context.Context, topic string, id partition.ID, from log.Offset) ([]log.Batch, error) {
	var data []byte
	req := partition.ReadRequest{MaxWaitMs: rangeWaitMs, MinBytes: 1, MaxBytes: rangeBytes, Partitions: []partition.ReadPartition{
		{ID: id, Epoch: log.NoEpoch, From: from, MaxBytes: rangeBytes},
	}}
	err := r.AskLeader(ctx, topic, id.Partition, func(found partition.ID, leader partition.BrokerID) (partition.Code, error) {
		if found != id {
			return partition.TopicDeleted, nil // another topic has that name now
		}
		resp, fetched, err := invokeForData(ctx, r, protocol.Read, leader, req, r.isLeader(id, leader))
		if err == nil && (len(resp.Partitions) != 1 || len(fetched) != 1) {
			err = fmt.Errorf("broker %d answered one partition with %d", leader, len(resp.Partitions))
		}
		if err != nil {
			return partition.OK, err
		}
		data = fetched[0]
		return resp.Partitions[0].Code, nil
	})
	var all []log.Batch
	for err == nil && len(data) > 0 {
		var b log.Batch
		if b, data, err = log.SplitBatch(data); err == nil {
			err = b.Check()
		}
		if err != nil {
			return nil, Wrap(name(topic, id.Partition), err)
		}
		all = append(all, b)
	}
	return all, err
}

// Records returns a loop over the records of a partition from an offset on. At the end it waits for
// new records. It ends without an error when ctx ends.
func (r *Router) Records(ctx context.Context, topic string, p partition.PartitionID, from log.Offset) iter.Seq2[consume.Record, error] {
	return func(yield func(consume.Record, error) bool) {
		fail := func(err error) { yield(consume.Record{}, Wrap(fmt.Sprintf("read %.300s/%d", topic, p), err)) }
		c, err := consume.New(consume.Config{
			Partitions: []consume.Place{{Topic: topic, Partition: p}},
			Start:      consume.At, From: from, Logger: r.Logger,
		}, r)
		if err != nil {
			fail(err)
			return
		}
		defer func() { _ = c.Close(context.Background()) }() // there is no group to leave
		switch _, err := r.Place(ctx, topic, p); {
		case errors.Is(err, partition.UnknownPartition):
			fail(err)
			return
		case errors.Is(err, partition.UnknownTopic):
			r.Expect(topic)
		}
		if r.ctx.Err() != nil {
			fail(ErrClosed)
			return
		}
		defer context.AfterFunc(r.ctx, func() {
			ended, cancel := context.WithCancel(context.Background())
			cancel()
			_ = c.Close(ended)
		})()
		for rec, err := range c.Records(ctx) {
			if errors.Is(err, consume.ErrClosed) {
				err = ErrClosed // the client is
			}
			if err != nil {
				fail(err)
				return
			}
			if !yield(rec, nil) {
				return
			}
		}
	}
}
