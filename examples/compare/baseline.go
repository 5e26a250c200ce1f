package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
)

// A baselineLog estimates the highest throughput that a log could reach on this machine, and
// appears as "limit" in the tables. It does only the work that no log can avoid: it copies records
// into a checksummed batch, writes the batch to one file per replica, reads it back and verifies
// it. It has no protocol, index, failover or recovery.
type baselineLog struct {
	dir      string
	replicas int
	topics   map[string]*baselineTopic
}

type baselineTopic struct {
	files          [][]*os.File // indexed by partition, then by replica
	fileSizes      []int64      // file size, per partition
	writtenBatches chan batchLocation
}

// A batchLocation locates a batch that every replica has written.
type batchLocation struct {
	partition int
	pos       int64
	bytes     int
}

// A baselineBatch is a batch being built or written. Its buffer holds a checksum followed by
// length-prefixed record values.
type baselineBatch struct {
	batchLocation
	buf           []byte
	pendingWrites atomic.Int32 // number of replicas that have yet to write the batch
}

const (
	baselineBatchBytes  = 64 << 10 // larger batches are slower, because they do not fit in the CPU cache
	baselineMaxInFlight = 16       // batches that may be in flight at once
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newBaseline(s setup) cluster {
	return &baselineLog{dir: s.dir, replicas: s.replicas, topics: make(map[string]*baselineTopic)}
}

func (b *baselineLog) start(context.Context) error { return nil }

func (b *baselineLog) createTopic(_ context.Context, j *workloadRun) error {
	t := &baselineTopic{fileSizes: make([]int64, j.Partitions), writtenBatches: make(chan batchLocation, 1<<16)}
	b.topics[j.topic] = t
	for p := range j.Partitions {
		t.files = append(t.files, nil)
		for replica := range b.replicas {
			f, err := os.Create(filepath.Join(b.dir, fmt.Sprintf("%s-%d-%d", j.topic, p, replica)))
			if err != nil {
				return err
			}
			t.files[p] = append(t.files[p], f)
		}
	}
	return nil
}

// produce writes the first replica on the calling goroutine. Every other replica has its own writer
// goroutine, which verifies the checksum first, as a follower does.
func (b *baselineLog) produce(ctx context.Context, j *workloadRun) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	t := b.topics[j.topic]
	maxInFlight := baselineMaxInFlight
	if j.Synchronous {
		maxInFlight = 1
	}
	free := make(chan *baselineBatch, maxInFlight) // batches that are not in flight and can be reused
	for range maxInFlight {
		free <- new(baselineBatch)
	}
	write := func(replica int, batch *baselineBatch) {
		if replica > 0 && binary.BigEndian.Uint32(batch.buf) != crc32.Checksum(batch.buf[4:], castagnoli) {
			fail(errors.New("a batch was damaged on its way"))
		}
		if _, err := t.files[batch.partition][replica].WriteAt(batch.buf, batch.pos); err != nil {
			fail(err)
		}
		if batch.pendingWrites.Add(-1) > 0 {
			return
		}
		select {
		case t.writtenBatches <- batch.batchLocation:
		case <-ctx.Done():
		}
		free <- batch
	}
	var writers sync.WaitGroup
	queues := make([]chan *baselineBatch, b.replicas)
	for replica := 1; replica < b.replicas; replica++ {
		queues[replica] = make(chan *baselineBatch, maxInFlight)
		writers.Go(func() {
			for batch := range queues[replica] {
				write(replica, batch)
			}
		})
	}
	send := func(batch *baselineBatch) {
		batch.pos, batch.bytes = t.fileSizes[batch.partition], len(batch.buf)
		t.fileSizes[batch.partition] += int64(batch.bytes)
		binary.BigEndian.PutUint32(batch.buf, crc32.Checksum(batch.buf[4:], castagnoli))
		batch.pendingWrites.Store(int32(b.replicas))
		for _, queue := range queues[1:] {
			queue <- batch
		}
		write(0, batch)
	}

	var current *baselineBatch
	for p, value := range j.records() {
		if current != nil && (j.Synchronous || p != current.partition || len(current.buf)+len(value) > baselineBatchBytes) {
			send(current)
			current = nil
		}
		if current == nil {
			current = <-free // In a synchronous run, this waits until the previous batch is written.
			current.partition, current.buf = p, append(current.buf[:0], 0, 0, 0, 0)
		}
		current.buf = binary.BigEndian.AppendUint32(current.buf, uint32(len(value)))
		current.buf = append(current.buf, value...)
	}
	send(current)
	for range maxInFlight {
		<-free
	}
	for _, queue := range queues[1:] {
		close(queue)
	}
	writers.Wait()
	return context.Cause(ctx)
}

func (b *baselineLog) consume(ctx context.Context, j *workloadRun) error {
	t := b.topics[j.topic]
	buf := make([]byte, baselineBatchBytes+8+j.ValueBytes)
	for {
		var loc batchLocation
		select {
		case loc = <-t.writtenBatches:
		case <-ctx.Done():
			return ctx.Err()
		}
		batch := buf[:loc.bytes]
		if _, err := t.files[loc.partition][0].ReadAt(batch, loc.pos); err != nil {
			return err
		}
		if binary.BigEndian.Uint32(batch) != crc32.Checksum(batch[4:], castagnoli) {
			return fmt.Errorf("partition %d: the batch at byte %d is damaged", loc.partition, loc.pos)
		}
		for rest := batch[4:]; len(rest) > 0; {
			end := 4 + binary.BigEndian.Uint32(rest)
			if done, err := j.verifyNextRecord(loc.partition, rest[4:end]); done || err != nil {
				return err
			}
			rest = rest[end:]
		}
	}
}

func (b *baselineLog) deleteTopic(_ context.Context, topic string) error {
	var errs []error
	for _, files := range b.topics[topic].files {
		for _, f := range files {
			errs = append(errs, f.Close(), os.Remove(f.Name()))
		}
	}
	delete(b.topics, topic)
	return errors.Join(errs...)
}

func (b *baselineLog) stop() error {
	for _, t := range b.topics {
		for _, files := range t.files {
			for _, f := range files {
				f.Close()
			}
		}
	}
	return nil
}
