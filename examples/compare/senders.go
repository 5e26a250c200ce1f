package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
)

// A keyedSystem is a system that many goroutines can send keyed records to.
type keyedSystem interface {
	cluster
	// openSender returns one producer for all goroutines, and a function that closes it.
	openSender(j *workloadRun) (send sendFunc, closeSender func() error, err error)
}

// A sendFunc sends one record to the partition of its key, and waits for the acknowledgement. It is
// safe for concurrent use, and retains neither slice.
type sendFunc func(ctx context.Context, key, value []byte) error

// maxRecordsPerSecond bounds the records of a run, because the baseline preallocates its files. A
// faster system finishes early.
const maxRecordsPerSecond = 250_000

// warmUpRecordsPerPartition prolongs the warm-up until every partition has created its files.
const warmUpRecordsPerPartition = 30

// senderPhases returns the durations of a run's shortest warm-up and of its measurement.
func senderPhases() (warmUp, measured time.Duration) { return *runTime / 4, *runTime }

func maxRecordsIn(d time.Duration) int { return int(d.Seconds() * maxRecordsPerSecond) }

// measureSenders runs w.Senders goroutines that each wait for one record at a time, and then reads
// all records back.
func measureSenders(ctx context.Context, c keyedSystem, j *workloadRun, pids []int) (r rowResult, err error) {
	if err := c.createTopic(ctx, j); err != nil {
		return r, err
	}
	j.keyed = newKeyedRecords(j, j.Senders)
	send, closeSender, err := c.openSender(j)
	if err != nil {
		return r, err
	}
	warmUp, measured := senderPhases()
	for sent := 0; sent < warmUpRecordsPerPartition*j.Partitions && err == nil; sent += len(j.ackLatencies) {
		j.ackLatencies, err = runSenders(ctx, j, send, warmUp)
	}
	if err == nil {
		runtime.GC()
		r, err = timeRow(pids, func() (int, error) {
			j.ackLatencies, err = runSenders(ctx, j, send, measured)
			return len(j.ackLatencies), err
		})
	}
	if err := errors.Join(err, closeSender()); err != nil {
		return r, fmt.Errorf("produce: %w", err)
	}
	r.p99Millis = j.p99AckMillis()
	j.keyed.finishSending()
	if err := c.consume(ctx, j); err != nil {
		return r, fmt.Errorf("consume, with %d records to read: %w", j.keyed.unread.Load(), err)
	}
	return r, nil
}

// runSenders sends for the duration d, and returns the latency of every record.
func runSenders(ctx context.Context, j *workloadRun, send sendFunc, d time.Duration) ([]time.Duration, error) {
	latencies := make([][]time.Duration, j.Senders)
	senders, ctx := errgroup.WithContext(ctx)
	began := time.Now()
	for sender := range latencies {
		senders.Go(func() error {
			before := time.Since(began)
			for n := range maxRecordsIn(d) / len(latencies) {
				if j.Rate > 0 {
					due := time.Duration(n*j.Senders+sender) * time.Second / time.Duration(j.Rate)
					if due >= d {
						break
					}
					time.Sleep(due - before)
					before = time.Since(began)
				}
				key, value := j.keyed.next(sender)
				if err := send(ctx, key, value); err != nil {
					return err
				}
				after := time.Since(began)
				latencies[sender] = append(latencies[sender], after-before)
				if before = after; after >= d {
					break
				}
			}
			return nil
		})
	}
	err := senders.Wait()
	return slices.Concat(latencies...), err
}
