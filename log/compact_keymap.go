package log

import (
	"context"
	"hash/maphash"
	"math/bits"
)

// A keyMap holds the last offset of each key in a range of offsets. Compaction looks up each
// record in it. If the map has the record's key at a higher offset, the record is superseded.
//
// The map stores a hash of 128 bits instead of the key, so that an entry takes 24 bytes however
// long the key is. If two keys had the same hash, a record would be lost. Each map draws new
// seeds, which never leave it, so that a client cannot choose such keys. For a hundred million
// keys, the probability of such a pair by chance is below 2^-75. The map allocates all its
// memory at the start.
type keyMap struct {
	// The range covered. It begins where the log is not compacted yet, and may
	// end within a batch, where the map was full.
	start, end Offset

	seeds   [2]maphash.Seed
	entries []keyEntry // open addressing, linear probing
	used    int
	room    int // entries that may be used: three quarters, so that a probe is short

	inflating *inflateBudget // for all batches of the compaction
}

type keyEntry struct {
	hash [2]uint64
	next Offset // one past the last offset of the key; 0: the entry is free
}

const keyEntrySize = 24

// newKeyMap returns a map of at most limit bytes for the keys from start on. It
// takes no more than upTo-start records can need.
func newKeyMap(limit int, start, upTo Offset) *keyMap {
	slots := int64(max(limit, 0) / keyEntrySize)
	if span := int64(max(upTo-start, 0)); span < slots {
		slots = min(slots, span+span/3+2)
	}
	return &keyMap{
		start: start, end: start,
		seeds:   [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		entries: make([]keyEntry, slots),
		room:    int(slots * 3 / 4),
	}
}

// cover adds the keys of the batch that holds the end of the range, and moves the end behind
// that batch. If the map has no room for all keys, full is true, and the range ends within the
// batch or before it. Then the pass compacts the log up to there, and the next pass continues
// from there.
//
// A transactional batch supersedes nothing, because the log does not know which transactions
// were aborted. Control records have no user keys. limit bounds the inflated records of a
// compressed batch, in bytes.
func (m *keyMap) cover(b Batch, limit int) (full bool, err error) {
	if err := b.Check(); err != nil {
		return false, err
	}
	if b.First() > m.end || b.Next() <= m.end {
		return false, badBatch("offset")
	}
	if b.Count() == 0 || b.Attributes()&(attrControl|attrTransactional) != 0 {
		m.end = b.Next()
		return false, nil
	}
	err = m.inflating.withRecords(context.Background(), b, limit, func(records []byte) (err error) {
		full, err = m.coverRecords(b, records)
		return err
	})
	return full, err
}

// coverRecords is cover for the decompressed records of b.
func (m *keyMap) coverRecords(b Batch, records []byte) (full bool, err error) {
	start := m.end
	for r, err := range recordHeads(b, records) {
		switch {
		case err != nil:
			return false, err
		case r.key == nil || r.offset < start:
			continue
		case !m.put(r.key, r.offset):
			m.end = r.offset
			return true, nil
		}
	}
	m.end = b.Next()
	return false, nil
}

// put notes that key has a record at off. It is false, and nothing has changed,
// if the map has no room for one more key.
func (m *keyMap) put(key []byte, off Offset) bool {
	hash := m.hash(key)
	e := m.probe(hash)
	switch {
	case e == nil:
		return false
	case e.next != 0:
		e.next = max(e.next, off+1)
		return true
	case m.used == m.room:
		return false
	}
	*e = keyEntry{hash: hash, next: off + 1}
	m.used++
	return true
}

// find returns the last offset of key in the range.
func (m *keyMap) find(key []byte) (Offset, bool) {
	if m.used == 0 {
		return 0, false
	}
	e := m.probe(m.hash(key))
	return e.next - 1, e.next != 0
}

func (m *keyMap) hash(key []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(m.seeds[0], key), maphash.Bytes(m.seeds[1], key)}
}

// probe returns the entry of a hash, or the free one that it would take: there
// always is one, unless the map has no entries at all.
func (m *keyMap) probe(hash [2]uint64) *keyEntry {
	if len(m.entries) == 0 {
		return nil
	}
	at, _ := bits.Mul64(hash[0], uint64(len(m.entries)))
	for i := int(at); ; {
		e := &m.entries[i]
		if e.next == 0 || e.hash == hash {
			return e
		}
		if i++; i == len(m.entries) {
			i = 0
		}
	}
}
