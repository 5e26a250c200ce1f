package log

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"math"
	"sort"
)

// Offset index format: Kafka's .index
//
// The file has no header. Its entries are 8 bytes each, big-endian, and strictly increasing in both
// fields:
//
//	offset    int32  last offset of a batch, relative to the segment's base offset
//	position  int32  byte position of that batch in the segment
//
// There is at most one entry per Config.IndexInterval bytes.
//
// Neither this file nor the time index contains a checksum. They are trusted only if they match a
// checksum stored elsewhere: in the seal for a full segment, and in the flush checkpoint for the
// part of the active segment below the recovery point. Otherwise they are rebuilt from the batches.
const (
	offsetIndexSuffix    = ".index"
	offsetIndexEntrySize = 8
)

type offsetIndexEntry struct {
	relativeOffset int32
	position       int32
}

// A segmentIndex is the in-memory form of a segment's offset index and time index. Log.mu guards
// it. Entries are never modified in place, so a copy of either slice can be used without the lock.
type segmentIndex struct {
	offsetEntries      []offsetIndexEntry
	timeEntries        []timeIndexEntry
	loaded             bool // there is nothing more to load from the index files
	coversWholeSegment bool // the entries cover the segment from its start

	// savedOffsetEntries and savedTimeEntries count the entries that are in the files.
	// filesHaveNoStaleTail is set if the files contain nothing after those entries.
	savedOffsetEntries, savedTimeEntries int
	filesHaveNoStaleTail                 bool
	// indexChecksums holds the running checksums for the flush checkpoint and the seal.
	indexChecksums indexChecksums
}

// indexChecksums holds the checksums of a prefix of each index, and the lengths of those prefixes.
type indexChecksums struct {
	offsetEntryCount, timeEntryCount int
	offsetIndexCRC, timeIndexCRC     uint32
}

// noIndexChecksum is stored as the checksum of an incomplete index. The checksum of an empty index
// is 0.
const noIndexChecksum = ^uint32(0)

// maybeAddEntry adds entries for the batch at pos, whose last relative offset is last, if it is at
// least interval bytes after the previous entry. d is the segment's digest including that batch.
func (x *segmentIndex) maybeAddEntry(last, pos int64, d segmentDigest, interval int) {
	at := int64(0)
	if n := len(x.offsetEntries); n > 0 {
		at = int64(x.offsetEntries[n-1].position)
	}
	if pos-at < int64(interval) || last > math.MaxInt32 || pos > math.MaxInt32 {
		return
	}
	x.offsetEntries = append(x.offsetEntries, offsetIndexEntry{int32(last), int32(pos)})
	if n := len(x.timeEntries); d.maxTimestamp != noTimestamp &&
		(n == 0 || x.timeEntries[n-1].timestamp < d.maxTimestamp && x.timeEntries[n-1].relativeOffset < d.maxTimestampOffset) {
		x.timeEntries = append(x.timeEntries, timeIndexEntry{d.maxTimestamp, d.maxTimestampOffset})
	}
}

// truncate drops the entries at or after position pos and relative offset end.
func (x *segmentIndex) truncate(pos, end int64) {
	n := x.countOffsetEntriesBelow(pos)
	x.offsetEntries = x.offsetEntries[:n:n]
	m := x.countTimeEntriesBelow(end)
	x.timeEntries = x.timeEntries[:m:m]
	if x.savedOffsetEntries > n || x.savedTimeEntries > m || !x.filesHaveNoStaleTail {
		x.savedOffsetEntries, x.savedTimeEntries, x.filesHaveNoStaleTail = min(x.savedOffsetEntries, n), min(x.savedTimeEntries, m), false
	}
	if x.indexChecksums.offsetEntryCount > n || x.indexChecksums.timeEntryCount > m {
		x.indexChecksums = indexChecksums{}
	}
}

func (x *segmentIndex) countOffsetEntriesBelow(pos int64) int {
	return sort.Search(len(x.offsetEntries), func(i int) bool { return int64(x.offsetEntries[i].position) >= pos })
}

