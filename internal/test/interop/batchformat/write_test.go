package batchformat

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/log"
)

var codecs = []log.Compression{log.NoCompression, log.Gzip, log.Snappy, log.LZ4, log.Zstd}

// recordWithEpoch is a record together with the leader epoch of its batch.
type recordWithEpoch struct {
	epoch log.Epoch
	log.Record
}

// testRecord returns the n-th test record. Keys and values are variously set, nil or empty, and
// some records have no headers.
func testRecord(n int) log.Record {
	r := log.Record{
		Timestamp: 1_700_000_000_000 + int64(n*n%1000) - 500, // not monotonic
		Key:       fmt.Appendf(nil, "zone-%d", n%263),
		Value:     fmt.Appendf(nil, `{"ride":%d,"state":"requested","fare":%d}`, n, n%90),
		Headers:   []log.Header{{Key: "n", Value: fmt.Append(nil, n)}, {Key: "n"}, {Key: "", Value: []byte{}}},
	}
	switch n % 5 {
	case 1:
		r.Key = nil
	case 2:
		r.Value, r.Headers = nil, nil
	case 3:
		r.Key, r.Value = []byte{}, []byte{}
	}
	return r
}

// TestFranzGoDecodesSamsaSegments writes a log with each codec, and decodes its segment and index
// files without using package log.
func TestFranzGoDecodesSamsaSegments(t *testing.T) {
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			dir := t.TempDir()
			want := writeLog(t, dir, codec)
			segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
			require.NoError(t, err)
			require.Greater(t, len(segments), 3)
			slices.Sort(segments)
			var got []recordWithEpoch
			next, entries := int64(0), 0
			for _, name := range segments {
				base, err := strconv.ParseInt(strings.TrimSuffix(filepath.Base(name), ".log"), 10, 64)
				require.NoError(t, err)
				require.Equal(t, next, base, "a segment is named after its first offset")
				data, err := os.ReadFile(name)
				require.NoError(t, err)
				batches := decodeSegment(t, data, codec)
				for _, at := range slices.Sorted(maps.Keys(batches)) {
					b := batches[at]
					require.Equal(t, next, b.FirstOffset)
					next = b.FirstOffset + int64(b.LastOffsetDelta) + 1
					got = append(got, decodeRecords(t, b)...)
				}
				entries += checkOffsetIndexFile(t, strings.TrimSuffix(name, ".log")+".index", base, batches)
			}
			require.Equal(t, want, got)
			require.Greater(t, entries, 5)
		})
	}
}

// writeLog writes a log with several segments and leader epochs, and returns its records.
func writeLog(t *testing.T, dir string, codec log.Compression) (want []recordWithEpoch) {
	l, _, err := log.Open(log.OS(), dir, log.Config{SegmentBytes: 16 << 10, IndexInterval: 1 << 10})
	require.NoError(t, err)
	var b log.Builder
	for n := 0; n < 3000; {
		b.Reset(nil)
		epoch := log.Epoch(n / 1000 * 3)
		for range 1 + n%37 {
			r := testRecord(n)
			b.Append(r.Timestamp, r.Key, r.Value, r.Headers)
			r.Offset = log.Offset(n)
			want = append(want, recordWithEpoch{epoch, r})
			n++
		}
		first, err := l.Append(epoch, b.Compress(codec))
		require.NoError(t, err)
		require.Equal(t, want[len(want)-b.Count()].Offset, first)
	}
	require.NoError(t, l.Close())
	return want
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// decodeSegment validates the batches of a segment and returns them by byte position.
func decodeSegment(t *testing.T, data []byte, codec log.Compression) map[int]kmsg.RecordBatch {
	batches := make(map[int]kmsg.RecordBatch)
	compressed := 0
	for at := 0; at < len(data); {
		if strings.Trim(string(data[at:]), "\x00") == "" {
			break // only zero padding remains
		}
		var b kmsg.RecordBatch
		size := 12 + int(binary.BigEndian.Uint32(data[at+8:]))
		require.NoError(t, b.ReadFrom(data[at:at+size]))
		require.EqualValues(t, 2, b.Magic)
		require.Equal(t, crc32.Checksum(data[at+21:at+size], castagnoli), uint32(b.CRC))
		require.EqualValues(t, -1, b.ProducerID)
		require.EqualValues(t, -1, b.ProducerEpoch)
		require.EqualValues(t, -1, b.FirstSequence)
		require.Contains(t, []log.Compression{codec, log.NoCompression}, log.Compression(b.Attributes))
		if b.Attributes != 0 {
			compressed++
		}
		batches[at] = b
		at += size
	}
	if codec != log.NoCompression {
		require.Greater(t, compressed, len(batches)*3/4)
	}
	return batches
}

// decodeRecords decompresses and decodes the records of a batch.
func decodeRecords(t *testing.T, b kmsg.RecordBatch) (entries []recordWithEpoch) {
	rest, err := decompress(b.Records, b.Attributes&7)
	require.NoError(t, err)
	latest := b.FirstTimestamp
	for range b.NumRecords {
		var r kmsg.Record
		length, n := binary.Varint(rest)
		require.NoError(t, r.ReadFrom(rest[:n+int(length)]))
		rest = rest[n+int(length):]
		e := recordWithEpoch{log.Epoch(b.PartitionLeaderEpoch), log.Record{
			Offset:    log.Offset(b.FirstOffset + int64(r.OffsetDelta)),
			Timestamp: b.FirstTimestamp + r.TimestampDelta64,
			Key:       r.Key, Value: r.Value,
		}}
		for _, h := range r.Headers {
			e.Headers = append(e.Headers, log.Header{Key: h.Key, Value: h.Value})
		}
		latest = max(latest, e.Timestamp)
		entries = append(entries, e)
	}
	require.Empty(t, rest)
	require.Equal(t, latest, b.MaxTimestamp)
	return entries
}

// decompress uses the standard library for gzip, and franz-go for the other codecs.
func decompress(data []byte, codec int16) ([]byte, error) {
	if codec != int16(log.Gzip) {
		return kgo.DefaultDecompressor().Decompress(data, kgo.CompressionCodecType(codec))
	}
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}

// checkOffsetIndexFile checks that the entries of a segment's offset index increase and point to
// batches. It returns the number of entries.
func checkOffsetIndexFile(t *testing.T, name string, base int64, batches map[int]kmsg.RecordBatch) int {
	data, err := os.ReadFile(name)
	if os.IsNotExist(err) {
		return 0
	}
	require.NoError(t, err)
	require.Zero(t, len(data)%8)
	last, lastAt := int64(-1), -1
	for rest := data; len(rest) > 0; rest = rest[8:] {
		offset, at := base+int64(binary.BigEndian.Uint32(rest)), int(binary.BigEndian.Uint32(rest[4:]))
		b, ok := batches[at]
		require.True(t, ok, "%s: no batch at byte %d", name, at)
		require.Equal(t, b.FirstOffset+int64(b.LastOffsetDelta), offset)
		require.Greater(t, offset, last)
		require.Greater(t, at, lastAt)
		last, lastAt = offset, at
	}
	return len(data) / 8
}
