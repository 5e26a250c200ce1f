package main

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/samsalog/samsa/log"
	"github.com/stretchr/testify/require"
)

// buildSegment returns a segment of consecutive batches. Each element of counts is the number of
// records in one batch.
func buildSegment(first log.Offset, epoch log.Epoch, counts ...int) []byte {
	var data []byte
	for _, count := range counts {
		var b log.Builder
		for i := range count {
			var key []byte
			if i%3 != 0 {
				key = fmt.Appendf(nil, "zone %d", i)
			}
			b.Append(1_000_000-int64(i%5), key, bytes.Repeat([]byte("v"), i*7%300), []log.Header{{Key: "ride", Value: []byte("1/2")}, {Key: "", Value: nil}})
		}
		batch := b.Build()
		batch.Place(first, epoch)
		data = append(data, batch...)
		first += log.Offset(count)
	}
	return data
}

// The batch is encoded by hand, so the test fails even if the decoder and package log share a bug.
func TestDecodeAcceptsHandEncodedBatch(t *testing.T) {
	data, err := hex.DecodeString("0000000000000005" + // base offset
		"0000003e" + // length: 49 bytes of header and 13 of record
		"00000003" + "02" + "f681f100" + // epoch, magic, checksum
		"0000" + "00000000" + // attributes, last offset delta
		"0000000000000010" + "0000000000000010" + // base and maximum timestamp
		"ffffffffffffffff" + "ffff" + "ffffffff" + // producer ID, producer epoch, base sequence
		"00000001" + // record count
		"18" + "000000" + "026b" + "047677" + "02" + "0268" + "01") // key "k", value "vw", header "h" with a null value
	require.NoError(t, err)
	sum, err := decodeSegment(data, 5)
	require.NoError(t, err)
	require.Equal(t, segmentSummary{batches: 1, records: 1, firstOffset: 5, nextOffset: 6, bytes: len(data)}, sum)
}

func TestDecodeAcceptsBatchesWrittenBySamsa(t *testing.T) {
	data := buildSegment(40, 2, 1, 100, 3)
	sum, err := decodeSegment(slices.Concat(data, make([]byte, 5000)), 40)
	require.NoError(t, err)
	require.Equal(t, segmentSummary{batches: 3, records: 104, firstOffset: 40, nextOffset: 144, bytes: len(data), padding: 5000}, sum)
	require.Equal(t, fmt.Sprintf("3 batches, 104 records, offsets 40 to 143, %d bytes, 5000 zeros", len(data)), sum.String())
}

func TestDecodeAcceptsLogAppendTime(t *testing.T) {
	sum, err := decodeSegment(log.Batch(buildSegment(0, 0, 3)).WithAppendTime(5), 0)
	require.NoError(t, err)
	require.Equal(t, 3, sum.records)
}

func TestDecodeAcceptsEmptySegment(t *testing.T) {
	for _, data := range [][]byte{nil, make([]byte, 100)} {
		sum, err := decodeSegment(data, 7)
		require.NoError(t, err)
		require.Zero(t, sum.batches)
	}
}

// Every byte either has only one valid value or is covered by the checksum. The exception is the
// leader epoch, which may have any value as long as it does not decrease.
func TestDecodeDetectsEveryCorruptedByte(t *testing.T) {
	data := append(buildSegment(40, 2, 2, 4), make([]byte, 64)...)
	second := len(buildSegment(40, 2, 2))
	for at := range data {
		if at/4 == leaderEpochPos/4 || at >= second+leaderEpochPos && at < second+leaderEpochPos+4 {
			continue
		}
		bad := slices.Clone(data)
		bad[at] ^= 0x10
		_, err := decodeSegment(bad, 40)
		require.Error(t, err, "byte %d", at)
	}
}

func TestDecodeDetectsEveryTruncation(t *testing.T) {
	data := buildSegment(40, 2, 2, 4)
	second := len(buildSegment(40, 2, 2))
	for size := range data {
		if size < 8 || size >= second && size < second+8 {
			continue // The leading zeros of a base offset are valid as padding.
		}
		_, err := decodeSegment(data[:size], 40)
		require.Error(t, err, "%d bytes", size)
	}
}

