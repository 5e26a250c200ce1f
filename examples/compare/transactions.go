package main

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// transactionPartitions is the number of partitions to which each transaction writes.
const transactionPartitions = 3

// transactionWorkloads returns rows in which each producer commits one transaction after another.
func transactionWorkloads() []workload {
	row := func(name string, producers, records int) workload {
		return workload{Name: name, Transactors: producers, Records: records, ValueBytes: 1 << 10, Partitions: transactionPartitions, Replicas: 3}
	}
	return []workload{row("1 producer, 3 records", 1, 3), row("16 producers, 3 records", 16, 3), row("4 producers, 300 records", 4, 300)}
}

// A transactionalSystem is a system that speaks Kafka's protocol.
type transactionalSystem interface {
	cluster
	newProducer(opts ...kgo.Opt) (*kgo.Client, error)
}

// measureTransactions runs j.Transactors producers, and then reads all records back. The result counts
// transactions in place of records.
func measureTransactions(ctx context.Context, c transactionalSystem, j *workloadRun, pids []int) (r rowResult, err error) {
	if err := c.createTopic(ctx, j); err != nil {
		return r, err
	}
	j.keyed = newKeyedRecords(j, j.Transactors)
	producers := make([]*kgo.Client, j.Transactors)
	for i := range producers {
		producers[i], err = c.newProducer(kgo.TransactionalID(fmt.Sprint(j.topic, "-", i)), kgo.RecordPartitioner(kgo.ManualPartitioner()))
		if err != nil {
			return r, err
		}
		defer producers[i].Close()
	}
	warmUp, measured := senderPhases()
	if _, err = runTransactions(ctx, j, producers, warmUp); err == nil {
		runtime.GC()
		r, err = timeRow(pids, func() (int, error) {
			j.ackLatencies, err = runTransactions(ctx, j, producers, measured)
			return len(j.ackLatencies), err
		})
	}
	if err != nil {
		return r, fmt.Errorf("produce: %w", err)
	}
	r.p99Millis = j.p99AckMillis()
	j.keyed.finishSending()
	if err := c.consume(ctx, j); err != nil {
		return r, fmt.Errorf("consume, with %d records to read: %w", j.keyed.unread.Load(), err)
	}
	return r, nil
}

// runTransactions commits transactions for the duration d, and returns the latency of each.
func runTransactions(ctx context.Context, j *workloadRun, producers []*kgo.Client, d time.Duration) ([]time.Duration, error) {
	latencies := make([][]time.Duration, len(producers))
	running, ctx := errgroup.WithContext(ctx)
	end := time.Now().Add(d)
	for i, producer := range producers {
		running.Go(func() error {
			for len(latencies[i]) == 0 || time.Now().Before(end) {
				began := time.Now()
				if err := commitTransaction(ctx, j, producer, i); err != nil {
					return err
				}
				latencies[i] = append(latencies[i], time.Since(began))
			}
			return nil
		})
	}
	err := running.Wait()
	return slices.Concat(latencies...), err
}

// commitTransaction deals a sender's next j.Records records to the partitions, and commits them.
func commitTransaction(ctx context.Context, j *workloadRun, producer *kgo.Client, sender int) error {
	if err := producer.BeginTransaction(); err != nil {
		return err
	}
	records := make([]*kgo.Record, j.Records)
	for i := range records {
		_, value := j.keyed.next(sender)
		records[i] = &kgo.Record{Topic: j.topic, Partition: int32(i % j.Partitions), Value: slices.Clone(value)}
	}
	if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
		return err
	}
	return producer.EndTransaction(ctx, kgo.TryCommit)
}