func (x *segmentIndex) countTimeEntriesBelow(end int64) int {
	return sort.Search(len(x.timeEntries), func(i int) bool { return int64(x.timeEntries[i].relativeOffset) >= end })
}

// checksumsBelow returns the checksums of the entries below position pos and relative offset end.
// It works incrementally as long as the arguments do not decrease.
func (x *segmentIndex) checksumsBelow(pos, end int64) indexChecksums {
	n, m := x.countOffsetEntriesBelow(pos), x.countTimeEntriesBelow(end)
	if x.indexChecksums.offsetEntryCount > n || x.indexChecksums.timeEntryCount > m {
		x.indexChecksums = indexChecksums{}
	}
	s := &x.indexChecksums
	s.offsetIndexCRC = updateChecksum(s.offsetIndexCRC, appendOffsetIndexEntries(nil, x.offsetEntries[s.offsetEntryCount:n]))
	s.timeIndexCRC = updateChecksum(s.timeIndexCRC, appendTimeIndexEntries(nil, x.timeEntries[s.timeEntryCount:m]))
	s.offsetEntryCount, s.timeEntryCount = n, m
	return *s
}

// unload frees the index of a full segment if it can be reloaded from the index files.
func (x *segmentIndex) unload() {
	if x.loaded && x.filesHaveNoStaleTail && x.savedOffsetEntries == len(x.offsetEntries) && x.savedTimeEntries == len(x.timeEntries) {
		*x = segmentIndex{}
	}
}

func appendOffsetIndexEntries(b []byte, entries []offsetIndexEntry) []byte {
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(b, uint32(e.relativeOffset))
		b = binary.BigEndian.AppendUint32(b, uint32(e.position))
	}
	return b
}

// parseOffsetIndexEntries decodes offset index entries. It stops at the first one that is out of
// order or whose position is not less than below.
func parseOffsetIndexEntries(b []byte, below int64) []offsetIndexEntry {
	var entries []offsetIndexEntry
	last := offsetIndexEntry{-1, 0}
	for ; len(b) >= offsetIndexEntrySize; b = b[offsetIndexEntrySize:] {
		e := offsetIndexEntry{int32(binary.BigEndian.Uint32(b)), int32(binary.BigEndian.Uint32(b[4:]))}
		if e.relativeOffset <= last.relativeOffset || e.position <= last.position || int64(e.position) >= below {
			break
		}
		entries, last = append(entries, e), e
	}
	return entries
}

// findOffsetIndexEntry returns the last entry at or before off, or false if there is none.
func findOffsetIndexEntry(entries []offsetIndexEntry, base, off Offset) (offsetIndexEntry, bool) {
	i := sort.Search(len(entries), func(i int) bool { return base+Offset(entries[i].relativeOffset) > off })
	if i == 0 {
		return offsetIndexEntry{}, false
	}
	return entries[i-1], true
}

