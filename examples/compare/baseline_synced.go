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
)

// A syncedBaseline estimates the highest throughput that waiting senders could reach with an fsync
// before each acknowledgement, and appears as "limit" in their table. Each broker is one
// preallocated file for all partitions. The records that arrive during one fsync form a group,
// which gets one checksum, and one write and one fsync per broker.
type syncedBaseline struct {
	setup
	files      []*os.File // one per broker
	groupSizes []int      // sizes of the groups in each file, in order

	mu      sync.Mutex // guards open
	open    *commitGroup
	pending chan struct{} // signals that open has records
}

// A commitGroup holds a checksum followed by records. Each record is a partition and a value.
type commitGroup struct {
	buf    []byte
	synced chan struct{} // closed once err is set
	err    error
}

const (
	checksumBytes  = 4
	partitionBytes = 4
)

func newCommitGroup(buf []byte) *commitGroup {
	return &commitGroup{buf: append(buf[:0], make([]byte, checksumBytes)...), synced: make(chan struct{})}
}

func newSyncedBaseline(s setup) cluster { return &syncedBaseline{setup: s} }

// start fills the files with zeros, because an fsync is fastest if it overwrites written blocks.
func (b *syncedBaseline) start(context.Context) error {
	warmUp, measured := senderPhases()
	size := maxRecordsIn(warmUp+measured) * (checksumBytes + partitionBytes + senderValueBytes)
	zeros := make([]byte, 64<<10)
	for broker := range b.replicas {
		f, err := os.Create(filepath.Join(b.dir, fmt.Sprint("broker", broker)))
		if err != nil {
			return err
		}
		b.files = append(b.files, f)
		for written := 0; written < size; written += len(zeros) {
			if _, err := f.Write(zeros); err != nil {
				return err
			}
		}
		if err := f.Sync(); err != nil {
			return err
		}
	}
	return nil
}

// createTopic lets the new topic overwrite the previous one.
func (b *syncedBaseline) createTopic(context.Context, *workloadRun) error {
	b.groupSizes = nil
	return nil
}

func (b *syncedBaseline) openSender(j *workloadRun) (sendFunc, func() error, error) {
	b.open, b.pending = newCommitGroup(nil), make(chan struct{}, 1)
	var committer sync.WaitGroup
	committer.Go(b.commitGroups)
	send := func(_ context.Context, key, value []byte) error {
		partition := partitionForKey(key, j.Partitions)
		b.mu.Lock()
		g := b.open
		if len(g.buf) == checksumBytes {
			b.pending <- struct{}{}
		}
		g.buf = append(binary.BigEndian.AppendUint32(g.buf, uint32(partition)), value...)
		b.mu.Unlock()
		<-g.synced
		return g.err
	}
	return send, func() error { close(b.pending); committer.Wait(); return nil }, nil
}

// commitGroups stores one group after another on all brokers in parallel.
func (b *syncedBaseline) commitGroups() {
	var pos int64
	var spare []byte
	errs := make([]error, len(b.files))
	for range b.pending {
		b.mu.Lock()
		g := b.open
		b.open = newCommitGroup(spare)
		b.mu.Unlock()
		binary.BigEndian.PutUint32(g.buf, crc32.Checksum(g.buf[checksumBytes:], castagnoli))
		var followers sync.WaitGroup
		for i := 1; i < len(b.files); i++ {
			followers.Go(func() { errs[i] = errors.Join(verifyGroup(g.buf), writeAndSync(b.files[i], g.buf, pos)) })
		}
		errs[0] = writeAndSync(b.files[0], g.buf, pos)
		followers.Wait()
		pos, spare, b.groupSizes = pos+int64(len(g.buf)), g.buf, append(b.groupSizes, len(g.buf))
		g.err = errors.Join(errs...)
		close(g.synced)
	}
}

func writeAndSync(f *os.File, data []byte, pos int64) error {
	if _, err := f.WriteAt(data, pos); err != nil {
		return err
	}
	return syncData(f)
}

func verifyGroup(group []byte) error {
	if binary.BigEndian.Uint32(group) != crc32.Checksum(group[checksumBytes:], castagnoli) {
		return errors.New("a group of records is damaged")
	}
	return nil
}

func (b *syncedBaseline) consume(_ context.Context, j *workloadRun) error {
	var pos int64
	recordBytes := partitionBytes + j.ValueBytes
	buf := make([]byte, checksumBytes+j.Senders*recordBytes)
	for _, size := range b.groupSizes {
		group := buf[:size]
		if _, err := b.files[0].ReadAt(group, pos); err != nil {
			return err
		}
		if err := verifyGroup(group); err != nil {
			return err
		}
		pos += int64(size)
		for rest := group[checksumBytes:]; len(rest) > 0; rest = rest[recordBytes:] {
			partition := int(binary.BigEndian.Uint32(rest))
			if done, err := j.verifyNextRecord(partition, rest[partitionBytes:recordBytes]); done || err != nil {
				return err
			}
		}
	}
	return errors.New("the file ends early")
}

func (b *syncedBaseline) stop() error {
	var errs []error
	for _, f := range b.files {
		errs = append(errs, f.Close())
	}
	return errors.Join(errs...)
}
