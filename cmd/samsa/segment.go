package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"slices"

	"github.com/samsalog/samsa/internal/base/osfile"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/batchheader"
)

const readBufferSize = 256 << 10

// segmentBatches returns an iterator over the batches of a file in segment format, starting at
// offset from. Each is valid until the next one. It ends with an error at the first invalid batch.
func segmentBatches(path string, from log.Offset) iter.Seq2[log.Batch, error] {
	return func(yield func(log.Batch, error) bool) {
		file, err := osfile.Open(path, os.O_RDONLY)
		if err != nil {
			yield(nil, err)
			return
		}
		defer file.Close()
		s := segmentReader{file: file, in: bufio.NewReaderSize(file, readBufferSize)}
		for {
			b, err := s.nextBatch()
			if errors.Is(err, io.EOF) {
				return
			}
			if err != nil {
				yield(nil, fmt.Errorf("%s is damaged at byte %d, or is not a segment: %w", path, s.filePos, err))
				return
			}
			if b.Next() > from && !yield(b, nil) {
				return
			}
		}
	}
}

// A segmentReader reads and validates the batches of a segment file in order.
type segmentReader struct {
	file               *os.File
	in                 *bufio.Reader // reads file sequentially
	filePos            int64         // file position of the next batch
	prevBatchEndOffset log.Offset    // end offset of the previous batch
	buf                []byte
}

// nextBatch returns the next batch, which is valid until the following call. It returns io.EOF if
// only the zeros of a preallocated segment remain.
func (s *segmentReader) nextBatch() (log.Batch, error) {
	header, err := s.in.Peek(log.BatchOverhead)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if allZeros(header) {
		return nil, s.skipZeroPadding()
	}
	if len(header) < log.BatchOverhead {
		return nil, log.ErrShort
	}
	if _, _, err := log.SplitBatch(header); err != nil && !errors.Is(err, log.ErrShort) {
		return nil, err
	}
	size := batchheader.BatchSize(header)
	if size > readBufferSize {
		// A damaged length must not cause a large allocation, so the checksum is verified first.
		sum := batchheader.NewChecksum()
		if _, err := io.Copy(sum, io.NewSectionReader(s.file, s.filePos+batchheader.AttributesPos, size-batchheader.AttributesPos)); err != nil {
			return nil, err
		}
		if sum.Sum32() != batchheader.StoredChecksum(header) {
			return nil, &log.CorruptError{Offset: -1, Reason: "checksum"}
		}
	}
	s.buf = slices.Grow(s.buf[:0], int(size))[:size]
	if _, err := io.ReadFull(s.in, s.buf); err != nil {
		return nil, err
	}
	b := log.Batch(s.buf)
	if err := b.Check(); err != nil {
		return nil, err
	}
	if b.First() < s.prevBatchEndOffset {
		return nil, &log.CorruptError{Offset: -1, Reason: "offset"}
	}
	s.filePos, s.prevBatchEndOffset = s.filePos+size, b.Next()
	return b, nil
}

// skipZeroPadding returns io.EOF if the rest of the file is zeros.
func (s *segmentReader) skipZeroPadding() error {
	buf := make([]byte, readBufferSize)
	for {
		n, err := s.in.Read(buf)
		if !allZeros(buf[:n]) {
			return &log.CorruptError{Offset: -1, Reason: "data after zeros"}
		}
		if err != nil {
			return err
		}
	}
}

func allZeros(data []byte) bool {
	return !slices.ContainsFunc(data, func(c byte) bool { return c != 0 })
}
