package batchformat

import (
	"bytes"
	"compress/gzip"
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/samsalog/samsa/log"
)

// batchEncoder encodes batches with a compressor that is independent of Samsa. Its compress
// function returns the compressed records and the codec's attribute bits.
type batchEncoder struct {
	name     string
	compress func(t *testing.T, records []byte) ([]byte, int16)
}

func franzEncoder(name string, codec kgo.CompressionCodec) batchEncoder {
	return batchEncoder{name, func(t *testing.T, records []byte) ([]byte, int16) {
		c, err := kgo.DefaultCompressor(codec)
		require.NoError(t, err)
		out, used := c.Compress(new(bytes.Buffer), records)
		return bytes.Clone(out), int16(used)
	}}
}

var encoders = []batchEncoder{
	{"plain", func(_ *testing.T, records []byte) ([]byte, int16) { return records, 0 }},
	franzEncoder("gzip", kgo.GzipCompression()),
	franzEncoder("snappy", kgo.SnappyCompression()), // a single unframed block
	franzEncoder("lz4", kgo.Lz4Compression()),       // 4 MiB blocks with a content checksum
	franzEncoder("zstd", kgo.ZstdCompression()),
	{"standard library gzip", func(t *testing.T, records []byte) ([]byte, int16) {
		var out bytes.Buffer
		w, err := gzip.NewWriterLevel(&out, gzip.BestSpeed)
		require.NoError(t, err)
		_, err = w.Write(records)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		return out.Bytes(), 1
	}},
}

// encode returns a batch that spans the offsets first to last. The records must have increasing
// offsets in that range.
func (e batchEncoder) encode(t *testing.T, first, last log.Offset, epoch log.Epoch, records []log.Record) []byte {
	b := kmsg.RecordBatch{
		FirstOffset: int64(first), PartitionLeaderEpoch: int32(epoch), Magic: 2,
		LastOffsetDelta: int32(last - first), NumRecords: int32(len(records)),
		FirstTimestamp: -1, MaxTimestamp: -1,
		ProducerID: 4711, ProducerEpoch: 2, FirstSequence: int32(first),
	}
	var section []byte
	for i, r := range records {
		if i == 0 {
			b.FirstTimestamp = r.Timestamp
		}
		b.MaxTimestamp = max(b.MaxTimestamp, r.Timestamp)
		section = appendRecord(section, r, r.Timestamp-b.FirstTimestamp, int32(r.Offset-first))
	}
	if len(records) > 0 {
		b.Records, b.Attributes = e.compress(t, section)
	}
	b.Length = int32(49 + len(b.Records))
	out := b.AppendTo(nil)
	binary.BigEndian.PutUint32(out[17:], crc32.Checksum(out[21:], castagnoli))
	return out
}

func appendRecord(dst []byte, r log.Record, timestampDelta int64, offset int32) []byte {
	k := kmsg.Record{TimestampDelta: int32(timestampDelta), TimestampDelta64: timestampDelta, OffsetDelta: offset, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		k.Headers = append(k.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
	}
	k.Length = int32(len(k.AppendTo(nil)) - 1) // subtracts the length field, which takes one byte while zero
	return k.AppendTo(dst)
}

// testRecords returns n records that start at offset first, with a gap of skip offsets after each.
func testRecords(first log.Offset, n, skip int) (all []log.Record) {
	for i := range n {
		r := testRecord(int(first) + i)
		r.Offset = first + log.Offset(i*(1+skip))
		all = append(all, r)
	}
	return all
}

// readAll returns all records of a log.
func readAll(t *testing.T, l *log.Log) (got []recordWithEpoch) {
	for at := l.Start(); at < l.End(); {
		data, err := l.Read(at, l.End(), 1<<20)
		require.NoError(t, err)
		for len(data) > 0 {
			var b log.Batch
			b, data, err = log.SplitBatch(data)
			require.NoError(t, err)
			require.NoError(t, b.Check())
			for r, err := range b.Records() {
				require.NoError(t, err)
				got = append(got, recordWithEpoch{b.Epoch(), r})
			}
			at = b.Next()
		}
	}
	return got
}

// TestLogAppendsFranzGoBatches appends batches as a Kafka producer would encode them, and reads
// them back before and after reopening the log.
func TestLogAppendsFranzGoBatches(t *testing.T) {
	for _, e := range encoders {
		t.Run(e.name, func(t *testing.T) {
			dir := t.TempDir()
			l, _, err := log.Open(log.OS(), dir, log.Config{SegmentBytes: 32 << 10})
			require.NoError(t, err)
			var want []recordWithEpoch
			for n := range 50 {
				recs := testRecords(0, 1+n*7%90, 0)
				b := log.Batch(e.encode(t, 0, log.Offset(len(recs)-1), log.NoEpoch, recs))
				require.NoError(t, b.CheckRecords())
				first, err := l.Append(log.Epoch(n/20), b)
				require.NoError(t, err)
				for _, r := range recs {
					r.Offset += first
					want = append(want, recordWithEpoch{log.Epoch(n / 20), r})
				}
			}
			require.Equal(t, want, readAll(t, l))
			require.NoError(t, l.Close())
			l, recovery, err := log.Open(log.OS(), dir, log.Config{}) // read again from disk
			require.NoError(t, err)
			require.False(t, recovery.Lost)
			require.Equal(t, want, readAll(t, l))
			require.NoError(t, l.Close())
		})
	}
}

// TestLogReplicatesCompactedFranzGoBatches replicates batches as a Kafka leader might hold them
// after compaction: offsets are missing inside a batch and at its end, and some batches have no
// records.
func TestLogReplicatesCompactedFranzGoBatches(t *testing.T) {
	for _, e := range encoders {
		t.Run(e.name, func(t *testing.T) {
			l, _, err := log.Open(log.OS(), t.TempDir(), log.Config{})
			require.NoError(t, err)
			var want []recordWithEpoch
			var data []byte
			next := log.Offset(0)
			add := func(epoch log.Epoch, span log.Offset, recs []log.Record) {
				for _, r := range recs {
					want = append(want, recordWithEpoch{epoch, r})
				}
				data = append(data, e.encode(t, next, next+span-1, epoch, recs)...)
				next += span
			}
			for epoch := range log.Epoch(3) {
				add(epoch, 100, testRecords(next, 100, 0))
				add(epoch, 1000, nil)
				add(epoch, 250, testRecords(next, 80, 2))
				add(epoch, 1, testRecords(next, 1, 0))
			}
			end, err := l.Replicate(data)
			require.NoError(t, err)
			require.Equal(t, next, end)
			require.Equal(t, want, readAll(t, l))
			stored, err := l.Read(0, end, len(data))
			require.NoError(t, err)
			require.Equal(t, data, stored, "replicated bytes are stored unchanged")
			require.NoError(t, l.Close())
		})
	}
}
