package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"path/filepath"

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
//	maxTimeOffset     int32   last offset of the first batch with that timestamp, minus base
//	entries   uint32  CRC-32C of the .index file
//	times     uint32  CRC-32C of the .timeindex file
//
// The first 21 bytes of a batch are its CRC and the fields that the CRC does not cover. heads
// therefore covers the whole file indirectly, and can be computed during appends without reading
// the records again.
const (
	sealSuffix  = ".sum"
	sealMagic   = 0x5353554D // "SSUM"
	sealVersion = 1
	sealSize    = 48
)

// A seal records the extent and the checksums of a full segment.
type seal struct {
	base, end Offset
	size      int64
	digest    segmentDigest
	sums      indexSums // only the checksums are stored, not the counts
}

// A segmentDigest is the running header checksum and maximum timestamp of a segment's batches.
type segmentDigest struct {
	headersCRC    uint32
	maxTime       int64
	maxTimeOffset int32
}

const digestHeaderSize = atAttrs // bytes of each batch that headersCRC covers

// newDigest returns the digest of an empty segment.
func newDigest() segmentDigest { return segmentDigest{maxTime: noTime} }

// add updates d with the next batch of the segment that starts at base.
func (d *segmentDigest) add(b Batch, base Offset) {
	d.headersCRC = updateChecksum(d.headersCRC, b[:digestHeaderSize])
	if t := b.MaxTimestamp(); b.Count() > 0 && t > d.maxTime {
		d.maxTime, d.maxTimeOffset = t, int32(min(b.Last()-base, math.MaxInt32))
	}
}

func (s *seal) encode() []byte {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, sealSize), uint64(s.base))
	b = binary.BigEndian.AppendUint64(b, uint64(s.end))
	b = binary.BigEndian.AppendUint64(b, uint64(s.size))
	b = binary.BigEndian.AppendUint32(b, s.digest.headersCRC)
	b = binary.BigEndian.AppendUint64(b, uint64(s.digest.maxTime))
	b = binary.BigEndian.AppendUint32(b, uint32(s.digest.maxTimeOffset))
	b = binary.BigEndian.AppendUint32(b, s.sums.entriesCRC)
	return binary.BigEndian.AppendUint32(b, s.sums.timesCRC)
}

func decodeSeal(b []byte, name string) (*seal, error) {
	if len(b) != sealSize {
		return nil, &CorruptError{File: name, Offset: -1, Reason: "length"}
	}
	s := &seal{
		base: Offset(binary.BigEndian.Uint64(b)), end: Offset(binary.BigEndian.Uint64(b[8:])),
		size:   int64(binary.BigEndian.Uint64(b[16:])),
		digest: segmentDigest{binary.BigEndian.Uint32(b[24:]), int64(binary.BigEndian.Uint64(b[28:])), int32(binary.BigEndian.Uint32(b[36:]))},
		sums:   indexSums{entriesCRC: binary.BigEndian.Uint32(b[40:]), timesCRC: binary.BigEndian.Uint32(b[44:])},
	}
	if s.base < 0 || s.end <= s.base || s.size < BatchOverhead || s.digest.maxTimeOffset < 0 {
		return nil, &CorruptError{File: name, Offset: -1, Reason: "fields"}
	}
	return s, nil
}

// readSeal returns the seal of s, or nil if it is missing, corrupt, or does not match the segment's
// base offset and size.
func readSeal(fsys FS, s *segment, size int64) (*seal, error) {
	name := s.sealPath()
	b, err := ReadFile(fsys, name, sealMagic, sealVersion)
	var found *seal
	if err == nil {
		found, err = decodeSeal(b, filepath.Base(name))
	}
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrCorrupt):
		return nil, nil // treat the segment as unsealed, so that it is sealed again
	case err != nil:
		return nil, err
	case found.base != s.base || found.size != size:
		return nil, nil
	}
	return found, nil
}

// readSealedIndex reads a segment's seal and indexes. If the indexes do not match the seal, the
// returned index is not marked loaded. The seal is nil if there is no usable one.
func readSealedIndex(fsys FS, s *segment, size int64) (segmentIndex, *seal, error) {
	found, err := readSeal(fsys, s, size)
	if err != nil || found == nil {
		return segmentIndex{}, nil, err
	}
	e, t, err := readIndexFiles(fsys, s, size)
	if err != nil || checksum(e) != found.sums.entriesCRC || checksum(t) != found.sums.timesCRC {
		return segmentIndex{}, found, err
	}
	x := segmentIndex{entries: parseEntries(e, size), times: parseTimes(t, math.MaxInt64), loaded: true, complete: true, filesExact: true}
	x.savedEntries, x.savedTimes = len(x.entries), len(x.times)
	return x, found, nil
}

// sealFullSegments seals the segments that are full and synced but have no seal yet. Seals are
// optional, so a failed write is ignored and retried by the next flush. Only a failed sync is an
// error. state.busy must be held.
func (l *Log) sealFullSegments() error {
	l.mu.Lock()
	needed := l.state.needsSealing
	var full []*segment
	for i := 0; needed && i < len(l.state.segments)-1; i++ {
		if s := l.state.segments[i]; !s.sealed && !s.dirty {
			s.pin()
			full = append(full, s)
		}
	}
	l.state.needsSealing = false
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
		l.state.needsSealing = l.state.needsSealing || err != nil
		l.mu.Unlock()
	}
	if failed != nil {
		return l.fail(failed)
	}
	return nil
}

func (l *Log) sealSegment(s *segment) error {
	file, size, err := l.openPinned(s)
	if err != nil {
		return err
	}
	if _, _, err := l.loadIndex(s, file, size); err != nil {
		return err
	}
	l.mu.Lock()
	hasSeal, hasDigest, end := s.seal != nil, s.hasDigest, l.state.endOf(s)
	l.mu.Unlock()
	if hasSeal || !hasDigest {
		return nil // already sealed, or corrupt, which reads will report
	}
	if err := l.saveIndex(s, true); err != nil {
		return err
	}
	l.mu.Lock()
	newSeal := &seal{base: s.base, end: end, size: size, digest: s.digest, sums: s.index.checksumsBelow(size, math.MaxInt64)}
	l.mu.Unlock()
	if err := WriteFile(l.fsys, s.sealPath(), sealMagic, sealVersion, newSeal.encode()); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.seal = newSeal
	return nil
}

// endOf returns the end offset of a full segment, which is the base offset of the next one. Log.mu
// must be held.
func (s *sharedState) endOf(sealed *segment) Offset {
	return s.segments[findSegment(s.segments, sealed.base)+1].base
}
