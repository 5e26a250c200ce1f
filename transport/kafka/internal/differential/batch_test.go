package differential

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	batchLengthEnd = 12 // the offset and the length precede the bytes that the length counts
	batchCRCEnd    = 21 // the checksum covers the bytes that follow it
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// newBatch returns a valid record batch without a producer ID. The records have the given values, and
// are a millisecond apart.
func newBatch(firstTimestamp int64, values ...string) kmsg.RecordBatch {
	var records []kmsg.Record
	for i, value := range values {
		records = append(records, kmsg.Record{TimestampDelta64: int64(i), Value: []byte(value)})
	}
	return newBatchOf(firstTimestamp, records...)
}

// newBatchOf is like newBatch for whole records. It sets their lengths and offset deltas.
func newBatchOf(firstTimestamp int64, records ...kmsg.Record) kmsg.RecordBatch {
	b := kmsg.RecordBatch{
		PartitionLeaderEpoch: -1, Magic: 2, ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
		FirstTimestamp: firstTimestamp, MaxTimestamp: firstTimestamp, NumRecords: int32(len(records)), LastOffsetDelta: int32(len(records) - 1),
	}
	for i, r := range records {
		r.OffsetDelta, r.Length = int32(i), 0
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records, b.MaxTimestamp = r.AppendTo(b.Records), max(b.MaxTimestamp, firstTimestamp+r.TimestampDelta64)
	}
	return b
}

// encodeBatch encodes b with the right length and checksum.
func encodeBatch(b kmsg.RecordBatch) []byte {
	b.Length = int32(len(b.AppendTo(nil)) - batchLengthEnd)
	b.CRC = int32(crc32.Checksum(b.AppendTo(nil)[batchCRCEnd:], castagnoli))
	return b.AppendTo(nil)
}

// A decodedBatch is a record batch as it is compared: without its length and checksum, which depend on
// the timestamps and the compressor.
type decodedBatch struct {
	FirstOffset                  int64
	LastOffsetDelta              int32
	PartitionLeaderEpoch         int32
	Attributes                   int16
	FirstTimestamp, MaxTimestamp int64
	ProducerID                   int64
	ProducerEpoch                int16
	FirstSequence                int32
	Records                      []decodedRecord
}

// Default sets the values that a recording omits, as for kmsg's types.
func (b *decodedBatch) Default() { b.ProducerID, b.ProducerEpoch, b.FirstSequence = -1, -1, -1 }

type decodedRecord struct {
	OffsetDelta    int32
	TimestampDelta int64
	RecordKey      *string // not "Key", which would identify the record in place of its index
	Value          *string
	Headers        []kmsg.Header
}

// decodeBatches decodes a sequence of batches, and reports whether they are valid. Like a consumer, it
// ignores a truncated batch at the end.
func decodeBatches(raw []byte) (batches []decodedBatch, ok bool) {
	for len(raw) >= batchLengthEnd {
		size := batchLengthEnd + int(binary.BigEndian.Uint32(raw[batchLengthEnd-4:]))
		if size > len(raw) {
			break
		}
		var b kmsg.RecordBatch
		if b.ReadFrom(raw[:size]) != nil || b.Magic != 2 || uint32(b.CRC) != crc32.Checksum(raw[batchCRCEnd:size], castagnoli) {
			return nil, false
		}
		records, ok := decodeRecords(b)
		if !ok {
			return nil, false
		}
		batches = append(batches, decodedBatch{
			b.FirstOffset, b.LastOffsetDelta, b.PartitionLeaderEpoch, b.Attributes, b.FirstTimestamp, b.MaxTimestamp,
			b.ProducerID, b.ProducerEpoch, b.FirstSequence, records,
		})
		raw = raw[size:]
	}
	return batches, true
}

func decodeRecords(b kmsg.RecordBatch) (records []decodedRecord, ok bool) {
	raw, err := decompress(b.Records, kgo.CompressionCodecType(b.Attributes&7))
	if err != nil {
		return nil, false
	}
	nullable := func(b []byte) *string {
		if b == nil {
			return nil
		}
		return new(string(b))
	}
	for len(raw) > 0 {
		length, n := binary.Varint(raw)
		var r kmsg.Record
		if n <= 0 || length < 0 || length > int64(len(raw)-n) || r.ReadFrom(raw[:n+int(length)]) != nil {
			return nil, false
		}
		records = append(records, decodedRecord{r.OffsetDelta, r.TimestampDelta64, nullable(r.Key), nullable(r.Value), r.Headers})
		raw = raw[n+int(length):]
	}
	return records, len(records) == int(b.NumRecords)
}

// decompress avoids kgo's zstd decoder, whose finalizer would close a channel of a synctest bubble from
// outside.
func decompress(data []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return kgo.DefaultDecompressor().Decompress(data, codec)
	}
	decoder, err := zstd.NewReader(nil)
	if err != nil {
		return nil, err
	}
	defer decoder.Close()
	return decoder.DecodeAll(data, nil)
}
