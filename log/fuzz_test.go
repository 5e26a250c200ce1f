package log

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/internal/compress"
)

// Most of these targets give their input a valid checksum, or bypass the checksum. Random
// corruption would fail that check, but deliberately crafted input would pass it.

// fuzzDecompressionLimit is a decompression limit small enough for fuzzed inputs to reach.
const fuzzDecompressionLimit = 1 << 16

func FuzzInflate(f *testing.F) {
	for _, codec := range codecs {
		whole, _ := compressIfSmaller(codec, nil, bytes.Repeat(sampleJSONValue(1), 20))
		f.Add(uint8(codec), whole)
	}
	f.Fuzz(func(t *testing.T, codec uint8, data []byte) {
		c := Compression(codec % 8)
		out, err := decompress(c, data, fuzzDecompressionLimit)
		switch {
		case c == NoCompression:
			require.Equal(t, data, out)
			return
		case c.Check() != nil:
			require.ErrorIs(t, err, ErrUnsupported)
			return
		case err != nil:
			require.True(t, isEither(err, ErrCorrupt, ErrTooLarge), "%v", err)
			require.Nil(t, out)
			return
		}
		require.LessOrEqual(t, len(out), fuzzDecompressionLimit)
		again, err := decompressInto(make([]byte, 0, 100), c, data, len(out))
		require.NoError(t, err, "the limit is exact")
		require.True(t, bytes.Equal(out, again))
		if compressed, smaller := compressIfSmaller(c, nil, out); smaller {
			again, err = decompress(c, compressed, len(out))
			require.NoError(t, err)
			require.True(t, bytes.Equal(out, again))
		}
	})
}

func FuzzDeflate(f *testing.F) {
	f.Add(uint8(Zstd), bytes.Repeat(sampleJSONValue(1), 20), uint16(3))
	f.Fuzz(func(t *testing.T, codec uint8, data []byte, times uint16) {
		c := Compression(codec % 8)
		data = bytes.Repeat(data, min(int(times), (1<<20)/max(len(data), 1)))
		compressed, smaller := compressIfSmaller(c, []byte("head"), data)
		if !smaller {
			require.Equal(t, "head", string(compressed))
			return
		}
		require.Less(t, len(compressed)-4, len(data))
		out, err := decompress(c, compressed[4:], len(data))
		require.NoError(t, err)
		require.True(t, bytes.Equal(data, out))
	})
}

// FuzzCompressedBatch compresses arbitrary bytes as the records of a batch. Records and
// CheckRecords must give the same results as for the uncompressed batch.
func FuzzCompressedBatch(f *testing.F) {
	g := goldenBatch()
	f.Add(uint8(Gzip), uint16(3), []byte(g[BatchOverhead:]))
	f.Add(uint8(Snappy), uint16(2), []byte(g[BatchOverhead:]))
	f.Add(uint8(Zstd), uint16(0), []byte{})
	f.Fuzz(func(t *testing.T, codec uint8, count uint16, section []byte) {
		c := codecs[int(codec)%len(codecs)]
		compressed, err := compressAlways(c, section)
		require.NoError(t, err)
		if count == 0 {
			require.NoError(t, emptyBatch(5, 9, 1, uint16(codec%8)).Check())
			return
		}
		plain, small := batchWithPayload(NoCompression, int(count), section), batchWithPayload(c, int(count), compressed)
		require.NoError(t, small.Check())
		require.Equal(t, plain.CheckRecords(), small.CheckRecords())
		var want []Record
		var fault error
		for r, err := range plain.Records() {
			if fault = err; err == nil {
				want = append(want, r)
			}
		}
		var got []Record
		for r, err := range small.Records() {
			if err != nil {
				require.Equal(t, fault, err)
				continue
			}
			got = append(got, r)
		}
		require.Equal(t, want, got)
	})
}

// compressAlways is like compressIfSmaller, but compresses even if the result is not smaller.
func compressAlways(c Compression, section []byte) ([]byte, error) {
	switch c {
	case Gzip:
		return compress.EncodeGzip(nil, section)
	case Zstd:
		return compress.EncodeZstd(nil, section)
	case LZ4:
		return compress.EncodeLZ4(nil, section), nil
	default:
		return compress.EncodeSnappy(nil, section), nil
	}
}

