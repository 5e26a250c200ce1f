package log

import (
	"slices"
	"sort"
	"sync"
)

// A Memory keeps the newest batches of the logs that share it. So followers, and readers at the
// end of a log, need no disk. When the Memory is full, the batches that were appended longest
// ago leave first, whichever log they belong to. So idle logs take no memory from busy ones.
//
// Batches that a reader has got never change. Their memory is not reused, and the garbage
// collector frees it. Memory that no reader has seen is reused, because new memory causes page
// faults. Without readers these would take longer than the write.
//
// Apart from its size, a Memory allows its logs 96 MiB for the batches that they decompress at one
// time to validate, search or compact them. Further batches wait.
type Memory struct {
	budget    int
	inflating *inflateBudget

	// mu guards all below and the links of chunks. The mutex of a log may be held
	// when it is taken, and that of a tail may be taken under it; never the other
	// way round, and never the mutex of a log or of a tail beside another's.
	mu   sync.Mutex
	held int   // by all chunks
	ends chunk // of a ring: next is the chunk appended to longest ago
}

// NewMemory returns a memory of the given size. It allocates only what it needs. If bytes is 0,
// it keeps nothing.
func NewMemory(bytes int) *Memory {
	m := &Memory{budget: bytes, inflating: newInflateBudget()}
	m.ends.prev, m.ends.next = &m.ends, &m.ends
	return m
}

const (
	memoryBytes  = 1 << 20   // of a log that shares none
	firstChunk   = 4 << 10   // of a log; each of the following has twice as much
	largestChunk = 256 << 10 // but for a run that is longer
	chunkShare   = 4         // nor more of the budget than one part in this many

	// If a run is longer than half of the budget, it is not kept, because it would push
	// everything else out.
	//
	// If a leader's run is longer than largestCopy, it is not copied, because the copy takes
	// longer than it saves. A follower copies no run, because clients do not read from it
	// before it leads. It keeps the bytes that it was given. If such a run is shorter than
	// leastBorrowed, it is not kept. It may be a small part of a larger piece of memory, which
	// could then not be freed.
	runShare      = 2
	largestCopy   = 512 << 10
	leastBorrowed = 32 << 10
)

// copies tells whether a leader's run of n bytes is to be kept, which takes a copy.
func (m *Memory) copies(n int) bool { return n <= m.budget/runShare && n <= largestCopy }

// borrows tells whether a follower's run of n bytes, which never change, is to be kept.
func (m *Memory) borrows(n int) bool { return n <= m.budget/runShare && n >= leastBorrowed }

// A run is consecutive batches of one segment.
type run struct {
	segment    *segment
	pos        int64 // of buf[0] in the segment
	first, end Offset
	buf        []byte
}

// A chunk is a piece of a Memory and what a tail keeps there. Its place in the
// ring is guarded by the memory's mutex, the rest by the tail's.
type chunk struct {
	prev, next *chunk
	tail       *tail

	run
	held     int  // bytes that it counts for; set before other goroutines see it
	lent     bool // a reader may hold a part of buf
	borrowed bool // buf is not ours to fill
	filling  bool // the writer has room in it
	touched  bool // appended to since it got its place in the ring
}

// link puts c at the end of the ring; m.mu is held.
func (m *Memory) link(c *chunk) {
	c.prev, c.next = m.ends.prev, &m.ends
	c.prev.next, c.next.prev = c, c
}

func (c *chunk) unlink() {
	c.prev.next, c.next.prev = c.next, c.prev
	c.prev, c.next = nil, nil
}

// reserve makes room for size bytes by dropping the oldest chunks, and returns a
// chunk that counts for them. If it is to be filled, and one that was dropped fits
// without much to spare, it comes with the memory of that one; otherwise it has
// none.
func (m *Memory) reserve(size int, fill bool) *chunk {
	m.mu.Lock()
	defer m.mu.Unlock()
	var c *chunk
	need := size
	for m.held+need > m.budget && m.ends.next != &m.ends {
		old := m.ends.next
		switch free := m.drop(old); {
		case !free:
		case fill && (c == nil || c.buf == nil) && cap(old.buf) >= size && cap(old.buf) <= 2*size:
			c, need = old, cap(old.buf)
		case c == nil:
			old.buf = nil
			c = old
		}
	}
	if c == nil {
		c = &chunk{}
	}
	c.held = need
	m.held += need
	return c
}

