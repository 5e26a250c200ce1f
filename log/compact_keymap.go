package log

import (
	"context"
	"hash/maphash"
	"math/bits"
)

// A keyOffsetMap maps each key in a range of offsets to its last offset. A record is superseded if
// the map has a higher offset for its key.
//
// The map stores a 128-bit hash instead of the key, so an entry takes 24 bytes however long the key
// is. A hash collision would lose a record, so each map uses new, secret random seeds, which keeps
// clients from constructing collisions. For a hundred million keys, the probability of an
// accidental collision is below 2^-75. All memory is allocated up front.
type keyOffsetMap struct {
	// [startOffset, endOffset) is the range of offsets in the map. It starts at the first
	// uncompacted offset, and may end inside a batch if the map filled up there.
	startOffset, endOffset Offset

	hashSeeds [2]maphash.Seed
	entries   []keyOffsetEntry // open addressing, linear probing
	keyCount  int
	maxKeys   int // three quarters of entries, to keep probe sequences short

	decompressionBudget *decompressionBudget // decompression budget for the whole pass
}

type keyOffsetEntry struct {
	hash              [2]uint64
	lastOffsetPlusOne Offset // last offset of the key plus 1, or 0 if the entry is free
}

const keyOffsetEntrySize = 24

// newKeyOffsetMap returns an empty map of at most limit bytes for the keys from start on. It
// allocates no more than upTo-start records could need.
func newKeyOffsetMap(limit int, start, upTo Offset) *keyOffsetMap {
	slots := int64(max(limit, 0) / keyOffsetEntrySize)
	if span := int64(max(upTo-start, 0)); span < slots {
		slots = min(slots, span+span/3+2)
	}
	return &keyOffsetMap{
		startOffset: start, endOffset: start,
		hashSeeds: [2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()},
		entries:   make([]keyOffsetEntry, slots),
		maxKeys:   int(slots * 3 / 4),
	}
}

// addBatch adds the keys of b, which must contain m.endOffset, and advances m.endOffset past it. If
// the map fills up, full is true and m.endOffset stops at the first record that did not fit.
//
// b must not be aborted. limit is its maximum decompressed size.
func (m *keyOffsetMap) addBatch(b Batch, limit int) (full bool, err error) {
	if err := b.Check(); err != nil {
		return false, err
	}
	if b.First() > m.endOffset || b.Next() <= m.endOffset {
		return false, corruptBatchError("offset")
	}
	if !b.hasData() {
		m.endOffset = b.Next()
		return false, nil
	}
	err = m.decompressionBudget.withDecompressedRecords(context.Background(), b, limit, func(records []byte) (err error) {
		full, err = m.addRecords(b, records)
		return err
	})
	return full, err
}

// addRecords implements addBatch for the decompressed records of b.
func (m *keyOffsetMap) addRecords(b Batch, records []byte) (full bool, err error) {
	start := m.endOffset
	for r, err := range scanRecordMetadata(b, records) {
		switch {
		case err != nil:
			return false, err
		case r.key == nil || r.offset < start:
			continue
		case !m.put(r.key, r.offset):
			m.endOffset = r.offset
			return true, nil
		}
	}
	m.endOffset = b.Next()
	return false, nil
}

// put records that key occurs at off. It returns false, changing nothing, if the key is new and the
// map is full.
func (m *keyOffsetMap) put(key []byte, off Offset) bool {
	hash := m.hash(key)
	e := m.findEntryByHash(hash)
	switch {
	case e == nil:
		return false
	case e.lastOffsetPlusOne != 0:
		e.lastOffsetPlusOne = max(e.lastOffsetPlusOne, off+1)
		return true
	case m.keyCount == m.maxKeys:
		return false
	}
	*e = keyOffsetEntry{hash: hash, lastOffsetPlusOne: off + 1}
	m.keyCount++
	return true
}

// clear removes all keys, and keeps the range of offsets.
func (m *keyOffsetMap) clear() {
	clear(m.entries)
	m.keyCount = 0
}

// lastOffsetOf returns the last offset of key in the range.
func (m *keyOffsetMap) lastOffsetOf(key []byte) (Offset, bool) {
	if m.keyCount == 0 {
		return 0, false
	}
	e := m.findEntryByHash(m.hash(key))
	return e.lastOffsetPlusOne - 1, e.lastOffsetPlusOne != 0
}

func (m *keyOffsetMap) hash(key []byte) [2]uint64 {
	return [2]uint64{maphash.Bytes(m.hashSeeds[0], key), maphash.Bytes(m.hashSeeds[1], key)}
}

// findEntryByHash returns the entry for hash, or the free entry where it belongs. It returns nil
// only if the map has no entries at all.
func (m *keyOffsetMap) findEntryByHash(hash [2]uint64) *keyOffsetEntry {
	if len(m.entries) == 0 {
		return nil
	}
	at, _ := bits.Mul64(hash[0], uint64(len(m.entries)))
	for i := int(at); ; {
		e := &m.entries[i]
		if e.lastOffsetPlusOne == 0 || e.hash == hash {
			return e
		}
		if i++; i == len(m.entries) {
			i = 0
		}
	}
}
