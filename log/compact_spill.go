package log

import (
	"bufio"
	"cmp"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"slices"
	"sort"
)

// spillFileName is the name of the compacted output for an offset at which no segment can begin, so Open removes
// the file after a crash.
const spillFileName = "09223372036854775807" + cleanedSuffix

// errSpillDamaged does not match [ErrCorrupt], because the log is intact and the next pass starts over.
var errSpillDamaged = errors.New("log: the temporary file of a compaction is damaged")

// A keySpill lets one pass cover more keys than a [keyOffsetMap] holds, with one scan of the log:
//
//  1. Whenever the map is full, its entries are sorted by hash and written to a temporary file as a run.
//     The runs cover consecutive ranges of offsets.
//  2. One merge of all runs marks each entry whose key occurs in a later run.
//  3. To compact a record, the run that covers it is loaded back into the map.
//
// A key takes 24 bytes on disk and one bit in memory, for each run in which it occurs.
type keySpill struct {
	file   File
	space  *Space
	keys   *keyOffsetMap
	runs   []*keyRun
	size   int64
	loaded *keyRun // the run that is in keys, if any

	unthrottledBytes int // read or written since the last call of takeUnthrottledBytes
}

// A keyRun describes the entries for one range of offsets.
type keyRun struct {
	endOffset  Offset
	filePos    int64
	count      int
	checksum   uint32
	superseded []byte // one bit for each entry
}

// createKeySpill creates the temporary file for the runs of keys.
func (l *Log) createKeySpill(keys *keyOffsetMap) (*keySpill, error) {
	file, err := l.fsys.Create(filepath.Join(l.dir, spillFileName))
	if err != nil {
		return nil, err
	}
	return &keySpill{file: file, space: l.cfg.Space, keys: keys}, nil
}

// removeKeySpill closes and removes the file of s.
func (l *Log) removeKeySpill(s *keySpill) error {
	return errors.Join(s.file.Close(), ignoreNotExist(l.fsys.Remove(filepath.Join(l.dir, spillFileName))))
}

// takeUnthrottledBytes returns the amount of I/O since the previous call. s may be nil.
func (s *keySpill) takeUnthrottledBytes() int {
	if s == nil {
		return 0
	}
	n := s.unthrottledBytes
	s.unthrottledBytes = 0
	return n
}

// writeRun moves the entries of the map to a new run. The map keeps its range of offsets.
func (s *keySpill) writeRun() error {
	entries := slices.DeleteFunc(s.keys.entries, func(e keyOffsetEntry) bool { return e.lastOffsetPlusOne == 0 })
	slices.SortFunc(entries, func(a, b keyOffsetEntry) int { return compareKeyHashes(a.hash, b.hash) })
	run := &keyRun{endOffset: s.keys.endOffset, filePos: s.size, count: len(entries), superseded: make([]byte, (len(entries)+7)/8)}
	var buf []byte
	for chunk := range slices.Chunk(entries, scanBufferSize/keyOffsetEntrySize) {
		buf = buf[:0]
		for _, e := range chunk {
			buf = binary.BigEndian.AppendUint64(buf, e.hash[0])
			buf = binary.BigEndian.AppendUint64(buf, e.hash[1])
			buf = binary.BigEndian.AppendUint64(buf, uint64(e.lastOffsetPlusOne))
		}
		if err := s.space.accountForWrite(len(buf)); err != nil {
			return err
		}
		if _, err := s.file.WriteAt(buf, s.size); err != nil {
			return err
		}
		run.checksum = updateChecksum(run.checksum, buf)
		s.size += int64(len(buf))
		s.unthrottledBytes += len(buf)
	}
	s.runs = append(s.runs, run)
	s.keys.clear()
	return nil
}

func compareKeyHashes(a, b [2]uint64) int {
	return cmp.Or(cmp.Compare(a[0], b[0]), cmp.Compare(a[1], b[1]))
}