// drop removes the oldest chunk from its tail. If the chunk was appended to since it got its
// place in the ring, it stays, and gets a new place. free reports whether the chunk is gone and
// its memory can be used again. m.mu is held.
func (m *Memory) drop(c *chunk) (free bool) {
	t := c.tail
	t.mu.Lock()
	defer t.mu.Unlock()
	c.unlink()
	if c.touched {
		c.touched = false
		m.link(c)
		return false
	}
	m.held -= c.held
	t.dropOldest() // it is c: a tail's chunks stand in the ring in their order
	return !c.lent && !c.borrowed && !c.filling
}

// A tail is what a Memory keeps of one log: its newest batches, but for what was
// too large.
type tail struct {
	memory *Memory

	mu     sync.Mutex // guards all below, and the chunks; see Memory.mu for the order
	chunks []*chunk   // oldest first; a hole is where a run was not to be kept
	grow   int        // capacity of the next one
	closed bool       // it takes no more
}

// put puts a copy of data behind the last batch and returns it. It is not part of the
// tail before extend, nor if the log was closed. One call at a time.
func (t *tail) put(s *segment, pos int64, first Offset, data []byte) []byte {
	n := len(data)
	t.mu.Lock()
	if c := t.last(); c != nil && !c.borrowed && c.segment == s && c.pos+int64(len(c.buf)) == pos {
		if free := c.buf[len(c.buf):cap(c.buf)]; len(free) >= n {
			c.filling = true
			t.mu.Unlock()
			copy(free, data)
			return free[:n:n]
		}
	}
	if pos == 0 { // a segment that rolls by age may never fill its first chunk
		t.grow = 0
	}
	size := max(n, min(max(t.grow, firstChunk), largestChunk, max(t.memory.budget/chunkShare, firstChunk)))
	t.grow = 2 * size
	if n > firstChunk {
		size -= size % n // if the next runs are as long, no room is left over
	}
	t.mu.Unlock()

	c := t.memory.reserve(size, true)
	switch {
	case c.buf != nil:
		copy(c.buf[:n], data)
	case size == n:
		c.buf = slices.Clone(data)[:0:n] // memory that is filled at once is not cleared first
	default:
		c.buf = make([]byte, 0, size)
		copy(c.buf[:n], data)
	}
	c.run = run{segment: s, pos: pos, first: first, end: first, buf: c.buf[:0]}
	t.push(c)
	return c.buf[:n:n]
}

// borrow makes data, which never changes, what is behind the last batch. One
// call at a time, of it and of put.
func (t *tail) borrow(s *segment, pos int64, first Offset, data []byte) {
	c := t.memory.reserve(len(data), false)
	c.run = run{segment: s, pos: pos, first: first, end: first, buf: data[:0:len(data)]}
	c.borrowed = true
	t.push(c)
}

// push adds a chunk for which memory was reserved, unless the log was closed.
func (t *tail) push(c *chunk) {
	m := t.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		m.held -= c.held
		return
	}
	if last := t.last(); last != nil && last.touched { // no more from now on: this is its place for good
		last.touched = false
		last.unlink()
		m.link(last)
	}
	c.tail, c.filling, c.touched = t, true, false
	t.chunks = append(t.chunks, c)
	m.link(c)
}

// extend makes the n bytes that put or borrow set apart last part of the tail,
// unless they had to leave it meanwhile.
func (t *tail) extend(n int, end Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.last(); c != nil && c.filling {
		c.buf, c.end = c.buf[:len(c.buf)+n], end
		c.filling, c.touched = false, true
	}
}

// last returns the newest chunk; t.mu is held.
func (t *tail) last() *chunk {
	if n := len(t.chunks); n > 0 {
		return t.chunks[n-1]
	}
	return nil
}

// dropOldest forgets the oldest chunk; t.mu is held. A log that has lost all of
// them has been idle, and begins small again.
func (t *tail) dropOldest() {
	t.chunks = slices.Delete(t.chunks, 0, 1)
	if len(t.chunks) == 0 {
		t.grow = 0
	}
}

