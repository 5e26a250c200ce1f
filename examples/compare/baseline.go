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

// The limit is no broker. It does only what no log can avoid: it copies records into a batch with a
// checksum, writes the batch to a file for each copy, reads it back, and checks it again. It has no
// protocol and no index, it cannot fail over, and it forgets everything when its process ends.
type limit struct {
	dir    string
	copies int
	topics map[string]*limitTopic
}

type limitTopic struct {
	files   [][]*os.File // by partition and copy
	ends    []int64      // of the files, by partition
	written chan limitSpan
}

// A limitSpan is where a batch lies that all copies have.
type limitSpan struct {
	partition int
	pos       int64
	bytes     int
}

// A limitBatch is a checksum, and for each record its length and its value.
type limitBatch struct {
	limitSpan
	buf  []byte
	left atomic.Int32 // copies that are not written yet
}

const (
	limitBytes   = 64 << 10 // of a batch: larger ones are slower, because they leave the processor's cache
	limitBatches = 16       // on their way at the same time
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func newLimit(dir string, copies int) contestant {
	return &limit{dir: dir, copies: copies, topics: make(map[string]*limitTopic)}
}

func (l *limit) start(context.Context) error { return nil }

func (l *limit) create(_ context.Context, j *job) error {
	t := &limitTopic{ends: make([]int64, j.Partitions), written: make(chan limitSpan, 1<<16)}
	l.topics[j.topic] = t
	for p := range j.Partitions {
		t.files = append(t.files, nil)
		for c := range l.copies {
			f, err := os.Create(filepath.Join(l.dir, fmt.Sprintf("%s-%d-%d", j.topic, p, c)))
			if err != nil {
				return err
			}
			t.files[p] = append(t.files[p], f)
		}
	}
	return nil
}

// produce writes the first copy itself. Each other copy has a writer of its own, which checks the
// batch first, as a follower does.
func (l *limit) produce(ctx context.Context, j *job) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	t := l.topics[j.topic]
	flights := limitBatches
	if j.Waits {
		flights = 1
	}
	free := make(chan *limitBatch, flights) // those that all copies have
	for range flights {
		free <- new(limitBatch)
	}
	write := func(c int, b *limitBatch) {
		if c > 0 && binary.BigEndian.Uint32(b.buf) != crc32.Checksum(b.buf[4:], castagnoli) {
			fail(errors.New("a batch was damaged on its way"))
		}
		if _, err := t.files[b.partition][c].WriteAt(b.buf, b.pos); err != nil {
			fail(err)
		}
		if b.left.Add(-1) > 0 {
			return
		}
		select {
		case t.written <- b.limitSpan:
		case <-ctx.Done():
		}
		free <- b
	}
	var writers sync.WaitGroup
	queues := make([]chan *limitBatch, l.copies)
	for c := 1; c < l.copies; c++ {
		queues[c] = make(chan *limitBatch, flights)
		writers.Go(func() {
			for b := range queues[c] {
				write(c, b)
			}
		})
	}
	send := func(b *limitBatch) {
		b.pos, b.bytes = t.ends[b.partition], len(b.buf)
		t.ends[b.partition] += int64(b.bytes)
		binary.BigEndian.PutUint32(b.buf, crc32.Checksum(b.buf[4:], castagnoli))
		b.left.Store(int32(l.copies))
		for _, queue := range queues[1:] {
			queue <- b
		}
		write(0, b)
	}

	var open *limitBatch
	for p, value := range j.records() {
		if open != nil && (j.Waits || p != open.partition || len(open.buf)+len(value) > limitBytes) {
			send(open)
			open = nil
		}
		if open == nil {
			open = <-free // with Waits: the one before it is acknowledged
			open.partition, open.buf = p, append(open.buf[:0], 0, 0, 0, 0)
		}
		open.buf = binary.BigEndian.AppendUint32(open.buf, uint32(len(value)))
		open.buf = append(open.buf, value...)
	}
	send(open)
	for range flights {
		<-free
	}
	for _, queue := range queues[1:] {
		close(queue)
	}
	writers.Wait()
	return context.Cause(ctx)
}

func (l *limit) consume(ctx context.Context, j *job) error {
	t := l.topics[j.topic]
	buf := make([]byte, limitBytes+8+j.Bytes)
	for {
		var s limitSpan
		select {
		case s = <-t.written:
		case <-ctx.Done():
			return ctx.Err()
		}
		batch := buf[:s.bytes]
		if _, err := t.files[s.partition][0].ReadAt(batch, s.pos); err != nil {
			return err
		}
		if binary.BigEndian.Uint32(batch) != crc32.Checksum(batch[4:], castagnoli) {
			return fmt.Errorf("partition %d: the batch at byte %d is damaged", s.partition, s.pos)
		}
		for rest := batch[4:]; len(rest) > 0; {
			end := 4 + binary.BigEndian.Uint32(rest)
			if done, err := j.got(s.partition, rest[4:end]); done || err != nil {
				return err
			}
			rest = rest[end:]
		}
	}
}

func (l *limit) drop(_ context.Context, topic string) error {
	var errs []error
	for _, copies := range l.topics[topic].files {
		for _, f := range copies {
			errs = append(errs, f.Close(), os.Remove(f.Name()))
		}
	}
	delete(l.topics, topic)
	return errors.Join(errs...)
}

func (l *limit) stop() error {
	for _, t := range l.topics {
		for _, copies := range t.files {
			for _, f := range copies {
				f.Close()
			}
		}
	}
	return nil
}
