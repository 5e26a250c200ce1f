package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/cluster/follow"
	"github.com/samsalog/samsa/internal/protocol"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

const (
	rangeFetchMaxBytes  = 1 << 20 // size limit of one fetch by Router.Range; a larger batch is still returned
	rangeFetchMaxWaitMs = 500     // wait time of that fetch, for a new leader that does not know its high watermark yet
)

// A Scanner reads single partitions without a group. Its Router must be set.
type Scanner struct {
	Router *Router
	// Uncommitted includes the records of open and aborted transactions.
	Uncommitted bool
}

// Range is [Scanner.Range] for committed records.
func (r *Router) Range(ctx context.Context, topic string, p partition.PartitionID, from, to log.Offset) iter.Seq2[consume.Record, error] {
	return Scanner{Router: r}.Range(ctx, topic, p, from, to)
}

// Range returns an iterator over the records of a partition with offsets in [from, to). If to is
// -1, it stops at the high watermark as of the start of the iteration. Unless s.Uncommitted is set,
// it waits for the transactions that are open in the range.
func (s Scanner) Range(ctx context.Context, topic string, p partition.PartitionID, from, to log.Offset) iter.Seq2[consume.Record, error] {
	return func(yield func(consume.Record, error) bool) {
		from, to := from, to // copies, because the iterator may be used more than once
		id, info, err := s.Router.infoForRange(ctx, topic, p, to)
		start, end := info.Start, info.HighWatermark
		if to == -1 {
			to = end
		}
		if err == nil && (from < start || to < from || end < to) {
			err = WrapError(formatPartitionName(topic, p), fmt.Errorf("%w: asked for offsets %d to %d, and it has %d to %d", partition.OutOfRange, from, to, start, end))
		}
		var batches []log.Batch
		for err == nil && from < to {
			_, batches, err = s.Fetch(ctx, topic, id, from, rangeFetchMaxBytes)
			if err != nil && ctx.Err() != nil && from >= info.Stable() && !s.Uncommitted {
				err = fmt.Errorf("%w; a transaction was open at offset %d", err, info.Stable())
			}
			for _, b := range batches {
				rec := consume.Record{Topic: topic, TopicID: id.Topic, Partition: p, Epoch: b.Epoch()}
				if !b.Control() && !yieldInRange(b, from, to, rec, yield) {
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

// yieldInRange yields the records of b with offsets in [from, to), using rec as the template. It
// returns false if the iteration is over.
func yieldInRange(b log.Batch, from, to log.Offset, rec consume.Record, yield func(consume.Record, error) bool) bool {
	for r, err := range b.Records() {
		switch {
		case err != nil:
			yield(consume.Record{}, WrapError(formatPartitionName(rec.Topic, rec.Partition), err))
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

// FetchBatches fetches whole batches of up to maxBytes, but at least one, starting with the one that
// contains offset from. That offset must be committed. If it is not below the stable offset, there may
// be no batch.
func (r *Router) FetchBatches(ctx context.Context, topic string, id partition.ID, from log.Offset, maxBytes int32) ([]log.Batch, error) {
	_, batches, err := Scanner{Router: r}.Fetch(ctx, topic, id, from, maxBytes)
	return batches, err
}

// Source returns the current log of a partition according to the cached metadata.
func (r *Router) Source(topic string, p partition.PartitionID) follow.Source {
	t, _ := r.View.Topic(topic)
	id := partition.ID{Topic: t.ID, Partition: p}
	st, _ := r.View.State(id)
	return follow.Source{Cluster: r.View.Cluster(), ID: id, Epoch: st.Epoch}
}

// Fetch is like [Router.FetchBatches], and also returns the offsets that the leader reports.
func (s Scanner) Fetch(ctx context.Context, topic string, id partition.ID, from log.Offset, maxBytes int32) (a partition.ReadAnswer, all []log.Batch, _ error) {
	r := s.Router
	var data []byte
	req := partition.ReadRequest{MaxWaitMs: rangeFetchMaxWaitMs, MinBytes: 1, MaxBytes: maxBytes, Uncommitted: s.Uncommitted, Partitions: []partition.ReadPartition{
		{ID: id, Epoch: log.NoEpoch, From: from, MaxBytes: maxBytes},
	}}
	var timer AttemptTimer
	err := r.AskLeader(ctx, topic, id.Partition, func(found partition.ID, leader partition.BrokerID) (partition.Code, error) {
		if found != id {
			return partition.TopicDeleted, nil // the topic was deleted and recreated
		}
		ctx, stop := timer.Start(ctx)
		defer stop()
		resp, fetched, err := invokeForData(ctx, r, protocol.Read, leader, req, r.sameLeader(id, leader))
		if err == nil && (len(resp.Partitions) != 1 || len(fetched) != 1) {
			err = fmt.Errorf("broker %d answered one partition with %d", leader, len(resp.Partitions))
		}
		if err != nil {
			return partition.OK, err
		}
		a, data = resp.Partitions[0], fetched[0]
		return a.Code, protocol.FetchDenial(a.Code, data)
	})
	if err != nil {
		return a, nil, err
	}
	if all, err = SplitBatches(data); err != nil {
		return a, nil, WrapError(formatPartitionName(topic, id.Partition), err)
	}
	return a, all, nil
}

// SplitBatches returns the batches in the response to a fetch, unless one of them is corrupt.
func SplitBatches(data []byte) (all []log.Batch, _ error) {
	for len(data) > 0 {
		b, rest, err := log.SplitBatch(data)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return nil, err
		}
		all, data = append(all, b), rest
	}
	return all, nil
}

// Records returns an iterator over the records of a partition, starting at offset from. At the end
// of the partition it waits for new records. It stops without an error when ctx is done.
func (s Scanner) Records(ctx context.Context, topic string, p partition.PartitionID, from log.Offset) iter.Seq2[consume.Record, error] {
	r := s.Router
	return func(yield func(consume.Record, error) bool) {
		fail := func(err error) { yield(consume.Record{}, WrapError(fmt.Sprintf("read %.300s/%d", topic, p), err)) }
		c, err := consume.New(consume.Config{
			Partitions: []consume.TopicPartition{{Topic: topic, Partition: p}},
			Start:      consume.At, From: from, Uncommitted: s.Uncommitted, Logger: r.Logger,
		}, r)
		if err != nil {
			fail(err)
			return
		}
		defer func() { _ = c.Close(context.Background()) }() // there is no group to leave
		switch _, err := r.ResolvePartition(ctx, topic, p); {
		case errors.Is(err, partition.UnknownPartition):
			fail(err)
			return
		case errors.Is(err, partition.UnknownTopic):
			r.WarnIfTopicsMissing(topic)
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
		deps := OnPartition(topic, p)
		deps.Idle = true
		defer r.WatchOutages(func() Dependencies { return deps }).Stop()
		for rec, err := range c.Records(ctx) {
			if errors.Is(err, consume.ErrClosed) {
				err = ErrClosed // the consumer was closed because the router was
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