// lend returns the run that holds off, for a reader to keep.
func (t *tail) lend(off Offset) (run, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := sort.Search(len(t.chunks), func(i int) bool { return t.chunks[i].first > off }) - 1
	if i < 0 || off >= t.chunks[i].end {
		return run{}, false
	}
	t.chunks[i].lent = true
	return t.chunks[i].run, true
}

// cut drops the batches from end on. pos is the place of end in segment s. If a part of a chunk
// stays, it is not appended to, because a reader may hold the bytes that were cut.
func (t *tail) cut(s *segment, pos int64, end Offset) {
	m := t.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	for c := t.last(); c != nil && c.first >= end; c = t.last() {
		t.dropLast()
	}
	c := t.last()
	if c == nil || c.end <= end {
		return
	}
	keep := pos - c.pos
	if c.segment != s || keep <= 0 || keep >= int64(len(c.buf)) {
		t.dropLast()
		return
	}
	c.buf, c.end, c.lent = c.buf[:keep:keep], end, true
}

// dropLast forgets the newest chunk; both mutexes are held.
func (t *tail) dropLast() {
	n := len(t.chunks) - 1
	c := t.chunks[n]
	c.unlink()
	t.memory.held -= c.held
	t.chunks[n] = nil
	t.chunks = t.chunks[:n]
}

// forget drops what lies below an offset as a whole: it was removed, or is another on
// the disk.
func (t *tail) forget(below Offset) {
	m := t.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	n := 0
	for n < len(t.chunks) && t.chunks[n].end <= below && !t.chunks[n].filling {
		t.chunks[n].unlink()
		m.held -= t.chunks[n].held
		n++
	}
	t.chunks = slices.Delete(t.chunks, 0, n)
}

// clear drops everything; after the last time nothing more is taken.
func (t *tail) clear(last bool) {
	m := t.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.chunks) > 0 {
		t.dropLast()
	}
	t.grow, t.closed = 0, t.closed || last
}

// read returns whole batches of the run from the one that holds from on: at most
// limit bytes, but one batch at least, all below upTo. entries is the index of the
// segment.
func (r run) read(from, upTo Offset, limit int, entries []indexEntry) []byte {
	rest := r.buf
	if e, ok := findEntry(entries, r.segment.base, from); ok && int64(e.position) > r.pos && int64(e.position)-r.pos < int64(len(r.buf)) {
		// As on the disk, an entry counts if the batch is there that it names: one
		// from an index file may be of before a cut.
		b, _, err := SplitBatch(r.buf[int64(e.position)-r.pos:])
		if err == nil && b.Last() == r.segment.base+Offset(e.offset) && b.First() <= b.Last() && b.First() >= r.first {
			rest = r.buf[int64(e.position)-r.pos:]
		}
	}
	for len(rest) > 0 {
		if b := Batch(rest); b.Last() >= from {
			break
		}
		rest = rest[Batch(rest).size():]
	}
	if r.end <= upTo && len(rest) <= limit {
		return rest[:len(rest):len(rest)]
	}
	n := 0
	for n < len(rest) {
		b := Batch(rest[n:])
		if b.Last() >= upTo || n > 0 && n+int(b.size()) > limit {
			break
		}
		n += int(b.size())
	}
	return rest[:n:n]
}

// hints remember where the next read of a few sequential readers begins, so
// that they need no index.
type hints struct {
	places [4]hint
	next   int
}

type hint struct {
	offset  Offset
	segment *segment
	pos     int64
}

// find returns the place of off in s; -1 if it is not known.
func (h *hints) find(s *segment, off Offset) int64 {
	for _, p := range h.places {
		if p.segment == s && p.offset == off {
			return p.pos
		}
	}
	return -1
}

// move notes that the reader that was at from in s has come to h2.
func (h *hints) move(from Offset, to hint) {
	for i := range h.places {
		if p := &h.places[i]; p.segment == to.segment && (p.offset == from || p.offset == to.offset) {
			*p = to
			return
		}
	}
	h.places[h.next] = to
	h.next = (h.next + 1) % len(h.places)
}
