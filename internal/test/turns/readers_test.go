package turns

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
)

// work is the time that each reader needs per record, if all of its workers are busy.
const work = 10 * time.Millisecond

type reader struct {
	name string
	read func(context.Context, *shop) error
	step time.Duration // the longest time for which a new record cannot start
}

var readers = []reader{
	{"loop", loop, 16 * work},
	{"Poll", poll, 100 * work},
	{"handler", runHandler, 16 * work},
	{"batch handler", runBatchHandler, 100 * work},
}

// forEachReader runs test in virtual time.
func forEachReader(t *testing.T, test func(*testing.T, reader)) {
	for _, r := range readers {
		t.Run(r.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(t, r) })
		})
	}
}

func loop(ctx context.Context, s *shop) error {
	consumer, err := s.remote.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: topics})
	if err != nil {
		return err
	}
	for rec, err := range consumer.Records(ctx) {
		if err != nil {
			return err
		}
		s.process(work, rec)
	}
	return nil
}

func pollEach(ctx context.Context, s *shop, size int, process func([]samsa.Record)) error {
	consumer, err := s.remote.NewConsumer(samsa.ConsumerConfig{Group: "mail", Topics: topics})
	if err != nil {
		return err
	}
	for {
		recs, err := consumer.Poll(ctx, size)
		if err != nil {
			return err
		}
		process(recs)
	}
}

func (s *shop) processInOrder(recs []samsa.Record) {
	for _, rec := range recs {
		s.process(work, rec)
	}
}

func poll(ctx context.Context, s *shop) error { return pollEach(ctx, s, 100, s.processInOrder) }

// pollInParallel gives each partition's records of a Poll to a separate goroutine.
func pollInParallel(ctx context.Context, s *shop) error {
	return pollEach(ctx, s, 200, func(recs []samsa.Record) {
		byPartition := make(map[samsa.PartitionID][]samsa.Record)
		for _, rec := range recs {
			byPartition[rec.Partition] = append(byPartition[rec.Partition], rec)
		}
		var workers sync.WaitGroup
		for _, own := range byPartition {
			workers.Go(func() { s.processInOrder(own) })
		}
		workers.Wait()
	})
}

func runHandler(ctx context.Context, s *shop) error {
	const defaultWorkers = 16
	return handle.Run(ctx, s.remote, handle.Config{Group: "mail", Topics: topics}, func(_ context.Context, rec samsa.Record) error {
		s.process(defaultWorkers*work, rec)
		return nil
	})
}

func runBatchHandler(ctx context.Context, s *shop) error {
	cfg := handle.Config{Group: "mail", Topics: topics, Workers: 1}
	return handle.RunBatch(ctx, s.remote, cfg, func(_ context.Context, recs []samsa.Record) error {
		s.process(time.Duration(len(recs))*work, recs...)
		return nil
	})
}