// modifiedBatch builds a batch, applies change to it and recomputes its checksum.
func modifiedBatch(change func(b []byte)) []byte {
	b := buildSegment(0, 0, 3)
	change(b)
	binary.BigEndian.PutUint32(b[checksumPos:], crc32.Checksum(b[attributesPos:], castagnoli))
	return b
}

func TestDecodeRejectsInvalidBatchesWithValidChecksums(t *testing.T) {
	tests := map[string][]byte{
		"offset gap between batches": slices.Concat(buildSegment(0, 0, 2), buildSegment(3, 0, 2)),
		"duplicate batch":            slices.Concat(buildSegment(0, 0, 2), buildSegment(0, 0, 2)),
		"decreasing leader epoch":    slices.Concat(buildSegment(0, 4, 2), buildSegment(2, 3, 2)),
		"wrong base offset":          buildSegment(9, 0, 2),
		"batch after zero padding":   slices.Concat(buildSegment(0, 0, 2), make([]byte, 61), buildSegment(2, 0, 2)),
		"compression":                modifiedBatch(func(b []byte) { b[attributesPos+1] = 4 }),
		"record count too high":      modifiedBatch(func(b []byte) { b[recordsCountPos+3] = 4; b[lastOffsetDeltaPos+3] = 3 }),
		"record count too low":       modifiedBatch(func(b []byte) { b[recordsCountPos+3] = 2; b[lastOffsetDeltaPos+3] = 1 }),
		"no records":                 modifiedBatch(func(b []byte) { b[recordsCountPos+3] = 0 }),
		"wrong last offset delta":    modifiedBatch(func(b []byte) { b[lastOffsetDeltaPos+3] = 9 }),
		"nonzero record attributes":  modifiedBatch(func(b []byte) { b[headerSize+1] = 1 }),
		"wrong record offset delta":  modifiedBatch(func(b []byte) { b[headerSize+3] = 2 }),
		"truncated key":              modifiedBatch(func(b []byte) { b[headerSize+4] = 0x7e }),
		"wrong maximum timestamp":    modifiedBatch(func(b []byte) { b[maxTimestampPos+7]++ }),
	}
	for name, data := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := decodeSegment(data, 0)
			require.Error(t, err)
		})
	}
}

func TestRunPrintsSummariesAndReturnsExitCode(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		path := filepath.Join(dir, name)
		require.NoError(t, os.WriteFile(path, data, 0o600))
		return path
	}
	good := write("00000000000000000040.log", buildSegment(40, 0, 5))
	misnamed := write("00000000000000000041.log", buildSegment(40, 0, 5))
	other := write("any", buildSegment(7, 0, 5))

	var stdout, stderr bytes.Buffer
	require.Equal(t, 0, run([]string{good, other}, &stdout, &stderr))
	require.Contains(t, stdout.String(), good+": 1 batches, 5 records, offsets 40 to 44,")
	require.Contains(t, stdout.String(), other+": 1 batches, 5 records, offsets 7 to 11,")
	require.Empty(t, stderr.String())

	require.Equal(t, 1, run([]string{misnamed, good}, &stdout, &stderr))
	require.Equal(t, "decode: "+misnamed+": byte 0: offset 40, want 41\n", stderr.String())
	require.Equal(t, 1, run([]string{filepath.Join(dir, "none")}, &stdout, &stderr))
	require.Equal(t, 2, run(nil, &stdout, &stderr))
}

func FuzzDecode(f *testing.F) {
	f.Add(buildSegment(0, 0, 3, 4))
	f.Add(append(buildSegment(0, 0, 1), make([]byte, 70)...))
	f.Add(modifiedBatch(func(b []byte) { b[headerSize+4] = 0x7e }))
	f.Fuzz(func(t *testing.T, data []byte) {
		sum, err := decodeSegment(data, -1)
		if err == nil && sum.bytes+sum.padding != len(data) {
			t.Errorf("%d bytes and %d zeros of %d", sum.bytes, sum.padding, len(data))
		}
	})
}
