package log

import (
	"encoding/binary"
	"fmt"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/samsalog/samsa/log/batchheader"
)

func TestOffsetMapEntrySizeConstantMatchesStructSize(t *testing.T) {
	require.EqualValues(t, keyOffsetEntrySize, unsafe.Sizeof(keyOffsetEntry{}))
}

func TestCompactionOffsetMapKeepsLastOffsetOfEachKey(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		limit := rapid.IntRange(0, 100*keyOffsetEntrySize).Draw(t, "limit")
		m := newKeyOffsetMap(limit, 0, 1000)
		require.LessOrEqual(t, len(m.entries)*keyOffsetEntrySize, limit)
		model := map[string]Offset{}
		for range rapid.IntRange(0, 200).Draw(t, "puts") {
			key := rapid.StringN(0, 2, 3).Draw(t, "key")
			off := Offset(rapid.IntRange(0, 999).Draw(t, "offset"))
			before, known := model[key]
			if m.put([]byte(key), off) {
				model[key] = max(off, before)
				continue
			}
			require.False(t, known, "updating an existing key always succeeds")
			require.Equal(t, len(m.entries)*3/4, len(model), "the map is full only at its load limit")
		}
		require.LessOrEqual(t, 4*m.keyCount, 3*len(m.entries))
		for key, want := range model {
			got, ok := m.lastOffsetOf([]byte(key))
			require.True(t, ok)
			require.Equal(t, want, got)
		}
		_, ok := m.lastOffsetOf([]byte("a key that was never put"))
		require.False(t, ok)
	})
}

func TestCompactionOffsetMapAllocatesNoMoreThanOffsetRangeNeeds(t *testing.T) {
	for _, span := range []Offset{0, 1, 2, 3, 4, 5, 100, 101, 102} {
		m := newKeyOffsetMap(1<<20, 50, 50+span)
		require.LessOrEqual(t, len(m.entries), int(span)*4/3+2)
		for i := range span {
			require.True(t, m.put(fmt.Append(nil, i), i), "span %d", span)
		}
	}
	require.Empty(t, newKeyOffsetMap(1<<20, 50, 40).entries[2:])
	require.Len(t, newKeyOffsetMap(10*keyOffsetEntrySize, 0, 1<<62).entries, 10)
	require.Len(t, newKeyOffsetMap(10*keyOffsetEntrySize, 0, 9).entries, 10, "the limit includes the free slots")
}

func TestCompactionOffsetMapComparesWholeKeyHash(t *testing.T) {
	m := newKeyOffsetMap(10*keyOffsetEntrySize, 0, 100)
	*m.findEntryByHash([2]uint64{1, 1}) = keyOffsetEntry{hash: [2]uint64{1, 1}, lastOffsetPlusOne: 1}
	require.Zero(t, *m.findEntryByHash([2]uint64{1, 2}))
	require.Zero(t, *m.findEntryByHash([2]uint64{2, 1}))
}

func TestCompactionOffsetMapDoesNotAllocatePerKey(t *testing.T) {
	m := newKeyOffsetMap(1<<20, 0, 1<<20)
	var key [8]byte
	require.Zero(t, testing.AllocsPerRun(10_000, func() {
		binary.BigEndian.PutUint64(key[:], binary.BigEndian.Uint64(key[:])+1)
		m.put(key[:], 1)
		m.lastOffsetOf(key[:])
	}))
}

func TestCompactionOffsetMapsUseDifferentHashSeeds(t *testing.T) {
	// Seeds must differ between maps, and between the two halves of a hash.
	a, b := newKeyOffsetMap(100, 0, 1), newKeyOffsetMap(100, 0, 1)
	key := []byte("key")
	require.NotEqual(t, a.hash(key), b.hash(key))
	require.NotEqual(t, a.hash(key)[0], a.hash(key)[1])
	require.Equal(t, a.hash(key), a.hash(key))
}

// keyedBatch builds a batch from records of the form "key=value". "key" alone is a tombstone, and
// "=value" has no key. Timestamps start at base and increase by one per record.
func keyedBatch(first Offset, epoch Epoch, base int64, records ...string) Batch {
	var b Builder
	for i, r := range records {
		key, value := splitRecord(r)
		b.Append(base+int64(i), key, value, []Header{{Key: "at", Value: fmt.Append(nil, first+Offset(i))}})
	}
	batch := b.Build()
	batch.Place(first, epoch)
	return batch
}

