package log

import (
	"encoding/binary"
	"encoding/hex"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// goldenTransactions returns a table with a dropped abort, a listed abort whose marker is not
// confirmed, and an open transaction.
func goldenTransactions() *producerTable {
	t := newProducerTable()
	for i, b := range []Batch{
		withAttrs(clientBatchAt(10, 7, 1, 0, 1), batchheader.AttrTransactional), markerAt(11, Marker{ProducerID: 7, ProducerEpoch: 1, Serial: 4}, 900),
		withAttrs(clientBatchAt(20, 7, 2, 0, 2), batchheader.AttrTransactional), withAttrs(clientBatchAt(22, 8, 0, 0, 1), batchheader.AttrTransactional),
		markerAt(23, Marker{ProducerID: 7, ProducerEpoch: 2, Serial: 5}, 901),
	} {
		t.applyBatch(b, int64(1000+i))
	}
	t.transactions.stable(20)
	t.transactions.aborted.dropBelow(16, 16)
	return t
}

func TestTransactionEncodingsMatchGoldenFiles(t *testing.T) {
	table := goldenTransactions()
	payload, file := table.encode(goldenSnapshotOffset), table.transactions.aborted.encodeFile()
	require.Equal(t, readGoldenHex(t, "snapshot-3"), hex.EncodeToString(encodeSmallFile(snapshotMagic, snapshotVersionOf(payload), payload)))
	require.Equal(t, readGoldenHex(t, "aborted-1"), hex.EncodeToString(file))
	require.Equal(t, readGoldenHex(t, "marker"), hex.EncodeToString(markerAt(23, Marker{ProducerID: 7, ProducerEpoch: 2, Serial: 5, Commit: true}, 901)))

	back, err := decodeProducerSnapshot(payload, goldenSnapshotOffset)
	require.NoError(t, err)
	f, err := decodeAbortedFile(file)
	require.NoError(t, err)
	require.True(t, f.restore(&back.transactions.aborted))
	table.transactions.changedBelow, table.transactions.aborted.saved = goldenSnapshotOffset, 1
	require.Equal(t, table.transactions, back.transactions)
}

func TestSnapshotOfLogWithoutTransactionsKeepsVersion2(t *testing.T) {
	require.EqualValues(t, 2, snapshotVersionOf(tableWithBatches(clientBatchAt(0, 7, 0, 0, 1)).encode(1)))
}

func TestNoChangeToAbortedFileMatchesItsSnapshot(t *testing.T) {
	want := goldenTransactions().transactions.aborted
	file := want.encodeFile()
	for i := range file {
		flipped := slices.Clone(file)
		flipped[i] ^= 1
		for _, b := range [][]byte{flipped, file[:i]} {
			f, _ := decodeAbortedFile(b)
			require.False(t, f.restore(&abortList{end: want.end}), "byte %d", i)
		}
	}
	f, err := decodeAbortedFile(append(file, "a torn entry"...))
	require.NoError(t, err)
	require.True(t, f.restore(&abortList{end: want.end}))

	_, err = decodeAbortedFile(encodeSmallFile(abortedFileMagic, abortedFileVersion+1, make([]byte, abortPositionSize)))
	require.ErrorIs(t, err, ErrNewer)
}

func FuzzAbortedFile(f *testing.F) {
	a := goldenTransactions().transactions.aborted
	f.Add(a.encodeFile()[smallFileHeaderSize:], uint8(1))
	f.Fuzz(func(t *testing.T, b []byte, n uint8) {
		at := min(len(b), abortPositionSize)
		b = append(encodeSmallFile(abortedFileMagic, abortedFileVersion, b[:at]), b[at:]...)
		file, err := decodeAbortedFile(b)
		if err != nil {
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		size := min(int(n), len(file.entries)/abortedEntrySize) * abortedEntrySize
		list := abortList{end: file.base.advance(file.entries[:size]), completeFrom: file.completeFrom}
		if list.end.count > 0 && file.restore(&list) {
			require.Equal(t, b[:abortedFileHeaderSize+size], list.encodeFile())
			list.contains(int64(binary.BigEndian.Uint64(b[len(b)-8:])), 21)
			list.dropBelow(22, 0)
		}
	})
}
