package log

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/batchheader"
)

func goldenBatch() Batch {
	var b Builder
	b.Append(1000, []byte("k"), []byte("hello"), []Header{{Key: "h", Value: []byte{1}}, {Key: "n"}})
	b.Append(998, nil, nil, nil)
	b.Append(1300, []byte{}, []byte{}, nil)
	batch := b.Build()
	batch.Place(70000, 3)
	return batch
}

// The expected bytes were assembled by hand from Kafka's description of the format. They must never
// change, because existing logs contain this format.
func TestBatchEncodingMatchesKafkaFormat(t *testing.T) {
	records := "" +
		"26" + "00" + "00" + "00" + "02" + "6b" + "0a" + "68656c6c6f" + "04" + "02" + "68" + "02" + "01" + "02" + "6e" + "01" +
		"0c" + "00" + "03" + "02" + "01" + "01" + "00" +
		"0e" + "00" + "d804" + "04" + "00" + "00" + "00"
	after := "0000" + "00000002" + "00000000000003e8" + "0000000000000514" +
		"ffffffffffffffff" + "ffff" + "ffffffff" + "00000003" + records
	covered, err := hex.DecodeString(after)
	require.NoError(t, err)
	head := binary.BigEndian.AppendUint64(nil, 70000)
	head = binary.BigEndian.AppendUint32(head, uint32(9+len(covered)))
	head = append(head, 0, 0, 0, 3, 2)
	head = binary.BigEndian.AppendUint32(head, crc32.Checksum(covered, crc32.MakeTable(crc32.Castagnoli)))
	require.Equal(t, hex.EncodeToString(append(head, covered...)), hex.EncodeToString(goldenBatch()))
}

func TestBatchReturnsItsHeaderFieldsAndRecords(t *testing.T) {
	b := goldenBatch()
	require.NoError(t, b.Check())
	require.NoError(t, b.CheckRecords())
	require.EqualValues(t, 70000, b.First())
	require.EqualValues(t, 70002, b.Last())
	require.EqualValues(t, 70003, b.Next())
	require.EqualValues(t, 3, b.Epoch())
	require.Equal(t, 3, b.Count())
	require.EqualValues(t, 1000, b.BaseTimestamp())
	require.EqualValues(t, 1300, b.MaxTimestamp())
	require.EqualValues(t, -1, b.ProducerID())
	require.EqualValues(t, -1, b.ProducerEpoch())
	require.EqualValues(t, -1, b.BaseSequence())
	var got []Record
	for r, err := range b.Records() {
		require.NoError(t, err)
		got = append(got, r)
	}
	require.Equal(t, []Record{
		{Offset: 70000, Timestamp: 1000, Key: []byte("k"), Value: []byte("hello"), Headers: []Header{{"h", []byte{1}}, {"n", nil}}},
		{Offset: 70001, Timestamp: 998},
		{Offset: 70002, Timestamp: 1300, Key: []byte{}, Value: []byte{}},
	}, got)
}

// recomputeChecksum recomputes the checksum of b in place, so that a test reaches the later
// validations.
func recomputeChecksum(b Batch) Batch {
	batchheader.UpdateChecksum(b)
	return b
}

func TestBatchCheckRejectsInvalidBatches(t *testing.T) {
	for name, c := range map[string]struct {
		change func(b Batch) Batch
		want   error // expected from CheckRecords
		check  error // expected from Check
	}{
		"a flipped bit in a record":         {func(b Batch) Batch { b[70] ^= 1; return b }, ErrCorrupt, ErrCorrupt},
		"a flipped bit in the crc":          {func(b Batch) Batch { b[batchheader.CRCPos] ^= 1; return b }, ErrCorrupt, ErrCorrupt},
		"another magic":                     {func(b Batch) Batch { b[batchheader.MagicPos] = 1; return b }, ErrCorrupt, ErrCorrupt},
		"bytes missing":                     {func(b Batch) Batch { return b[:len(b)-1] }, ErrCorrupt, ErrCorrupt},
		"less than a header":                {func(b Batch) Batch { return b[:60] }, ErrCorrupt, ErrCorrupt},
		"unknown attributes":                {func(b Batch) Batch { b[batchheader.AttributesPos] = 1; return recomputeChecksum(b) }, ErrCorrupt, ErrCorrupt},
		"unknown codec 5":                   {func(b Batch) Batch { b[batchheader.AttributesPos+1] = 5; return recomputeChecksum(b) }, ErrUnsupported, ErrUnsupported},
		"unknown codec 7":                   {func(b Batch) Batch { b[batchheader.AttributesPos+1] = 7; return recomputeChecksum(b) }, ErrUnsupported, ErrUnsupported},
		"codec set on uncompressed records": {func(b Batch) Batch { b[batchheader.AttributesPos+1] = 4; return recomputeChecksum(b) }, ErrCorrupt, nil},
		"a transaction":                     {func(b Batch) Batch { b[batchheader.AttributesPos+1] = 16; return recomputeChecksum(b) }, ErrUnsupported, nil},
		"a control batch":                   {func(b Batch) Batch { b[batchheader.AttributesPos+1] = 32; return recomputeChecksum(b) }, ErrCorrupt, nil},
		"fewer records than offsets":        {func(b Batch) Batch { b[batchheader.RecordCountPos+3] = 2; return recomputeChecksum(b) }, ErrCorrupt, nil},
		"more records than offsets":         {func(b Batch) Batch { b[batchheader.RecordCountPos+3] = 4; return recomputeChecksum(b) }, ErrCorrupt, ErrCorrupt},
		"a negative count":                  {func(b Batch) Batch { b[batchheader.RecordCountPos] = 0xff; return recomputeChecksum(b) }, ErrCorrupt, ErrCorrupt},
		"a record that is too long":         {func(b Batch) Batch { b[BatchOverhead] = 0x7e; return recomputeChecksum(b) }, ErrCorrupt, nil},
		"gap in the offsets":                {func(b Batch) Batch { b[BatchOverhead+3] = 2; return recomputeChecksum(b) }, ErrCorrupt, nil},
	} {
		t.Run(name, func(t *testing.T) {
			b := c.change(goldenBatch())
			require.ErrorIs(t, b.CheckRecords(), c.want)
			if c.check == nil {
				require.NoError(t, b.Check())
			} else {
				require.ErrorIs(t, b.Check(), c.check)
			}
		})
	}
}