// readIndexFiles reads both index files of a segment that has size bytes of batches. It reads no
// more than the maximum possible number of entries, plus one byte so that an oversized file fails
// its checksum. A missing file is treated as empty.
func readIndexFiles(fsys FS, s *segment, size int64) (entries, times []byte, err error) {
	maxEntries := size / BatchOverhead // at most one entry per batch
	for _, f := range []struct {
		name  string
		limit int64
		to    *[]byte
	}{{s.indexPath(), maxEntries*offsetIndexEntrySize + 1, &entries}, {s.timeIndexPath(), maxEntries*timeIndexEntrySize + 1, &times}} {
		*f.to, err = readFilePrefix(fsys, f.name, f.limit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
	}
	return entries, times, nil
}

// readIndexBelow reads the indexes of a segment up to the recovery point. If they do not match
// sums, it returns an empty index that does not have coversWholeSegment set.
func readIndexBelow(fsys FS, s *segment, pos, end int64, sums indexChecksums) (segmentIndex, error) {
	e, t, err := readIndexFiles(fsys, s, pos)
	if err != nil {
		return segmentIndex{}, err
	}
	x := segmentIndex{
		offsetEntries: parseOffsetIndexEntries(e, pos), timeEntries: parseTimeIndexEntries(t, end),
		loaded: true, coversWholeSegment: true,
	}
	got := x.checksumsBelow(pos, end)
	if sums.offsetIndexCRC != got.offsetIndexCRC || sums.timeIndexCRC != got.timeIndexCRC {
		return segmentIndex{loaded: true}, nil
	}
	x.savedOffsetEntries, x.savedTimeEntries = len(x.offsetEntries), len(x.timeEntries)
	x.offsetEntries, x.timeEntries = x.offsetEntries[:len(x.offsetEntries):len(x.offsetEntries)], x.timeEntries[:len(x.timeEntries):len(x.timeEntries)]
	return x, nil
}

// loadIndex returns the indexes of a pinned segment. On first use it loads them from the index
// files, or rebuilds them from the segment if their checksums cannot be verified.
func (l *Log) loadIndex(s *segment, file File, size int64) (entries []offsetIndexEntry, times []timeIndexEntry, err error) {
	l.mu.Lock()
	x, e, truncations := s.index, l.state.epochs, l.state.truncationCount
	size = min(size, s.size) // the segment may have been truncated since the caller got its size
	l.mu.Unlock()
	if x.loaded && x.coversWholeSegment {
		return x.offsetEntries, x.timeEntries, nil
	}
	if !x.loaded {
		read, seal, err := readSealedSegmentIndex(l.fsys, s, size)
		if err != nil {
			return nil, nil, err
		}
		if read.loaded {
			return l.installIndex(s, read, seal, truncations)
		}
	}
	return l.rebuildIndex(s, file, size, e, truncations)
}

// installIndex stores the index and seal that were read for s, unless another call was faster or
// the log has been truncated since.
func (l *Log) installIndex(s *segment, x segmentIndex, found *segmentSeal, truncations int) ([]offsetIndexEntry, []timeIndexEntry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s.index.loaded && s.index.coversWholeSegment:
		x = s.index
	case l.state.truncationCount == truncations: // otherwise x may predate a truncation
		s.index, s.seal, s.digest, s.hasDigest = x, found, found.digest, true
	}
	return x.offsetEntries, x.timeEntries, nil
}

