package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"path/filepath"

	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/log/internal/fsutil"
)

// Seal format, version 1
//
// The file "<base offset>.sum" is a small file (see [WriteFile]). It is written once its segment is
// full and synced, and removed before a truncated segment is appended to again. Its payload is:
//
//	base      int64   first offset of the segment
//	end       int64   offset after its last record
//	size      int64   size of the segment file
//	heads     uint32  CRC-32C of the first 21 bytes of every batch, concatenated
//	maxTime   int64   maximum record timestamp, in milliseconds; -2^63 if there are no records
//	maxAt     int32   last offset of the first batch with that timestamp, minus base
//	entries   uint32  CRC-32C of the .index file
//	times     uint32  CRC-32C of the .timeindex file
//
// The first 21 bytes of a batch are its CRC and the fields that the CRC does not cover. heads
// therefore covers the whole file indirectly, and can be computed during appends without reading
// the records again.
const (
	segmentSealSuffix  = ".sum"
	segmentSealMagic   = 0x5353554D // "SSUM"
	segmentSealVersion = 1
	segmentSealSize    = 48
)

// A segmentSeal records the extent and the checksums of a full segment.
type segmentSeal struct {
	baseOffset, endOffset Offset
	size                  int64
	digest                segmentDigest
	indexChecksums        indexChecksums // the file stores the two CRCs, but not the index entry counts
}

// A segmentDigest is the running header checksum and maximum timestamp of a segment's batches.
type segmentDigest struct {
	batchHeadersCRC    uint32
	maxTimestamp       int64
	maxTimestampOffset int32
}

const digestedBytesPerBatch = batchheader.AttributesPos // bytes of each batch that batchHeadersCRC covers

// newSegmentDigest returns the digest of an empty segment.
func newSegmentDigest() segmentDigest { return segmentDigest{maxTimestamp: noTimestamp} }

// addBatch updates d with the next batch of the segment that starts at base. It ignores the
// timestamp of a marker, which would keep old records from expiring and defeat the time index.
func (d *segmentDigest) addBatch(b Batch, base Offset) {
	d.batchHeadersCRC = updateChecksum(d.batchHeadersCRC, b[:digestedBytesPerBatch])
	if t := b.MaxTimestamp(); t > d.maxTimestamp && b.hasData() {
		d.maxTimestamp, d.maxTimestampOffset = t, int32(min(b.Last()-base, math.MaxInt32))
	}
}

func (s *segmentSeal) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, segmentSealSize), uint64(s.baseOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(s.endOffset))
	b = binary.BigEndian.AppendUint64(b, uint64(s.size))
	b = binary.BigEndian.AppendUint32(b, s.digest.batchHeadersCRC)
	b = binary.BigEndian.AppendUint64(b, uint64(s.digest.maxTimestamp))
	b = binary.BigEndian.AppendUint32(b, uint32(s.digest.maxTimestampOffset))
	b = binary.BigEndian.AppendUint32(b, s.indexChecksums.offsetIndexCRC)
	return binary.BigEndian.AppendUint32(b, s.indexChecksums.timeIndexCRC)
}

func decodeSegmentSeal(b []byte, name string) (*segmentSeal, error) {
	if len(b) != segmentSealSize {
		return nil, &CorruptError{File: name, Offset: -1, Reason: "length"}
	}
	s := &segmentSeal{
		baseOffset: Offset(binary.BigEndian.Uint64(b)), endOffset: Offset(binary.BigEndian.Uint64(b[8:])),
		size:           int64(binary.BigEndian.Uint64(b[16:])),
		digest:         segmentDigest{binary.BigEndian.Uint32(b[24:]), int64(binary.BigEndian.Uint64(b[28:])), int32(binary.BigEndian.Uint32(b[36:]))},
		indexChecksums: indexChecksums{offsetIndexCRC: binary.BigEndian.Uint32(b[40:]), timeIndexCRC: binary.BigEndian.Uint32(b[44:])},
	}
	if s.baseOffset < 0 || s.endOffset <= s.baseOffset || s.size < BatchOverhead || s.digest.maxTimestampOffset < 0 {
		return nil, &CorruptError{File: name, Offset: -1, Reason: "fields"}
	}
	return s, nil
}

