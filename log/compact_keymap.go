package log

import (
	"context"
	"hash/maphash"
	"math/bits"
)

// A keyMap maps each key in a range of offsets to its last offset. A record is superseded if the
// map has a higher offset for its key.
//
// The map stores a 128-bit hash instead of the key, so an entry takes 24 bytes however long the key
// is. A hash collision would lose a record, so each map uses new, secret random seeds, which keeps
// clients from constructing collisions. For a hundred million keys, the probability of an
// accidental collision is below 2^-75. All memory is allocated up front.
type keyMap struct {
	// [start, end) is the range of offsets in the map. It starts at the first uncompacted offset,
	// and may end inside a batch if the map filled up there.
	start, end Offset

	seeds   [2]maphash.Seed
	entries []keyEntry // open addressing, linear probing
	used    int
	maxKeys int // three quarters of entries, to keep probe sequences short

	inflateBudget *inflateBudget // decompression budget for the whole pass
}

type keyEntry struct {
	hash [2]uint64
	next Offset // last offset of the key plus 1, or 0 if the entry is free
}

const keyEntrySize = 24

// newKeyMap returns an empty map of at most limit bytes for the keys from start on. It allocates no
// more than upTo-start records could need.
func newKeyMap(limit int, start, upTo Offset) *keyMap {
	slots := int64(max(limit, 0) / keyEntrySize)
	if span := int64(max(upTo-start, 0)); span < slots {
		slots = min(slots, span+span/3+2)
	}
	return &keyMap{
		start: start, end: start,
		seeds:   [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		entries: make([]keyEntry, slots),
		maxKeys: int(slots * 3 / 4),
	}
}

// addBatch adds the keys of b, which must contain m.end, and advances m.end past it. If the map
// fills up, full is true and m.end stops at the first record that did not fit. The pass then
// compacts up to there, and the next pass continues.
//
// Transactional batches supersede nothing, because the log does not know which transactions were
// aborted, and control records have no user keys. limit is the maximum decompressed size of b.
func (m *keyMap) addBatch(b Batch, limit int) (full bool, err error) {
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
	err = m.inflateBudget.withRecords(context.Background(), b, limit, func(records []byte) (err error) {
		full, err = m.addRecords(b, records)
		return err
	})
	return full, err
}

// addRecords implements addBatch for the decompressed records of b.
func (m *keyMap) addRecords(b Batch, records []byte) (full bool, err error) {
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

// put records that key occurs at off. It returns false, changing nothing, if the key is new and the
// map is full.
func (m *keyMap) put(key []byte, off Offset) bool {
	hash := m.hash(key)
	e := m.probe(hash)
	switch {
	case e == nil:
		return false
	case e.next != 0:
		e.next = max(e.next, off+1)
		return true
	case m.used == m.maxKeys:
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

// probe returns the entry for hash, or the free entry where it belongs. It returns nil only if the
// map has no entries at all.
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
