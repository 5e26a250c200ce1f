package log

import (
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// goldenProducers returns three producers: one with a full window whose sequence has wrapped
// around, one with an empty window, and one with an open transaction.
func goldenProducers() *producerTable {
	t := newProducerTable()
	for i := range int32(6) {
		t.applyBatch(clientBatchAt(Offset(i)*10, 9, 1, addSequence(math.MaxInt32-4, 2*i), 2), 1_000+int64(i))
	}
	var end Builder
	end.Append(50, []byte{0, 0, 0, 1}, []byte{0, 0, 0, 0, 0, 4}, nil)
	marker := withAttrs(withProducer(end.Build(), 3, 8, -1), batchheader.AttrControl|batchheader.AttrTransactional)
	marker.Place(70, 1)
	t.applyBatch(marker, 2_000)
	t.applyBatch(withAttrs(clientBatchAt(80, 1<<40, 0, 0, 3), batchheader.AttrTransactional), 3_000)
	t.markMayMissProducers()
	t.entries[1].coordinatorEpoch, t.transactions = 4, nil // as the releases without transactions left it
	return t
}

const goldenSnapshotOffset = 90

// The golden file pins the format that existing logs contain. If this test fails, bump
// snapshotVersion and add a new file. Never change an existing one.
func TestProducerSnapshotEncodingMatchesGoldenFile(t *testing.T) {
	payload := goldenProducers().encode(goldenSnapshotOffset)
	fsys := NewMemFS()
	name := snapshotPath("", goldenSnapshotOffset)
	require.Equal(t, "00000000000000000090.snapshot", name)
	require.NoError(t, WriteFile(fsys, name, snapshotMagic, snapshotVersion, payload))
	got, err := readWholeFile(fsys, name, 1<<20)
	require.NoError(t, err)
	require.Equal(t, readGoldenHex(t, "snapshot-2"), hex.EncodeToString(got))

	back, err := ReadFile(fsys, name, snapshotMagic, snapshotVersion)
	require.NoError(t, err)
	table, err := decodeProducerSnapshot(back, goldenSnapshotOffset)
	require.NoError(t, err)
	require.Equal(t, payload, table.encode(goldenSnapshotOffset))
	require.True(t, table.mayMissProducers)
	require.Equal(t, 3, table.count())
	first, duplicate, err := table.checkSequence(clientBatch(9, 1, math.MaxInt32-2, 2))
	require.NoError(t, err)
	require.True(t, duplicate)
	require.EqualValues(t, 10, first)
	_, _, err = table.checkSequence(clientBatch(9, 1, 7, 2))
	require.NoError(t, err)
}

func TestEmptyProducerSnapshotRoundTrip(t *testing.T) {
	table, err := decodeProducerSnapshot(newProducerTable().encode(0), 0)
	require.NoError(t, err)
	require.Zero(t, table.count())
	require.False(t, table.mayMissProducers)
}

func TestProducerSnapshotPreservesLRUOrder(t *testing.T) {
	table := tableWithBatches(clientBatchAt(0, 1, 0, 0, 1), clientBatchAt(1, 2, 0, 0, 1), clientBatchAt(2, 3, 0, 0, 1), clientBatchAt(3, 1, 0, 1, 1))
	back, err := decodeProducerSnapshot(table.encode(4), 4)
	require.NoError(t, err)
	var ids []int64
	for i := back.lruOldest; i >= 0; i = back.entries[i].lruNewer {
		ids = append(ids, back.entries[i].id)
	}
	require.Equal(t, []int64{2, 3, 1}, ids)
}

func TestInvalidProducerSnapshotIsRejected(t *testing.T) {
	golden := goldenProducers().encode(goldenSnapshotOffset)
	const full = snapshotHeaderSize                                           // position of the producer with a full window
	const empty = full + snapshotProducerEntrySize + 5*snapshotBatchEntrySize // position of the producer without batches
	const open = empty + snapshotProducerEntrySize                            // position of the producer with a transaction
	put8 := func(at int, v int64) func(b []byte) []byte {
		return func(b []byte) []byte {
			binary.BigEndian.PutUint64(b[at:], uint64(v))
			return b
		}
	}
	put1 := func(at int, v byte) func(b []byte) []byte {
		return func(b []byte) []byte { b[at] = v; return b }
	}
	for name, change := range map[string]func(b []byte) []byte{
		"with another offset":                           put8(0, goldenSnapshotOffset+1),
		"with an unknown flag":                          put1(9, 4),
		"with the flag of version 3 alone":              put1(9, 2),
		"with an unknown flag in the high byte":         put1(8, 1),
		"with more producers than there are":            put1(13, 4),
		"with a count beyond its length":                put1(10, 0xff),
		"with fewer producers than there are":           put1(13, 2),
		"with trailing bytes":                           func(b []byte) []byte { return append(b, 0) },
		"with bytes missing":                            func(b []byte) []byte { return b[:len(b)-1] },
		"with a truncated header":                       func(b []byte) []byte { return b[:snapshotHeaderSize-1] },
		"with a negative id":                            put8(full, -1),
		"with one id twice":                             put8(empty, 9),
		"with six batches":                              put1(full+30, 6),
		"with a negative transaction offset":            put8(open+14, -2),
		"with a transaction beyond the snapshot offset": put8(open+14, goldenSnapshotOffset),
		"with a negative sequence":                      put8(full+snapshotProducerEntrySize, -1<<32),                  // sequences -1 to 0
		"with a negative last sequence":                 put8(full+snapshotProducerEntrySize, math.MaxInt32<<32|1<<31), // sequences 2^31-1 to -2^31
		"with a negative batch offset":                  put8(full+snapshotProducerEntrySize+8, -1),
		"with a batch that begins before 0":             put8(full+snapshotProducerEntrySize+8, 0),
		"with batches out of order":                     put8(full+snapshotProducerEntrySize+8, 21),
		"with a batch beyond the snapshot offset":       put8(full+snapshotProducerEntrySize+4*snapshotBatchEntrySize+8, goldenSnapshotOffset),
	} {
		t.Run(name, func(t *testing.T) {
			_, err := decodeProducerSnapshot(change(append([]byte(nil), golden...)), goldenSnapshotOffset)
			require.ErrorIs(t, err, ErrCorrupt)
			require.ErrorContains(t, err, "00000000000000000090.snapshot")
		})
	}
	for n := range len(golden) {
		_, err := decodeProducerSnapshot(golden[:n], goldenSnapshotOffset)
		require.ErrorIs(t, err, ErrCorrupt, "%d bytes", n)
	}
}

func TestOversizedSnapshotKeepsMostRecentProducers(t *testing.T) {
	table := newProducerTable()
	for id := range int64(maxProducers) {
		table.applyBatch(clientBatchAt(Offset(id), id, 0, 0, 1), 1000)
	}
	b := table.encode(maxProducers + 1)
	one := tableWithBatches(clientBatchAt(maxProducers, maxProducers, 0, 0, 1)).encode(maxProducers + 1)
	b = append(b, one[snapshotHeaderSize:]...)
	binary.BigEndian.PutUint32(b[10:], maxProducers+1)
	back, err := decodeProducerSnapshot(b, maxProducers+1)
	require.NoError(t, err)
	require.Equal(t, maxProducers, back.count())
	require.True(t, back.mayMissProducers)
	_, known := back.indexByID[0]
	require.False(t, known)
	_, known = back.indexByID[maxProducers]
	require.True(t, known)
}

func FuzzProducers(f *testing.F) {
	f.Add(goldenProducers().encode(goldenSnapshotOffset))
	f.Add(newProducerTable().encode(0))
	f.Add(goldenTransactions().encode(goldenSnapshotOffset))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) < 8 {
			return
		}
		at := Offset(binary.BigEndian.Uint64(b))
		table, err := decodeProducerSnapshot(b, at)
		if err != nil {
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		if binary.BigEndian.Uint32(b[10:]) <= maxProducers {
			require.Equal(t, b, table.encode(at))
		}
		for id := range table.indexByID {
			_, _, _ = table.checkSequence(clientBatch(id, 0, 0, 1))
		}
		if s := table.transactions; s != nil && at >= 0 {
			for _, o := range slices.Clone(s.open) {
				table.applyBatch(markerAt(at, Marker{ProducerID: o.producerID}, 0), 0)
			}
			require.Empty(t, s.open)
		}
		table.truncateEnd(at / 2)
		table.expireIdleProducers(0, 0)
	})
}
