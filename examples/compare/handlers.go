package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle"
	"github.com/synadia-io/orbit.go/jetstreamext"
)

// A handlerRunner is a system that runs a handler for each record of a topic, and stores the
// progress.
type handlerRunner interface {
	// runHandlers calls handler until ctx is done, on up to j.Workers goroutines if that is positive.
	runHandlers(ctx context.Context, j *workloadRun, handler func(value []byte)) error
}

// A handlerSystem is a handlerRunner that can be given a backlog.
type handlerSystem interface {
	handlerRunner
	// load creates the run's topic and stores j.Records records of sender 0 in it.
	load(ctx context.Context, j *workloadRun) error
}

// errComplete stops a consumer that has received all records.
var errComplete = errors.New("complete")

// idealRate returns the records per second of workers that do nothing but wait, or 0 if the
// workload's handler does not wait.
func (w workload) idealRate() float64 {
	if w.Wait == 0 {
		return 0
	}
	return float64(w.Workers) / w.Wait.Seconds()
}

// measureHandlers times a new consumer from its start until it has handled a backlog of records.
func measureHandlers(ctx context.Context, c handlerSystem, j *workloadRun) (rowResult, error) {
	j.keyed = newKeyedRecords(j, 1)
	if err := c.load(ctx, j); err != nil {
		return rowResult{}, fmt.Errorf("produce: %w", err)
	}
	j.keyed.finishSending()
	runtime.GC()

	ctx, stop := context.WithCancelCause(ctx)
	var consumer sync.WaitGroup
	var runErr error
	r, err := timeRow(nil, func() (int, error) {
		consumer.Go(func() {
			runErr = c.runHandlers(ctx, j, func(value []byte) {
				time.Sleep(j.Wait)
				if done, err := j.keyed.verify(value); err != nil {
					stop(err)
				} else if done {
					stop(errComplete)
				}
			})
			stop(runErr)
		})
		<-ctx.Done()
		if err := context.Cause(ctx); !errors.Is(err, errComplete) {
			return 0, fmt.Errorf("consume, with %d records to handle: %w", j.keyed.unread.Load(), err)
		}
		return j.Records, nil
	})
	consumer.Wait()
	if err != nil {
		return r, err
	}
	return r, runErr
}

func (s *samsaClient) load(ctx context.Context, j *workloadRun) error {
	if err := s.createTopic(ctx, j); err != nil {
		return err
	}
	producer, err := s.client.NewProducer(samsa.ProducerConfig{})
	if err != nil {
		return err
	}
	for range j.Records {
		key, value := j.keyed.next(0)
		producer.SendAsync(ctx, samsa.Record{Topic: j.topic, Key: key, Value: value}, nil)
	}
	return producer.Close() // Close reports the records that failed.
}

func (s *samsaClient) runHandlers(ctx context.Context, j *workloadRun, handler func(value []byte)) error {
	cfg := handle.Config{Group: j.topic + "-handlers", Topics: []string{j.topic}, Workers: j.Workers}
	return handle.Run(ctx, s.client, cfg, func(_ context.Context, rec samsa.Record) error {
		handler(rec.Value)
		return nil
	})
}

// load uses a single stream, because NATS needs no partitions to share records among workers.
func (n *natsClient) load(ctx context.Context, j *workloadRun) error {
	name := streamName(j.topic, 0)
	if err := n.createStream(ctx, j.streamConfig(name)); err != nil {
		return err
	}
	publisher, err := jetstreamext.NewFastPublisher(n.js)
	if err != nil {
		return err
	}
	for range j.Records {
		_, value := j.keyed.next(0)
		if _, err := publisher.Add(name, value); err != nil {
			return err
		}
	}
	_, err = publisher.Close(ctx)
	return err
}

// runHandlers feeds a pool of workers from a durable pull consumer. A worker acknowledges each
// record without waiting for the server's confirmation.
func (n *natsClient) runHandlers(ctx context.Context, j *workloadRun, handler func(value []byte)) error {
	const defaultMaxAckPending = 1000 // would leave workers idle in a larger pool
	consumer, err := n.js.CreateConsumer(ctx, streamName(j.topic, 0), jetstream.ConsumerConfig{
		Durable: "handlers", AckPolicy: jetstream.AckExplicitPolicy, MaxAckPending: max(defaultMaxAckPending, 2*j.Workers),
	})
	if err != nil {
		return err
	}
	queue := make(chan jetstream.Msg, j.Workers)
	ackErrs := make([]error, j.Workers)
	var workers sync.WaitGroup
	for i := range j.Workers {
		workers.Go(func() {
			for msg := range queue {
				handler(msg.Data())
				if err := msg.Ack(); err != nil {
					ackErrs[i] = err
				}
			}
		})
	}
	reading, err := consumer.Consume(func(msg jetstream.Msg) { queue <- msg })
	if err == nil {
		closed := reading.Closed()
		<-ctx.Done()
		reading.Stop()
		<-closed
	}
	close(queue)
	workers.Wait()
	return errors.Join(err, errors.Join(ackErrs...))
}