// rebuildIndex rebuilds the index by scanning the segment, up to its first invalid batch.
func (l *Log) rebuildIndex(s *segment, file File, size int64, e epochCache, truncations int) ([]offsetIndexEntry, []timeIndexEntry, error) {
	x := segmentIndex{loaded: true, coversWholeSegment: true}
	w := newBatchWalker(file, size, s.baseOffset, e)
	for w.filePos < size {
		at := w.filePos
		b, err := w.nextBatch()
		if isInvalidData(err) {
			break
		}
		if err != nil {
			return nil, nil, err
		}
		x.maybeAddEntry(int64(b.Last()-s.baseOffset), at, w.digest, l.cfg.IndexInterval)
	}
	entries, times := x.offsetEntries[:len(x.offsetEntries):len(x.offsetEntries)], x.timeEntries[:len(x.timeEntries):len(x.timeEntries)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.truncationCount != truncations || s.index.loaded && s.index.coversWholeSegment {
		return entries, times, nil
	}
	for _, e := range s.index.offsetEntries { // keep the entries of batches appended during the scan
		if int64(e.position) >= size {
			x.offsetEntries = append(x.offsetEntries, e)
		}
	}
	for _, t := range s.index.timeEntries {
		if n := len(x.timeEntries); n == 0 || t.timestamp > x.timeEntries[n-1].timestamp && t.relativeOffset > x.timeEntries[n-1].relativeOffset {
			x.timeEntries = append(x.timeEntries, t)
		}
	}
	s.index = x
	if n := len(l.state.segments); n > 0 && s != l.state.segments[n-1] && !s.retired {
		complete := w.filePos == size && w.nextOffset == l.state.segmentEndOffset(s) // a shortened file may still end at a batch boundary
		s.digest, s.hasDigest, s.sealed, s.seal = w.digest, complete, false, nil
		l.state.hasUnsealedSegments = true
	}
	return entries, times, nil
}

// saveIndex appends the new entries of a segment's indexes to their files, and optionally syncs
// them. The maintenance lock must be held.
func (l *Log) saveIndex(s *segment, sync bool) error {
	l.mu.Lock()
	x := s.index
	l.mu.Unlock()
	if !x.loaded || !x.coversWholeSegment {
		return nil
	}
	entries := appendOffsetIndexEntries(nil, x.offsetEntries[x.savedOffsetEntries:])
	times := appendTimeIndexEntries(nil, x.timeEntries[x.savedTimeEntries:])
	err := errors.Join(
		l.writeIndexFile(s.indexPath(), entries, int64(x.savedOffsetEntries)*offsetIndexEntrySize, x.filesHaveNoStaleTail, sync),
		l.writeIndexFile(s.timeIndexPath(), times, int64(x.savedTimeEntries)*timeIndexEntrySize, x.filesHaveNoStaleTail, sync),
	)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.index.savedOffsetEntries, s.index.savedTimeEntries, s.index.filesHaveNoStaleTail = len(x.offsetEntries), len(x.timeEntries), true
	return nil
}

// writeIndexFile writes b at position at. Unless exact is true, it also truncates any stale data
// that follows.
func (l *Log) writeIndexFile(name string, b []byte, at int64, exact, sync bool) error {
	if len(b) == 0 && exact && !sync {
		return nil
	}
	f, err := l.fsys.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		f, err = l.fsys.Create(name)
	}
	if err != nil {
		return err
	}
	if len(b) > 0 {
		_, err = f.WriteAt(b, at)
	}
	if err == nil && !exact {
		err = f.Truncate(at + int64(len(b)))
	}
	if err == nil && sync {
		err = syncFile(f)
	}
	return errors.Join(err, f.Close())
}

// Time index format: Kafka's .timeindex
//
// The file has no header. Its entries are 12 bytes each, big-endian, and strictly increasing in
// both fields:
//
//	time    int64  maximum record timestamp in the segment so far, in milliseconds
//	offset  int32  last offset of the first batch with that timestamp, relative to the
//	               segment's base offset
//
// An entry is added along with an offset index entry if the maximum timestamp has increased. No
// record up to an entry's offset has a timestamp greater than the entry's. The maximum timestamp of
// the whole segment is in its seal.
const (
	timeIndexSuffix    = ".timeindex"
	timeIndexEntrySize = 12
)

type timeIndexEntry struct {
	timestamp      int64
	relativeOffset int32
}

// noTimestamp is the maximum timestamp of a segment without records.
const noTimestamp = math.MinInt64

func appendTimeIndexEntries(b []byte, times []timeIndexEntry) []byte {
	for _, t := range times {
		b = binary.BigEndian.AppendUint64(b, uint64(t.timestamp))
		b = binary.BigEndian.AppendUint32(b, uint32(t.relativeOffset))
	}
	return b
}

// parseTimeIndexEntries decodes time index entries. It stops at the first one that is out of order
// or whose relative offset is not less than below.
func parseTimeIndexEntries(b []byte, below int64) []timeIndexEntry {
	var times []timeIndexEntry
	last := timeIndexEntry{noTimestamp, -1}
	for ; len(b) >= timeIndexEntrySize; b = b[timeIndexEntrySize:] {
		t := timeIndexEntry{int64(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:]))}
		if t.timestamp <= last.timestamp || t.relativeOffset <= last.relativeOffset || int64(t.relativeOffset) >= below {
			break
		}
		times, last = append(times, t), t
	}
	return times
}

// searchTimeIndex returns an offset up to and including which all of the segment's records have
// timestamps before t. A search for t can start after it.
func searchTimeIndex(times []timeIndexEntry, base Offset, t int64) Offset {
	i := sort.Search(len(times), func(i int) bool { return times[i].timestamp >= t })
	if i == 0 {
		return base - 1
	}
	return base + Offset(times[i-1].relativeOffset)
}
