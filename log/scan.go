package log

import (
	"bytes"
	"errors"
	"io"

	"github.com/samsalog/samsa/log/batchheader"
)

const scanBufferSize = 256 << 10

// A segmentScanner is a buffered reader for a segment file. The slices that it returns are valid
// until the next call.
type segmentScanner struct {
	file     File
	size     int64 // number of readable bytes in the file
	readSize int   // preferred size of a read
	buf      []byte
	bufPos   int64 // file position of buf[0]
}

// readBytesAt returns the n bytes at pos, or ErrShort if the file ends before them.
func (sc *segmentScanner) readBytesAt(pos, n int64) ([]byte, error) {
	if n > sc.size-pos {
		return nil, ErrShort
	}
	if i := pos - sc.bufPos; i >= 0 && i+n <= int64(len(sc.buf)) {
		return sc.buf[i : i+n : i+n], nil
	}
	want := min(max(n, int64(sc.readSize)), sc.size-pos)
	if int64(cap(sc.buf)) < want {
		sc.buf = make([]byte, want)
	}
	got, err := sc.file.ReadAt(sc.buf[:want], pos)
	sc.buf, sc.bufPos = sc.buf[:got], pos
	switch {
	case int64(got) >= n:
		return sc.buf[:n:n], nil
	case err == nil || errors.Is(err, io.EOF):
		return nil, ErrShort
	}
	return nil, err
}

// readHeaderAt returns the header of the batch at pos, or ErrShort if the file does not contain the
// whole batch.
func (sc *segmentScanner) readHeaderAt(pos int64) (Batch, error) {
	b, err := sc.readBytesAt(pos, BatchOverhead)
	if err != nil {
		return nil, err
	}
	if _, _, err := SplitBatch(b); err != nil && !errors.Is(err, ErrShort) {
		return nil, err
	}
	if Batch(b).size() > sc.size-pos {
		return nil, ErrShort
	}
	return b, nil
}

// readBatchAt returns the batch at pos without verifying its checksum.
func (sc *segmentScanner) readBatchAt(pos int64) (Batch, error) {
	h, err := sc.readHeaderAt(pos)
	if err != nil {
		return nil, err
	}
	return sc.readBytesAt(pos, h.size())
}

// verifyPieceBytes is the size of the largest batch that verifyBatchAt reads at once.
const verifyPieceBytes = 256 << 10

// verifyBatchAt validates the batch at pos, and returns at least its header. Of a large batch it verifies only the
// checksum, piece by piece, so that a seek takes little memory.
func (sc *segmentScanner) verifyBatchAt(pos int64) (Batch, error) {
	h, err := sc.readHeaderAt(pos)
	if err != nil {
		return nil, err
	}
	if h.size() <= verifyPieceBytes {
		if h, err = sc.readBytesAt(pos, h.size()); err != nil {
			return nil, err
		}
		return h, h.Check()
	}
	h = bytes.Clone(h)
	sum := checksum(h[batchheader.AttributesPos:])
	for at, end := pos+BatchOverhead, pos+h.size(); at < end; at += verifyPieceBytes {
		piece, err := sc.readBytesAt(at, min(verifyPieceBytes, end-at))
		if err != nil {
			return nil, err
		}
		sum = updateChecksum(sum, piece)
	}
	if sum != batchheader.StoredChecksum(h) {
		return nil, corruptBatchError("checksum")
	}
	return h, nil
}

// onlyZerosFrom reports whether all bytes from pos to the end of the file are zero.
func (sc *segmentScanner) onlyZerosFrom(pos int64) (bool, error) {
	for pos < sc.size {
		b, err := sc.readBytesAt(pos, min(int64(sc.readSize), sc.size-pos))
		if err != nil {
			return false, err
		}
		for rest := b; len(rest) > 0; {
			n := min(len(rest), len(zeroBlock))
			if !bytes.Equal(rest[:n], zeroBlock[:n]) {
				return false, nil
			}
			rest = rest[n:]
		}
		pos += int64(len(b))
	}
	return true, nil
}

// A batchWalker iterates over the batches of a segment and validates each one.
type batchWalker struct {
	segmentScanner
	segmentBase Offset
	epochs      epochCache
	filePos     int64         // position of the next batch
	nextOffset  Offset        // first offset of the next batch
	digest      segmentDigest // covers the batches before filePos

	batchCount              int64 // number of batches returned so far
	deriveEpochsFromBatches bool  // derive epochs from the batches instead of a checkpoint
}

func newBatchWalker(file File, size int64, base Offset, e epochCache) *batchWalker {
	return &batchWalker{
		file: file, size: size, readSize: scanBufferSize,
		segmentBase: base, epochs: e, nextOffset: base, digest: newSegmentDigest(),
	}
}

// nextBatch validates and returns the next batch, which is valid until the following call.
func (w *batchWalker) nextBatch() (Batch, error) {
	b, err := w.readBatchAt(w.filePos)
	if err == nil && w.deriveEpochsFromBatches && b.Epoch() >= 0 && b.Epoch() > w.epochs.lastEpoch() {
		w.epochs = append(w.epochs[:len(w.epochs):len(w.epochs)], epochStart{b.Epoch(), w.nextOffset})
	}
	if err == nil {
		err = b.checkOffsetAndEpoch(w.nextOffset, w.epochs)
	}
	if err == nil {
		err = b.Check()
	}
	if err != nil {
		return nil, err
	}
	w.batchCount++
	w.filePos, w.nextOffset = w.filePos+int64(len(b)), b.Next()
	w.digest.addBatch(b, w.segmentBase)
	return b, nil
}

// isInvalidData reports whether err is about the contents of a file, as opposed to an I/O error.
func isInvalidData(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, ErrShort) || errors.Is(err, ErrUnsupported)
}

// checkOffsetAndEpoch verifies the header fields that the checksum does not cover: b must start at
// offset first, and have the epoch that e records for that offset.
func (b Batch) checkOffsetAndEpoch(first Offset, e epochCache) error {
	if b.First() != first {
		return corruptBatchError("offset")
	}
	if epoch, ok := e.epochAt(first); !ok || epoch != b.Epoch() {
		return corruptBatchError("epoch")
	}
	return nil
}