// readSegmentSeal returns the seal of s, or nil if it is missing, corrupt, or does not match the
// segment's base offset and size.
func readSegmentSeal(fsys FS, s *segment, size int64) (*segmentSeal, error) {
	name := s.sealFilePath()
	b, err := ReadFile(fsys, name, segmentSealMagic, segmentSealVersion)
	var found *segmentSeal
	if err == nil {
		found, err = decodeSegmentSeal(b, filepath.Base(name))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrCorrupt):
		return nil, nil // treat the segment as unsealed, so that it is sealed again
	case err != nil:
		return nil, err
	case found.baseOffset != s.baseOffset || found.size != size:
		return nil, nil
	}
	return found, nil
}

// readSealedSegmentIndex reads a segment's seal and indexes. If the indexes do not match the seal,
// the returned index is not marked loaded. The seal is nil if there is no usable one.
func readSealedSegmentIndex(fsys FS, s *segment, size int64) (segmentIndex, *segmentSeal, error) {
	found, err := readSegmentSeal(fsys, s, size)
	if err != nil || found == nil {
		return segmentIndex{}, nil, err
	}
	e, t, err := readIndexFiles(fsys, s, size)
	if err != nil || checksum(e) != found.indexChecksums.offsetIndexCRC || checksum(t) != found.indexChecksums.timeIndexCRC {
		return segmentIndex{}, found, err
	}
	x := segmentIndex{
		offsetEntries: parseOffsetIndexEntries(e, size), timeEntries: parseTimeIndexEntries(t, math.MaxInt64),
		loaded: true, coversWholeSegment: true, filesHaveNoStaleTail: true,
	}
	x.savedOffsetEntries, x.savedTimeEntries = len(x.offsetEntries), len(x.timeEntries)
	return x, found, nil
}

// sealFullSegments seals the segments that are full and synced but have no seal yet. Seals are
// optional, so a failed write is ignored and retried by the next flush. Only a failed sync is an
// error. The maintenance lock must be held.
func (l *Log) sealFullSegments() error {
	l.mu.Lock()
	needed := l.state.hasUnsealedSegments
	var full []*segment
	for i := 0; needed && i < len(l.state.segments)-1; i++ {
		if s := l.state.segments[i]; !s.sealed && !s.dirty {
			s.pin()
			full = append(full, s)
		}
	}
	l.state.hasUnsealedSegments = false
	l.mu.Unlock()
	var failed error
	for _, s := range full {
		err := failed
		if err == nil {
			err = l.sealSegment(s)
		}
		l.unpin(s)
		if fsutil.IsSyncError(err) {
			failed = err
		}
		l.mu.Lock()
		s.sealed = err == nil
		l.state.hasUnsealedSegments = l.state.hasUnsealedSegments || err != nil
		l.mu.Unlock()
	}
	if failed != nil {
		return l.failPermanently(failed)
	}
	return nil
}

func (l *Log) sealSegment(s *segment) error {
	file, size, err := l.openPinnedSegment(s)
	if err != nil {
		return err
	}
	if _, _, err := l.loadIndex(s, file, size); err != nil {
		return err
	}
	l.mu.Lock()
	hasSeal, hasDigest, end := s.seal != nil, s.hasDigest, l.state.segmentEndOffset(s)
	l.mu.Unlock()
	if hasSeal || !hasDigest {
		return nil // already sealed, or corrupt, which reads will report
	}
	if err := l.saveIndex(s, true); err != nil {
		return err
	}
	l.mu.Lock()
	newSeal := &segmentSeal{
		baseOffset: s.baseOffset, endOffset: end, size: size, digest: s.digest,
		indexChecksums: s.index.checksumsBelow(size, math.MaxInt64),
	}
	l.mu.Unlock()
	if err := WriteFile(l.fsys, s.sealFilePath(), segmentSealMagic, segmentSealVersion, newSeal.encode()); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.seal = newSeal
	return nil
}

// segmentEndOffset returns the end offset of a full segment, which is the base offset of the next
// one. Log.mu must be held.
func (s *sharedLogState) segmentEndOffset(sealed *segment) Offset {
	return s.segments[findSegment(s.segments, sealed.baseOffset)+1].baseOffset
}
