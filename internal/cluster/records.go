package cluster

import (
	"context"
	"errors"
	"fmt"
	"iter"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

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
