package main

import (
	"context"

	"github.com/samsalog/samsa"
	"golang.org/x/sync/errgroup"
)

// batchedSamsa uses Samsa as an application that handles records in bulk would: it sends with
// SendAll and reads with Poll.
type batchedSamsa struct{ *samsaCluster }

const (
	batchSenders = 4   // goroutines that call SendAll, each for a subset of the partitions
	batchRecords = 655 // 64 KiB of 100-byte records
)

func newBatchedSamsa(s setup) cluster { return &batchedSamsa{newSamsa(s).(*samsaCluster)} }

func (s *batchedSamsa) produce(ctx context.Context, j *workloadRun) error {
	if j.Synchronous {
		return s.samsaCluster.produce(ctx, j)
	}
	producer, err := s.client.NewProducer(samsa.ProducerConfig{
		Partitioner: samsa.Manual, BatchBytes: batchBytes, BufferBytes: bufferBytes,
	})
	if err != nil {
		return err
	}
	free := make(chan []samsa.Record, 3*batchSenders)
	for range cap(free) {
		free <- make([]samsa.Record, 0, batchRecords)
	}
	senders, ctx := errgroup.WithContext(ctx)
	var queues [batchSenders]chan []samsa.Record
	for i := range queues {
		queues[i] = make(chan []samsa.Record, cap(free))
		senders.Go(func() error {
			for recs := range queues[i] {
				if _, err := producer.SendAll(ctx, recs); err != nil {
					return err
				}
				free <- recs[:0]
			}
			return nil
		})
	}
	send := func(recs []samsa.Record) { queues[recs[0].Partition%batchSenders] <- recs }
	current := <-free
	for p, value := range j.records() {
		if len(current) == batchRecords || len(current) > 0 && int(current[0].Partition) != p {
			send(current)
			select {
			case current = <-free:
			case <-ctx.Done():
				return senders.Wait()
			}
		}
		current = append(current, samsa.Record{Topic: j.topic, Partition: samsa.PartitionID(p), Value: value})
	}
	send(current)
	for _, queue := range queues {
		close(queue)
	}
	if err := senders.Wait(); err != nil {
		return err
	}
	return producer.Close()
}

func (s *batchedSamsa) consume(ctx context.Context, j *workloadRun) error {
	consumer, err := s.client.NewConsumer(samsa.ConsumerConfig{Partitions: partitionsOf(j.topic, j.Partitions)})
	if err != nil {
		return err
	}
	defer func() { _ = consumer.Close() }()
	for {
		recs, err := consumer.Poll(ctx, batchRecords)
		if err != nil {
			return err
		}
		for i := range recs {
			if done, err := j.verifyNextRecord(int(recs[i].Partition), recs[i].Value); done || err != nil {
				return err
			}
		}
	}
}
