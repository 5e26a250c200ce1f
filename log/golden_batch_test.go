package log

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

// The files in testdata/golden pin the formats that existing logs contain. If one of these tests
// fails, the format has changed.
//
// The compressed batches are only read, because a codec's output may change between versions. They
// were produced as follows:
//
//   - gzip.batch by GNU gzip.
//   - zstd.batch and zstd-unsized.batch by the zstd command, with and without a known input size.
//   - snappy.batch with Kafka's framing, and snappy-block.batch without it.
//   - lz4.batch by Kafka's Java client.
//   - lz4-sums.batch and lz4-size.batch by the lz4 command, the first with all checksums and the
//     second with the content size.

func goldenRecords() []Record {
	records := []Record{
		{Timestamp: 1_700_000_000_000, Key: []byte("k"), Value: []byte("hello"), Headers: []Header{{"h", []byte{1}}, {"n", nil}, {"", []byte{}}}},
		{Timestamp: 1_699_999_999_998},
		{Timestamp: 1_700_000_000_300, Key: []byte{}, Value: []byte{}},
		{Timestamp: 1_700_000_000_300, Key: []byte("tombstone")},
	}
	for n := range 40 {
		records = append(records, Record{Timestamp: 1_700_000_001_000 + int64(n), Key: fmt.Appendf(nil, "zone-%d", n%7), Value: sampleJSONValue(n)})
	}
	for i := range records {
		records[i].Offset = 70_000 + Offset(i)
	}
	return records
}

func readGoldenFile(t *testing.T, name string) []byte {
	t.Helper()
	b, err := os.ReadFile("testdata/golden/" + name)
	require.NoError(t, err)
	return b
}

// readGoldenHex returns the hex digits of a golden file, without whitespace and # comments.
func readGoldenHex(t *testing.T, name string) string {
	t.Helper()
	var out strings.Builder
	for line := range strings.Lines(string(readGoldenFile(t, name+".hex"))) {
		line, _, _ = strings.Cut(line, "#")
		for part := range strings.FieldsSeq(line) {
			out.WriteString(part)
		}
	}
	return out.String()
}

func buildGoldenBatch(codec Compression) Batch {
	var b Builder
	for _, r := range goldenRecords() {
		b.Append(r.Timestamp, r.Key, r.Value, r.Headers)
	}
	batch := b.Compress(codec)
	batch.Place(70_000, 3)
	return batch
}

func TestEncodedBatchesMatchGoldenFiles(t *testing.T) {
	require.Equal(t, readGoldenFile(t, "plain.batch"), []byte(buildGoldenBatch(NoCompression)))
	require.Equal(t, readGoldenFile(t, "filler.batch"), []byte(emptyBatch(70_044, 70_999, 3, 0)))
}

func TestGoldenBatchesDecodeToExpectedRecords(t *testing.T) {
	for name, codec := range map[string]Compression{
		"plain": NoCompression, "gzip": Gzip, "snappy": Snappy, "snappy-block": Snappy,
		"lz4": LZ4, "lz4-sums": LZ4, "lz4-size": LZ4, "zstd": Zstd, "zstd-unsized": Zstd,
	} {
		t.Run(name, func(t *testing.T) {
			b, rest, err := SplitBatch(readGoldenFile(t, name+".batch"))
			require.NoError(t, err)
			require.Empty(t, rest)
			require.NoError(t, b.CheckRecords())
			require.Equal(t, codec, b.Compression())
			require.Equal(t, goldenRecords(), collectRecords(t, b))

			ours := buildGoldenBatch(codec)
			require.Equal(t, b[:batchheader.LengthPos], ours[:batchheader.LengthPos])
			require.Equal(t, b[batchheader.LengthFieldEnd:batchheader.CRCPos], ours[batchheader.LengthFieldEnd:batchheader.CRCPos])
			require.Equal(t, b[batchheader.AttributesPos:BatchOverhead], ours[batchheader.AttributesPos:BatchOverhead])
			require.Equal(t, goldenRecords(), collectRecords(t, ours))
		})
	}
	b := Batch(readGoldenFile(t, "filler.batch"))
	require.NoError(t, b.Check())
	require.Empty(t, collectRecords(t, b))
	require.EqualValues(t, 70_044, b.First())
	require.EqualValues(t, 71_000, b.Next())
	require.EqualValues(t, 3, b.Epoch())
	require.EqualValues(t, -1, b.BaseTimestamp())
	require.EqualValues(t, -1, b.MaxTimestamp())
	require.EqualValues(t, -1, b.ProducerID())
}
