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
	indexSuffix    = ".index"
	indexEntrySize = 8
)

type indexEntry struct {
	offset   int32
	position int32
}

// A segmentIndex is the in-memory form of a segment's offset index and time index. Log.mu guards
// it. Entries are never modified in place, so a copy of either slice can be used without the lock.
type segmentIndex struct {
	entries  []indexEntry
	times    []timeEntry
	loaded   bool // there is nothing more to load from the index files
	complete bool // the entries cover the segment from its start

	// savedEntries and savedTimes count the entries that are in the files. filesExact is set if the
	// files contain nothing after those entries.
	savedEntries, savedTimes int
	filesExact               bool
	// sums holds the running checksums for the flush checkpoint and the seal.
	sums indexSums
}

// indexSums holds the checksums of a prefix of each index, and the lengths of those prefixes.
type indexSums struct {
	entries, times       int
	entriesCRC, timesCRC uint32
}

// noIndexChecksum is stored as the checksum of an incomplete index. The checksum of an empty index
// is 0.
const noIndexChecksum = ^uint32(0)

// maybeAdd adds entries for the batch at pos, whose last relative offset is last, if it is at least
// interval bytes after the previous entry. d is the segment's digest including that batch.
func (x *segmentIndex) maybeAdd(last, pos int64, d segmentDigest, interval int) {
	at := int64(0)
	if n := len(x.entries); n > 0 {
		at = int64(x.entries[n-1].position)
	}
	if pos-at < int64(interval) || last > math.MaxInt32 || pos > math.MaxInt32 {
		return
	}
	x.entries = append(x.entries, indexEntry{int32(last), int32(pos)})
	if n := len(x.times); d.maxTime != noTime && (n == 0 || x.times[n-1].time < d.maxTime && x.times[n-1].offset < d.maxTimeOffset) {
		x.times = append(x.times, timeEntry{d.maxTime, d.maxTimeOffset})
	}
}

// truncate drops the entries at or after position pos and relative offset end.
func (x *segmentIndex) truncate(pos, end int64) {
	n := x.entriesBelow(pos)
	x.entries = x.entries[:n:n]
	m := x.timesBelow(end)
	x.times = x.times[:m:m]
	if x.savedEntries > n || x.savedTimes > m || !x.filesExact {
		x.savedEntries, x.savedTimes, x.filesExact = min(x.savedEntries, n), min(x.savedTimes, m), false
	}
	if x.sums.entries > n || x.sums.times > m {
		x.sums = indexSums{}
	}
}

func (x *segmentIndex) entriesBelow(pos int64) int {
	return sort.Search(len(x.entries), func(i int) bool { return int64(x.entries[i].position) >= pos })
}

func (x *segmentIndex) timesBelow(end int64) int {
	return sort.Search(len(x.times), func(i int) bool { return int64(x.times[i].offset) >= end })
}

// checksumsBelow returns the checksums of the entries below position pos and relative offset end.
// It works incrementally as long as the arguments do not decrease.
func (x *segmentIndex) checksumsBelow(pos, end int64) indexSums {
	n, m := x.entriesBelow(pos), x.timesBelow(end)
	if x.sums.entries > n || x.sums.times > m {
		x.sums = indexSums{}
	}
	s := &x.sums
	s.entriesCRC = updateChecksum(s.entriesCRC, appendEntries(nil, x.entries[s.entries:n]))
	s.timesCRC = updateChecksum(s.timesCRC, appendTimes(nil, x.times[s.times:m]))
	s.entries, s.times = n, m
	return *s
}

// unload frees the index of a full segment if it can be reloaded from the index files.
func (x *segmentIndex) unload() {
	if x.loaded && x.filesExact && x.savedEntries == len(x.entries) && x.savedTimes == len(x.times) {
		*x = segmentIndex{}
	}
}

func appendEntries(b []byte, entries []indexEntry) []byte {
	for _, e := range entries {
		b = binary.BigEndian.AppendUint32(b, uint32(e.offset))
		b = binary.BigEndian.AppendUint32(b, uint32(e.position))
	}
	return b
}

// parseEntries decodes offset index entries. It stops at the first one that is out of order or
// whose position is not less than below.
func parseEntries(b []byte, below int64) []indexEntry {
	var entries []indexEntry
	last := indexEntry{-1, 0}
	for ; len(b) >= indexEntrySize; b = b[indexEntrySize:] {
		e := indexEntry{int32(binary.BigEndian.Uint32(b)), int32(binary.BigEndian.Uint32(b[4:]))}
		if e.offset <= last.offset || e.position <= last.position || int64(e.position) >= below {
			break
		}
		entries, last = append(entries, e), e
	}
	return entries
}

// findEntry returns the last entry at or before off, or false if there is none.
func findEntry(entries []indexEntry, base, off Offset) (indexEntry, bool) {
	i := sort.Search(len(entries), func(i int) bool { return base+Offset(entries[i].offset) > off })
	if i == 0 {
		return indexEntry{}, false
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
	}{{s.indexPath(), maxEntries*indexEntrySize + 1, &entries}, {s.timeIndexPath(), maxEntries*timeEntrySize + 1, &times}} {
		*f.to, err = readPrefix(fsys, f.name, f.limit)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, nil, err
		}
	}
	return entries, times, nil
}