func FuzzSmallFile(f *testing.F) {
	fsys := NewMemFS()
	require.NoError(f, WriteFile(fsys, "f", 7, 2, []byte("payload")))
	whole, err := readWholeFile(fsys, "f", 1<<20)
	require.NoError(f, err)
	f.Add(whole, true)
	f.Fuzz(func(t *testing.T, data []byte, validChecksum bool) {
		data = bytes.Clone(data)
		if validChecksum && len(data) >= smallFileHeaderSize {
			binary.BigEndian.PutUint32(data[smallFileCRCPos:], smallFileChecksum(data))
		}
		fsys := NewMemFS()
		putFile(t, fsys, "f", data)
		payload, err := ReadFile(fsys, "f", 7, 2)
		if err != nil {
			require.True(t, isEither(err, ErrCorrupt, ErrNewer), "%v", err)
			return
		}
		version := uint16(data[4])<<8 | uint16(data[5])
		require.LessOrEqual(t, version, uint16(2))
		require.NoError(t, WriteFile(fsys, "f", 7, version, payload))
		again, err := readWholeFile(fsys, "f", 1<<30)
		require.NoError(t, err)
		require.Equal(t, data, again)
	})
}

func FuzzIndex(f *testing.F) {
	f.Add([]byte{0, 0, 0, 9, 0, 0, 16, 0, 0, 0, 0, 20, 0, 0, 32, 0}, int64(9000))
	f.Fuzz(func(t *testing.T, data []byte, size int64) {
		entries := parseOffsetIndexEntries(data, size)
		require.Equal(t, string(data[:len(entries)*offsetIndexEntrySize]), string(appendOffsetIndexEntries(nil, entries)))
		last := offsetIndexEntry{-1, 0}
		for _, e := range entries {
			require.Greater(t, e.relativeOffset, last.relativeOffset)
			require.Greater(t, e.position, last.position)
			require.Less(t, int64(e.position), size)
			last = e
			found, ok := findOffsetIndexEntry(entries, 100, 100+Offset(e.relativeOffset))
			require.True(t, ok)
			require.Equal(t, e, found)
		}
	})
}

func FuzzTimeIndex(f *testing.F) {
	f.Add(appendTimeIndexEntries(nil, []timeIndexEntry{{-5, 3}, {1_700_000_000_000, 90}}), int64(200))
	f.Fuzz(func(t *testing.T, data []byte, below int64) {
		times := parseTimeIndexEntries(data, below)
		require.Equal(t, string(data[:len(times)*timeIndexEntrySize]), string(appendTimeIndexEntries(nil, times)))
		last := timeIndexEntry{noTimestamp, -1}
		for _, e := range times {
			require.Greater(t, e.timestamp, last.timestamp)
			require.Greater(t, e.relativeOffset, last.relativeOffset)
			require.Less(t, int64(e.relativeOffset), below)
			require.Equal(t, 100+Offset(last.relativeOffset), searchTimeIndex(times, 100, e.timestamp), "the search starts at the previous entry")
			last = e
		}
	})
}

func FuzzSeal(f *testing.F) {
	f.Add((&segmentSeal{baseOffset: 5, endOffset: 9, size: 100, digest: segmentDigest{7, 8, 3}, indexChecksums: indexChecksums{offsetIndexCRC: 1, timeIndexCRC: 2}}).encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		s, err := decodeSegmentSeal(data, "x.sum")
		if err != nil {
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		require.Equal(t, string(data), string(s.encode()))
	})
}

func FuzzBounds(f *testing.F) {
	f.Add(logBounds{startOffset: 1, tombstonesRemovedBelow: 2, compactedBelow: 3, nextDeleteHorizon: noDeleteHorizon, resetPending: true}.encode())
	f.Fuzz(func(t *testing.T, data []byte) {
		b, err := decodeLogBounds(data)
		if err != nil {
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		require.Equal(t, string(data), string(b.encode()))
	})
}

func isEither(err error, a, b error) bool { return errors.Is(err, a) || errors.Is(err, b) }

func putFile(t *testing.T, fsys FS, name string, data []byte) {
	t.Helper()
	f, err := fsys.Create(name)
	require.NoError(t, err)
	_, err = f.WriteAt(data, 0)
	require.NoError(t, err)
	require.NoError(t, f.Close())
}