func TestSplitBatchRejectsShortOrCorruptInput(t *testing.T) {
	g := goldenBatch()
	two := append(append([]byte(nil), g...), g...)
	b, rest, err := SplitBatch(two)
	require.NoError(t, err)
	require.Equal(t, g, b)
	require.Len(t, rest, len(g))
	for n := range len(g) {
		_, _, err := SplitBatch(g[:n])
		require.ErrorIs(t, err, ErrShort, "%d bytes", n)
	}
	_, _, err = SplitBatch(make([]byte, 100))
	require.ErrorIs(t, err, ErrCorrupt)
}

func TestRecordSizeNeverUnderestimatesEncodedSize(t *testing.T) {
	for _, n := range []int{0, 1, 63, 64, 8191, 8192, 1 << 20} {
		v := []byte(strings.Repeat("x", n))
		headers := []Header{{Key: string(v[:n/2]), Value: v}, {}}
		var b Builder
		b.Append(-1<<62, v, v, headers)
		require.LessOrEqual(t, b.Size(), BatchOverhead+RecordSize(v, v, headers))
		before := b.Size()
		b.Append(1<<62, v, nil, headers)
		require.LessOrEqual(t, b.Size()-before, RecordSize(v, nil, headers))
		require.NoError(t, b.Build().CheckRecords())
	}
}

func TestBatchBuilderIsReusedWithoutAllocating(t *testing.T) {
	var b Builder
	value := make([]byte, 100)
	require.Zero(t, testing.AllocsPerRun(100, func() {
		b.Reset(nil)
		for range 10 {
			b.Append(1, nil, value, nil)
		}
		b.Build()
	}))
	require.Nil(t, (&Builder{}).Build())
}

func FuzzBatch(f *testing.F) {
	f.Add([]byte(goldenBatch()))
	f.Add(append([]byte(goldenBatch()), 0, 0, 0))
	f.Add(make([]byte, 100))
	for _, codec := range codecs {
		var b Builder
		fillWithSampleRecords(&b, 1<<10)
		f.Add([]byte(b.Compress(codec)))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		b, rest, err := SplitBatch(bytes.Clone(data)) // the fuzzer's input must not be modified
		if err != nil {
			return
		}
		require.Equal(t, len(data), len(b)+len(rest))
		if len(b) >= BatchOverhead {
			recomputeChecksum(b) // so that most inputs get past the checksum
		}
		if b.Check() != nil {
			return
		}
		strict := b.CheckRecords()
		n, next := 0, b.First()
		for r, err := range b.Records() {
			if err != nil {
				require.Error(t, strict)
				return
			}
			if strict == nil {
				require.Equal(t, next, r.Offset)
			}
			n, next = n+1, next+1
		}
		require.Equal(t, b.Count(), n)
	})
}

// A RecordReader can be resumed and reports how many records remain. Corruption ends the iteration
// with an error.
func TestRecordReaderResumesAndStopsAtCorruption(t *testing.T) {
	var b Builder
	for n := range 5 {
		b.Append(int64(1000+n), nil, fmt.Appendf(nil, "value %d", n), nil)
	}
	b.Append(2000, []byte("key"), nil, []Header{{Key: "h", Value: []byte("v")}})
	for _, codec := range []Compression{NoCompression, Zstd} {
		batch := b.Compress(codec)
		batch.Place(100, 1)
		r := batch.Reader()
		var rec Record
		for n := range 5 {
			require.Equal(t, 6-n, r.Left())
			require.True(t, r.Next(&rec))
			require.Equal(t, Record{Offset: Offset(100 + n), Timestamp: int64(1000 + n), Value: fmt.Appendf(nil, "value %d", n)}, rec)
		}
		require.True(t, r.Next(&rec))
		require.Equal(t, Record{Offset: 105, Timestamp: 2000, Key: []byte("key"), Headers: []Header{{Key: "h", Value: []byte("v")}}}, rec)
		require.False(t, r.Next(&rec))
		require.NoError(t, r.Err())
	}
	damaged := slices.Clone(b.Build())
	r := damaged[:len(damaged)-4].Reader()
	var rec Record
	for range 5 {
		require.True(t, r.Next(&rec))
	}
	for range 2 {
		require.False(t, r.Next(&rec))
		require.ErrorIs(t, r.Err(), ErrCorrupt)
		require.Zero(t, r.Left())
	}
}

// varint has its own fast path for short numbers, which must agree with the standard library.
func TestVarintDecodingMatchesStandardLibrary(t *testing.T) {
	sample.Heavy(t)
	for first := range 256 {
		for second := range 256 {
			for _, b := range [][]byte{{byte(first)}, {byte(first), byte(second)}, {byte(first), byte(second), 1}} {
				want, size := binary.Varint(b)
				v, n := decodeVarint(b)
				require.Equal(t, max(size, 0), n, "%x", b)
				require.Equal(t, want, v, "%x", b)
			}
		}
	}
	_, n := decodeVarint(nil)
	require.Zero(t, n)
}