// readIndexBelow reads the indexes of a segment up to the recovery point. If they do not match
// sums, it returns an empty index that is not marked complete.
func readIndexBelow(fsys FS, s *segment, pos, end int64, sums indexSums) (segmentIndex, error) {
	e, t, err := readIndexFiles(fsys, s, pos)
	if err != nil {
		return segmentIndex{}, err
	}
	x := segmentIndex{entries: parseEntries(e, pos), times: parseTimes(t, end), loaded: true, complete: true}
	got := x.checksumsBelow(pos, end)
	if sums.entriesCRC != got.entriesCRC || sums.timesCRC != got.timesCRC {
		return segmentIndex{loaded: true}, nil
	}
	x.savedEntries, x.savedTimes = len(x.entries), len(x.times)
	x.entries, x.times = x.entries[:len(x.entries):len(x.entries)], x.times[:len(x.times):len(x.times)]
	return x, nil
}

// loadIndex returns the indexes of a pinned segment. On first use it loads them from the index
// files, or rebuilds them from the segment if their checksums cannot be verified.
func (l *Log) loadIndex(s *segment, file File, size int64) (entries []indexEntry, times []timeEntry, err error) {
	l.mu.Lock()
	x, e, truncations := s.index, l.state.epochs, l.state.truncations
	size = min(size, s.size) // the segment may have been truncated since the caller got its size
	l.mu.Unlock()
	if x.loaded && x.complete {
		return x.entries, x.times, nil
	}
	if !x.loaded {
		read, seal, err := readSealedIndex(l.fsys, s, size)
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
func (l *Log) installIndex(s *segment, x segmentIndex, found *seal, truncations int) ([]indexEntry, []timeEntry, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case s.index.loaded && s.index.complete:
		x = s.index
	case l.state.truncations == truncations: // otherwise x may predate a truncation
		s.index, s.seal, s.digest, s.hasDigest = x, found, found.digest, true
	}
	return x.entries, x.times, nil
}

// rebuildIndex rebuilds the index by scanning the segment, up to its first invalid batch.
func (l *Log) rebuildIndex(s *segment, file File, size int64, e epochCache, truncations int) ([]indexEntry, []timeEntry, error) {
	x := segmentIndex{loaded: true, complete: true}
	w := newBatchWalker(file, size, s.base, e)
	for w.pos < size {
		at := w.pos
		b, err := w.nextBatch()
		if isInvalidData(err) {
			break
		}
		if err != nil {
			return nil, nil, err
		}
		x.maybeAdd(int64(b.Last()-s.base), at, w.digest, l.cfg.IndexInterval)
	}
	entries, times := x.entries[:len(x.entries):len(x.entries)], x.times[:len(x.times):len(x.times)]
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state.truncations != truncations || s.index.loaded && s.index.complete {
		return entries, times, nil
	}
	for _, e := range s.index.entries { // keep the entries of batches appended during the scan
		if int64(e.position) >= size {
			x.entries = append(x.entries, e)
		}
	}
	for _, t := range s.index.times {
		if n := len(x.times); n == 0 || t.time > x.times[n-1].time && t.offset > x.times[n-1].offset {
			x.times = append(x.times, t)
		}
	}
	s.index = x
	if n := len(l.state.segments); n > 0 && s != l.state.segments[n-1] && !s.dead {
		complete := w.pos == size && w.next == l.state.endOf(s) // a shortened file may still end at a batch boundary
		s.digest, s.hasDigest, s.sealed, s.seal = w.digest, complete, false, nil
		l.state.needsSealing = true
	}
	return entries, times, nil
}

// saveIndex appends the new entries of a segment's indexes to their files, and optionally syncs
// them. state.busy must be held.
func (l *Log) saveIndex(s *segment, sync bool) error {
	l.mu.Lock()
	x := s.index
	l.mu.Unlock()
	if !x.loaded || !x.complete {
		return nil
	}
	entries := appendEntries(nil, x.entries[x.savedEntries:])
	times := appendTimes(nil, x.times[x.savedTimes:])
	err := errors.Join(
		l.writeIndexFile(s.indexPath(), entries, int64(x.savedEntries)*indexEntrySize, x.filesExact, sync),
		l.writeIndexFile(s.timeIndexPath(), times, int64(x.savedTimes)*timeEntrySize, x.filesExact, sync),
	)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.index.savedEntries, s.index.savedTimes, s.index.filesExact = len(x.entries), len(x.times), true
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
	timeIndexSuffix = ".timeindex"
	timeEntrySize   = 12
)

type timeEntry struct {
	time   int64
	offset int32
}

// noTime is the maximum timestamp of a segment without records.
const noTime = math.MinInt64

func appendTimes(b []byte, times []timeEntry) []byte {
	for _, t := range times {
		b = binary.BigEndian.AppendUint64(b, uint64(t.time))
		b = binary.BigEndian.AppendUint32(b, uint32(t.offset))
	}
	return b
}

// parseTimes decodes time index entries. It stops at the first one that is out of order or whose
// relative offset is not less than below.
func parseTimes(b []byte, below int64) []timeEntry {
	var times []timeEntry
	last := timeEntry{noTime, -1}
	for ; len(b) >= timeEntrySize; b = b[timeEntrySize:] {
		t := timeEntry{int64(binary.BigEndian.Uint64(b)), int32(binary.BigEndian.Uint32(b[8:]))}
		if t.time <= last.time || t.offset <= last.offset || int64(t.offset) >= below {
			break
		}
		times, last = append(times, t), t
	}
	return times
}

// findTime returns an offset up to and including which all of the segment's records have timestamps
// before t. A search for t can start after it.
func findTime(times []timeEntry, base Offset, t int64) Offset {
	i := sort.Search(len(times), func(i int) bool { return times[i].time >= t })
	if i == 0 {
		return base - 1
	}
	return base + Offset(times[i-1].offset)
}
