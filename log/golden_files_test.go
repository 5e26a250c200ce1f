package log

import (
	"encoding/hex"
	"testing"

	"github.com/stretchr/testify/require"
)

// These tests pin the formats of the small files and the indexes. If one fails, bump the version of
// that format and add a new file to testdata/golden. Never change an existing golden file.

// goldenCheckpointSlots returns the checkpoint slots of a log that had no producers yet when the
// older slot was written.
func goldenCheckpointSlots() (even, odd checkpointSlot) {
	even = checkpointSlot{
		sequence: 8, flushedEnd: 1_000_000, recoveryPoint: 999_900, recoveryFilePos: 4_096, hasProducerState: true,
		digest: segmentDigest{0x01020304, 1_700_000_000_000, 99_000}, indexChecksums: indexChecksums{offsetIndexCRC: 0x11121314, timeIndexCRC: 0x21222324},
	}
	odd = emptyLogCheckpoint(999_900)
	odd.sequence, odd.flushedEnd = 7, 999_950
	odd.indexChecksums = indexChecksums{offsetIndexCRC: noIndexChecksum, timeIndexCRC: noIndexChecksum}
	return even, odd
}

func TestFlushCheckpointEncodingMatchesGoldenFile(t *testing.T) {
	even, odd := goldenCheckpointSlots()
	fsys := NewMemFS()
	f, err := fsys.Create(checkpointFileName)
	require.NoError(t, err)
	require.NoError(t, f.Truncate(2*checkpointSlotStride))
	w := checkpointFile{file: f, lastSlot: checkpointSlot{sequence: 6}, syncedSequence: 6}
	for _, s := range []checkpointSlot{odd, even} {
		s.sequence = 0 // write assigns the sequence
		require.NoError(t, w.write(s))
		require.NoError(t, w.sync(w.syncedAt))
	}
	got, err := readWholeFile(fsys, checkpointFileName, 1<<20)
	require.NoError(t, err)

	want, err := hex.DecodeString(readGoldenHex(t, "flushed-1"))
	require.NoError(t, err)
	require.Len(t, want, 2*checkpointSlotSize, "the golden file omits the padding after each slot")
	gap := make([]byte, checkpointSlotStride-checkpointSlotSize)
	require.Equal(t, hex.EncodeToString(want[:checkpointSlotSize])+hex.EncodeToString(gap)+
		hex.EncodeToString(want[checkpointSlotSize:])+hex.EncodeToString(gap), hex.EncodeToString(got))

	for i, s := range []checkpointSlot{even, odd} {
		back, err := parseCheckpointSlot(want[i*checkpointSlotSize:])
		require.NoError(t, err)
		require.Equal(t, s, back)
	}
	newest, err := parseNewestCheckpointSlot(got)
	require.NoError(t, err)
	require.Equal(t, even, newest)
}

func TestMetadataFileEncodingsMatchGoldenFiles(t *testing.T) {
	e := epochCache{{1, 0}, {4, 700}}
	sum := &segmentSeal{
		baseOffset: 70_000, endOffset: 71_000, size: 4_438, digest: segmentDigest{0x01020304, 1_700_000_001_039, 43},
		indexChecksums: indexChecksums{offsetIndexCRC: 0x11121314, timeIndexCRC: 0x21222324},
	}
	taken := logBounds{startOffset: 70_000, tombstonesRemovedBelow: 70_500, compactedBelow: 71_000, nextDeleteHorizon: 1_700_000_000_000}
	reset := logBounds{startOffset: 5, tombstonesRemovedBelow: 70_500, nextDeleteHorizon: noDeleteHorizon, resetPending: true}
	for _, c := range []struct {
		name    string // name of the golden file
		file    string
		magic   uint32
		version uint16
		payload []byte
		back    func(b []byte) (any, error)
		want    any
	}{
		{"small-file", "f", 0x01020304, 5, []byte("payload"), func(b []byte) (any, error) { return string(b), nil }, "payload"},
		{"leader-epoch-checkpoint-1", epochCheckpointFileName, epochCheckpointMagic, epochCheckpointVersion, e.encode(), func(b []byte) (any, error) { return decodeEpochs(b) }, e},
		{"sum-1", "s" + segmentSealSuffix, segmentSealMagic, segmentSealVersion, sum.encode(), func(b []byte) (any, error) { return decodeSegmentSeal(b, "s") }, sum},
		{"bounds-1", boundsFileName, boundsFileMagic, taken.formatVersion(), taken.encode(), func(b []byte) (any, error) { return decodeLogBounds(b) }, taken},
		{"bounds-reset-1", boundsFileName, boundsFileMagic, reset.formatVersion(), reset.encode(), func(b []byte) (any, error) { return decodeLogBounds(b) }, reset},
		{"lost-1", dataLossMarkerFileName, dataLossMarkerMagic, dataLossMarkerVersion, nil, func(b []byte) (any, error) { return len(b), nil }, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys := NewMemFS()
			require.NoError(t, WriteFile(fsys, c.file, c.magic, c.version, c.payload))
			got, err := readWholeFile(fsys, c.file, 1<<20)
			require.NoError(t, err)
			require.Equal(t, readGoldenHex(t, c.name), hex.EncodeToString(got))
			require.NoError(t, writeSmallFileUnsynced(fsys, c.file, c.magic, c.version, c.payload))
			again, err := readWholeFile(fsys, c.file, 1<<20)
			require.NoError(t, err)
			require.Equal(t, got, again)

			payload, err := ReadFile(fsys, c.file, c.magic, c.version)
			require.NoError(t, err)
			back, err := c.back(payload)
			require.NoError(t, err)
			require.Equal(t, c.want, back)
		})
	}
}

func TestIndexEncodingsMatchGoldenFiles(t *testing.T) {
	entries := []offsetIndexEntry{{9, 4_096}, {20, 8_192}, {1<<31 - 1, 1<<31 - 1}}
	require.Equal(t, readGoldenHex(t, "index"), hex.EncodeToString(appendOffsetIndexEntries(nil, entries)))
	b, err := hex.DecodeString(readGoldenHex(t, "index"))
	require.NoError(t, err)
	require.Equal(t, entries, parseOffsetIndexEntries(b, 1<<31))

	times := []timeIndexEntry{{-5, 3}, {1_700_000_000_000, 20}, {1<<63 - 1, 1<<31 - 1}}
	require.Equal(t, readGoldenHex(t, "timeindex"), hex.EncodeToString(appendTimeIndexEntries(nil, times)))
	b, err = hex.DecodeString(readGoldenHex(t, "timeindex"))
	require.NoError(t, err)
	require.Equal(t, times, parseTimeIndexEntries(b, 1<<31))
}

// readWholeFile rejects a file that exceeds the size limit, whatever its contents.
func TestReadingFileAboveSizeLimitFails(t *testing.T) {
	fsys := NewMemFS()
	f, err := fsys.Create("f")
	require.NoError(t, err)
	_, err = f.WriteAt([]byte("0123456789"), 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
	b, err := readWholeFile(fsys, "f", 10)
	require.NoError(t, err)
	require.Equal(t, "0123456789", string(b))
	_, err = readWholeFile(fsys, "f", 9)
	require.ErrorIs(t, err, ErrCorrupt)
	b, err = readFilePrefix(fsys, "f", 4)
	require.NoError(t, err)
	require.Equal(t, "0123", string(b))
}