// markSuperseded merges the runs. It calls throttle after every few hundred kilobytes.
func (s *keySpill) markSuperseded(throttle func() error) error {
	// Together, the buffers take a quarter of the size of the map.
	bufferSize := min(len(s.keys.entries)*keyOffsetEntrySize/4/len(s.runs), scanBufferSize)
	var readers runReaderHeap
	for _, run := range s.runs {
		r := s.newRunReader(run, bufferSize)
		if r.next() {
			heap.Push(&readers, r)
		} else if r.err != nil {
			return r.err
		}
	}
	var newest keyOffsetEntry // of the key that was merged last
	for len(readers) > 0 {
		r := readers[0]
		if r.entry.hash == newest.hash && r.entry.lastOffsetPlusOne < newest.lastOffsetPlusOne {
			r.run.superseded[r.index/8] |= 1 << (r.index % 8)
		} else {
			newest = r.entry
		}
		switch {
		case r.next():
			heap.Fix(&readers, 0)
		case r.err != nil:
			return r.err
		default:
			heap.Pop(&readers)
		}
		if s.unthrottledBytes >= scanBufferSize {
			if err := throttle(); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadRunOf fills the map with the run that covers off. A key that occurs in a later run gets an offset
// above all others. It does nothing if s is nil.
func (s *keySpill) loadRunOf(off Offset) error {
	if s == nil {
		return nil
	}
	run := s.runs[sort.Search(len(s.runs)-1, func(i int) bool { return s.runs[i].endOffset > off })]
	if run == s.loaded {
		return nil
	}
	s.loaded = run
	s.keys.clear()
	r := s.newRunReader(run, scanBufferSize)
	for r.next() {
		e := r.entry
		if run.superseded[r.index/8]&(1<<(r.index%8)) != 0 {
			e.lastOffsetPlusOne = math.MaxInt64
		}
		*s.keys.findEntryByHash(e.hash) = e
		s.keys.keyCount++
	}
	return r.err
}

// A runReader iterates over the entries of a run. They may be trusted only once it has ended without an error.
type runReader struct {
	spill    *keySpill
	run      *keyRun
	reader   *bufio.Reader
	encoded  [keyOffsetEntrySize]byte
	checksum uint32

	entry keyOffsetEntry
	index int // of entry within the run
	err   error
}

func (s *keySpill) newRunReader(run *keyRun, bufferSize int) *runReader {
	size := run.count * keyOffsetEntrySize
	section := io.NewSectionReader(s.file, run.filePos, int64(size))
	return &runReader{spill: s, run: run, reader: bufio.NewReaderSize(section, min(bufferSize, size)), index: -1}
}

// next advances to the next entry. It returns false at the end of the run, or after setting r.err.
func (r *runReader) next() bool {
	r.index++
	if r.index == r.run.count {
		if r.checksum != r.run.checksum {
			r.err = errSpillDamaged
		}
		return false
	}
	b := r.encoded[:]
	if _, err := io.ReadFull(r.reader, b); err != nil {
		r.err = fmt.Errorf("%s: %w", spillFileName, err)
		return false
	}
	r.checksum = updateChecksum(r.checksum, b)
	r.spill.unthrottledBytes += len(b)
	r.entry.hash = [2]uint64{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	r.entry.lastOffsetPlusOne = Offset(binary.BigEndian.Uint64(b[16:]))
	return true
}

// A runReaderHeap orders readers by the hash of their entry, and for equal hashes puts the newest first.
type runReaderHeap []*runReader

func (h *runReaderHeap) Len() int      { return len(*h) }
func (h *runReaderHeap) Swap(i, j int) { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *runReaderHeap) Push(r any)    { *h = append(*h, r.(*runReader)) }

func (h *runReaderHeap) Less(i, j int) bool {
	a, b := &(*h)[i].entry, &(*h)[j].entry
	if a.hash == b.hash {
		return a.lastOffsetPlusOne > b.lastOffsetPlusOne
	}
	return compareKeyHashes(a.hash, b.hash) < 0
}

// Pop removes the last reader. Nothing uses the result.
func (h *runReaderHeap) Pop() any {
	*h = (*h)[:len(*h)-1]
	return nil
}
