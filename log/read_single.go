package log

import (
	"math"
	"sort"
)

// A reader by key needs single batches from random segments. An ordinary seek would load the whole offset index of
// each, and read the neighboring batches too.

// indexWindowEntries is the number of entries at which a search in an offset index file reads the rest at once.
const indexWindowEntries = 64

// seekToSingleBatch is like seekToBatch, but reads only headers. It trusts no index entry that the headers do not
// confirm, and leaves r unchanged if anything is amiss.
func (l *Log) seekToSingleBatch(r *diskRead, file File, size int64) {
	s := r.segment
	e, found, err := l.offsetIndexEntryAtOrBefore(s, r.fromOffset)
	if err != nil {
		return
	}
	pos, first := int64(e.position), s.baseOffset
	nextEntryFrom := pos + int64(l.cfg.IndexInterval) // the first batch from here on has the next entry
	sc := segmentScanner{file: file, size: size}
	for {
		b, err := sc.readHeaderAt(pos)
		if err != nil {
			return
		}
		if found && pos == int64(e.position) {
			if first = b.First(); b.Last() != s.baseOffset+Offset(e.relativeOffset) {
				return
			}
		}
		if b.checkOffsetAndEpoch(first, r.epochs) != nil || first > r.fromOffset {
			return
		}
		if b.Last() >= r.fromOffset {
			r.firstBatchPos, r.firstBatchOffset = pos, first
			return
		}
		if pos >= nextEntryFrom {
			return
		}
		pos, first = pos+b.size(), b.Next()
		sc.readSize = int(nextEntryFrom + BatchOverhead - pos)
	}
}

// offsetIndexEntryAtOrBefore is like findOffsetIndexEntry. If the index is not in memory, it searches the file, without
// verifying its checksum.
func (l *Log) offsetIndexEntryAtOrBefore(s *segment, off Offset) (e offsetIndexEntry, found bool, err error) {
	l.mu.Lock()
	entries, loaded := s.index.offsetEntries, s.index.loaded
	l.mu.Unlock()
	if !loaded {
		if entries, err = l.readOffsetIndexWindow(s, off); err != nil {
			return e, false, err
		}
	}
	e, found = findOffsetIndexEntry(entries, s.baseOffset, off)
	return e, found, nil
}

// readOffsetIndexWindow returns the part of a segment's offset index that has the last entry at or before off.
func (l *Log) readOffsetIndexWindow(s *segment, off Offset) ([]offsetIndexEntry, error) {
	f, err := l.fsys.Open(s.indexPath())
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil || size == 0 {
		return nil, err
	}
	const windowSize = indexWindowEntries * offsetIndexEntrySize
	buf := make([]byte, windowSize)
	// A failed read misleads the search, which the caller notices.
	window := sort.Search(int((size-1)/windowSize), func(i int) bool {
		b, _ := readExactly(buf, f, int64(i+1)*windowSize, offsetIndexEntrySize)
		_, atOrBefore := findOffsetIndexEntry(parseOffsetIndexEntries(b, math.MaxInt32), s.baseOffset, off)
		return !atOrBefore
	})
	pos := int64(window) * windowSize
	b, err := readExactly(buf, f, pos, min(windowSize, size-pos))
	return parseOffsetIndexEntries(b, math.MaxInt32), err
}
