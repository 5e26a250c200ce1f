package main

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

// serviceWorkload returns a workload whose records are handled while the senders are running.
func serviceWorkload(name string, partitions int) workload {
	return workload{Name: name, Service: true, Senders: senderCount, ValueBytes: senderValueBytes, Partitions: partitions, Replicas: 1}
}

func serviceWorkloads() []workload {
	busy := serviceWorkload("busy host", 24)
	busy.BusyGoroutines, busy.Rate = 4*runtime.GOMAXPROCS(0), 200
	return []workload{serviceWorkload("1 partition", 1), serviceWorkload("24 partitions", 24), busy}
}

// measureService times the whole loop of a service: each record is sent, fsynced, handled and
// acknowledged. The baseline has no handlers, so its records are read back afterwards.
func measureService(ctx context.Context, c keyedSystem, j *workloadRun, pids []int) (r rowResult, err error) {
	if err := c.createTopic(ctx, j); err != nil {
		return r, err
	}
	j.keyed = newKeyedRecords(j, j.Senders)
	send, closeSender, err := c.openSender(j)
	if err != nil {
		return r, err
	}
	running, stop := context.WithCancelCause(ctx)
	var background sync.WaitGroup
	handled := receipts{records: j.keyed}
	handlers, hasHandlers := c.(handlerRunner)
	if hasHandlers {
		background.Go(func() { stop(handlers.runHandlers(running, j, handled.add)) })
	}
	sent, rate := 0, j.Rate
	phase := func(d time.Duration) (int, error) {
		var err error
		j.ackLatencies, err = runSenders(running, j, send, d)
		sent += len(j.ackLatencies)
		for hasHandlers && err == nil && handled.count() < sent {
			time.Sleep(time.Millisecond)
			err = context.Cause(running)
		}
		return len(j.ackLatencies), err
	}
	warmUp, measured := senderPhases()
	for j.Rate = 0; sent < warmUpRecordsPerPartition*j.Partitions && err == nil; {
		_, err = phase(warmUp)
	}
	if j.Rate = rate; rate > 0 {
		measured *= 5 // for enough samples
	}
	if err == nil {
		runtime.GC()
		stopComputing := compute(j.BusyGoroutines)
		r, err = timeRow(pids, func() (int, error) { return phase(measured) })
		stopComputing()
	}
	stop(nil)
	background.Wait()
	if err := errors.Join(err, closeSender()); err != nil {
		return r, fmt.Errorf("with %d records to handle: %w", sent-handled.count(), err)
	}
	r.p99Millis = j.p99AckMillis()
	r.medianMillis = float64(j.ackLatencies[len(j.ackLatencies)/2]) / float64(time.Millisecond)
	if j.Jobs == delayedJobs { // The wait for the last job is no work.
		jobs := float64(len(j.ackLatencies))
		r.recordsPerSecond = jobs / max(jobs/r.recordsPerSecond-jobDelay.Seconds(), measured.Seconds())
	}
	if j.Rate > 0 {
		r.recordsPerSecond = 0 // The workload determines it.
	}
	if j.BusyGoroutines > 0 {
		r.cpuMicros = 0 // The computing goroutines take nearly all of it.
	}
	j.keyed.finishSending()
	if !hasHandlers {
		return r, c.consume(ctx, j)
	}
	return r, handled.verify()
}

// compute starts goroutines that never block, like the CPU-bound work of an application.
func compute(goroutines int) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	for range goroutines {
		all.Go(func() {
			for !stopped.Load() {
			}
		})
	}
	return func() { stopped.Store(true); all.Wait() }
}

// receipts collects the records that handlers receive while more are being sent.
type receipts struct {
	records *keyedRecords

	mu      sync.Mutex
	origins [][2]int // sender and record number
	err     error    // about the first damaged record
}

func (r *receipts) add(value []byte) {
	sender, n, err := r.records.decode(value)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.origins = append(r.origins, [2]int{sender, n})
	if r.err == nil {
		r.err = err
	}
}

func (r *receipts) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.origins)
}

// verify checks that each record was handled exactly once. Senders and handlers must have stopped.
func (r *receipts) verify() error {
	done, err := false, r.err
	for _, origin := range r.origins {
		if err == nil {
			done, err = r.records.markRead(origin[0], origin[1])
		}
	}
	if err == nil && !done {
		err = fmt.Errorf("%d records were not handled", r.records.unread.Load())
	}
	return err
}