func splitRecord(r string) (key, value []byte) {
	for i := range r {
		if r[i] == '=' {
			if i == 0 {
				return nil, []byte(r[1:])
			}
			return []byte(r[:i]), []byte(r[i+1:])
		}
	}
	return []byte(r), nil
}

func TestCompactionOffsetMapAdvancesEndOffsetWithEachBatch(t *testing.T) {
	m := newKeyOffsetMap(1<<10, 1, 100)
	cover := func(b Batch) bool {
		full, err := m.addBatch(b, 1<<20)
		require.NoError(t, err)
		return full
	}
	find := func(key string) Offset {
		off, ok := m.lastOffsetOf([]byte(key))
		if !ok {
			return -1
		}
		return off
	}
	require.False(t, cover(keyedBatch(0, 1, 0, "before=1", "a=1", "=none", "b=1")))
	require.EqualValues(t, 4, m.endOffset)
	require.False(t, cover(keyedBatch(4, 1, 0, "a=2", "b")))
	for _, attrs := range []byte{batchheader.AttrControl, batchheader.AttrControl | batchheader.AttrTransactional} {
		b := keyedBatch(m.endOffset, 1, 0, "a=3", "c=3")
		b[batchheader.AttributesPos+1] = attrs
		require.False(t, cover(recomputeChecksum(b)))
	}
	require.EqualValues(t, 10, m.endOffset)
	require.Equal(t, []Offset{-1, 4, 5, -1}, []Offset{find("before"), find("a"), find("b"), find("c")})

	_, err := m.addBatch(keyedBatch(11, 1, 0, "a=5"), 1<<20)
	require.ErrorIs(t, err, ErrCorrupt, "gap")
	_, err = m.addBatch(keyedBatch(8, 1, 0, "a=5"), 1<<20)
	require.ErrorIs(t, err, ErrCorrupt, "a batch that was already added")
	_, err = m.addBatch(keyedBatch(9, 1, 0, "a=5"), 1<<20)
	require.ErrorIs(t, err, ErrCorrupt, "a batch that ends where the map does")
	damaged := keyedBatch(10, 1, 0, "a=5")
	damaged[BatchOverhead+5] ^= 1
	_, err = m.addBatch(damaged, 1<<20)
	require.ErrorIs(t, err, ErrCorrupt)
	for _, codec := range []byte{5, 7} {
		b := keyedBatch(10, 1, 0, "a=5")
		b[batchheader.AttributesPos+1] = codec
		_, err = m.addBatch(recomputeChecksum(b), 1<<20)
		require.ErrorIs(t, err, ErrUnsupported, "codec %d", codec)
	}
	require.Equal(t, []Offset{10, 4}, []Offset{m.endOffset, find("a")}, "rejected batches do not change the map")
}

func TestCompactionOffsetMapStopsMidBatchWhenFull(t *testing.T) {
	m := newKeyOffsetMap(4*keyOffsetEntrySize, 0, 100) // holds three keys
	b := keyedBatch(0, 1, 0, "a=1", "b=1", "a=2", "c=1", "b=2", "d=1", "a=3")
	full, err := m.addBatch(b, 1<<20)
	require.NoError(t, err)
	require.True(t, full)
	require.EqualValues(t, 5, m.endOffset)
	off, _ := m.lastOffsetOf([]byte("a"))
	require.EqualValues(t, 2, off)

	// The next pass resumes in the middle of the batch.
	m = newKeyOffsetMap(4*keyOffsetEntrySize, m.endOffset, 100)
	full, err = m.addBatch(b, 1<<20)
	require.NoError(t, err)
	require.False(t, full)
	require.EqualValues(t, 7, m.endOffset)
	_, ok := m.lastOffsetOf([]byte("c"))
	require.False(t, ok)

	m = newKeyOffsetMap(0, 0, 100)
	full, err = m.addBatch(b, 1<<20)
	require.NoError(t, err)
	require.True(t, full)
	require.Zero(t, m.endOffset)
}
