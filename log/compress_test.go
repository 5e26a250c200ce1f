package log

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand"
	"reflect"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/snappy"
	"github.com/klauspost/compress/zstd"
	"github.com/pierrec/lz4/v4"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/batchheader"
	"github.com/samsalog/samsa/log/internal/compress"
)

var codecs = []Compression{Gzip, Snappy, LZ4, Zstd}

// sampleJSONValue returns a JSON value that is typical of application data.
func sampleJSONValue(n int) []byte {
	return fmt.Appendf(nil, `{"ride_id":"r-%08d","zone":"zone-%d","driver":"d-%d","fare":%d.%02d,"state":"requested"}`,
		n*7919, n%263, n*31%5000, n%90, n%100)
}

// fillWithSampleRecords resets b and fills it with about size bytes of sampleJSONValue records,
// which it returns.
func fillWithSampleRecords(b *Builder, size int) (records []Record) {
	b.Reset(nil)
	for n := 0; b.Size() < size; n++ {
		r := Record{Offset: Offset(n), Timestamp: 1_700_000_000_000 + int64(n), Key: fmt.Appendf(nil, "zone-%d", n%263), Value: sampleJSONValue(n)}
		b.Append(r.Timestamp, r.Key, r.Value, nil)
		records = append(records, r)
	}
	return records
}

func TestCompressedBatchRoundTrip(t *testing.T) {
	for _, codec := range codecs {
		for _, size := range []int{1 << 10, 64 << 10, 600 << 10, 5 << 20} {
			if sample.Of(2) < 2 && size > 1<<20 {
				continue
			}
			t.Run(fmt.Sprint(codec, size), func(t *testing.T) {
				var b Builder
				want := fillWithSampleRecords(&b, size)
				plain := append(Batch(nil), b.Build()...)
				compressed := b.Compress(codec)
				require.Less(t, len(compressed), len(plain)/2)
				require.Equal(t, codec, compressed.Compression())
				require.NoError(t, compressed.CheckRecords())
				require.Equal(t, plain[batchheader.LastOffsetDeltaPos:BatchOverhead], compressed[batchheader.LastOffsetDeltaPos:BatchOverhead], "the header is that of the plain batch")
				var got []Record
				for r, err := range compressed.Records() {
					require.NoError(t, err)
					got = append(got, r)
				}
				require.Equal(t, want, got)
				require.Equal(t, plain, b.Build(), "the records are still there")
			})
		}
	}
}

// Callers may keep decompressed records, so their memory must not be reused for later batches.
func TestDecompressedRecordsMayBeRetained(t *testing.T) {
	for _, codec := range codecs {
		var b Builder
		want := fillWithSampleRecords(&b, 4<<10)
		batch := append(Batch(nil), b.Compress(codec)...)
		kept := collectRecords(t, batch)
		for i := range batch {
			batch[i] = 0xee
		}
		b.Reset(nil)
		b.Append(1, nil, bytes.Repeat([]byte("x"), 64<<10), nil)
		other := b.Compress(codec)
		require.NoError(t, other.CheckRecords())
		collectRecords(t, other)
		require.True(t, reflect.DeepEqual(want, kept), codec) // require.Equal would print a huge diff
	}
}

func collectRecords(t *testing.T, b Batch) (records []Record) {
	t.Helper()
	for r, err := range b.Records() {
		require.NoError(t, err)
		records = append(records, r)
	}
	return records
}

func TestIncompressibleBatchStaysUncompressed(t *testing.T) {
	sample.Heavy(t)
	noise := make([]byte, 4<<10)
	rand.New(rand.NewSource(1)).Read(noise)
	for _, codec := range []Compression{NoCompression, Gzip, Snappy, LZ4, Zstd, 5, 200} {
		var b Builder
		require.Nil(t, b.Compress(codec))
		b.Append(1, nil, noise, nil)
		batch := b.Compress(codec)
		require.Equal(t, NoCompression, batch.Compression(), codec)
		require.NoError(t, batch.CheckRecords())
		require.Equal(t, noise, collectRecords(t, batch)[0].Value)
	}
	var b Builder
	b.Append(1, nil, []byte("after"), nil)
	b.Append(1, nil, make([]byte, MaxInflatedBytes), nil)
	require.Equal(t, NoCompression, b.Compress(Zstd).Compression(), "a batch above the decompression limit stays uncompressed")
}

func TestCodecsHaveNamesAndUnknownCodecsAreRejected(t *testing.T) {
	for c, name := range []string{"none", "gzip", "snappy", "lz4", "zstd", "codec 5"} {
		require.Equal(t, name, Compression(c).String())
	}
	for _, c := range append(codecs, NoCompression) {
		require.NoError(t, c.Check())
	}
	for _, c := range []Compression{5, 7, 200} {
		require.ErrorIs(t, c.Check(), ErrUnsupported)
		require.ErrorContains(t, c.Check(), c.String())
	}
}

// batchWithPayload returns a batch with a valid header for count records, followed by payload in
// place of the encoded records.
func batchWithPayload(codec Compression, count int, payload []byte) Batch {
	var b Builder
	for range count {
		b.Append(1, nil, nil, nil)
	}
	h := append(b.Build()[:BatchOverhead:BatchOverhead], payload...)
	return b.fillHeader(h, codec)
}

func TestUnknownCodecIsNamedInError(t *testing.T) {
	b := batchWithPayload(5, 1, []byte{4, 34, 77, 24})
	for _, err := range []error{b.Check(), b.CheckRecords(), recordDecodingError(b)} {
		require.ErrorIs(t, err, ErrUnsupported)
		require.ErrorContains(t, err, "codec 5")
	}
}

func recordDecodingError(b Batch) error {
	for _, err := range b.Records() {
		if err != nil {
			return err
		}
	}
	return nil
}

// emptyBatch returns a batch without records, like those with which compaction replaces removed
// batches.
func emptyBatch(first, last Offset, epoch Epoch, attrs uint16) Batch {
	b := make(Batch, BatchOverhead)
	b.Place(first, epoch)
	binary.BigEndian.PutUint32(b[batchheader.LengthPos:], batchheader.MinLength)
	b[batchheader.MagicPos] = batchheader.Magic
	binary.BigEndian.PutUint16(b[batchheader.AttributesPos:], attrs)
	binary.BigEndian.PutUint32(b[batchheader.LastOffsetDeltaPos:], uint32(last-first))
	for i := batchheader.BaseTimestampPos; i < batchheader.RecordCountPos; i++ {
		b[i] = 0xff // sets the timestamps, producer and sequence to -1
	}
	return recomputeChecksum(b)
}

func TestEmptyBatchIsValidWithAnyCodec(t *testing.T) {
	for codec := range uint16(8) {
		b := emptyBatch(40, 49, 2, codec)
		require.NoError(t, b.Check(), codec)
		require.Empty(t, collectRecords(t, b))
		require.EqualValues(t, 50, b.Next())
		require.ErrorIs(t, b.CheckRecords(), ErrCorrupt, "clients may not send empty batches")

		more := recomputeChecksum(append(emptyBatch(40, 49, 2, codec), 0))
		require.ErrorIs(t, recordDecodingError(more), ErrCorrupt)
	}
}

func TestDamagedCompressedDataYieldsErrCorrupt(t *testing.T) {
	for _, codec := range codecs {
		var b Builder
		want := fillWithSampleRecords(&b, 8<<10)
		whole := append([]byte(nil), b.Compress(codec)[BatchOverhead:]...)
		for n := 0; n < len(whole); n += 7 / sample.Of(7) { // truncated data
			err := batchWithPayload(codec, len(want), whole[:n]).CheckRecords()
			require.ErrorIs(t, err, ErrCorrupt, "%v: %d bytes", codec, n)
			require.ErrorIs(t, recordDecodingError(batchWithPayload(codec, len(want), whole[:n])), ErrCorrupt)
		}
		require.ErrorIs(t, batchWithPayload(codec, len(want), append(whole[:len(whole):len(whole)], 0, 0, 0)).CheckRecords(), ErrCorrupt, codec)
		require.ErrorIs(t, batchWithPayload(codec, len(want)+1, whole).CheckRecords(), ErrCorrupt, codec)
		require.ErrorIs(t, batchWithPayload(codec, len(want)-1, whole).CheckRecords(), ErrCorrupt, codec)
		for i := 0; i < len(whole); i += 7 / sample.Of(7) {
			flipped := append([]byte(nil), whole...)
			flipped[i] ^= 0x10
			if err := batchWithPayload(codec, len(want), flipped).CheckRecords(); err != nil {
				require.ErrorIs(t, err, ErrCorrupt, "%v: byte %d", codec, i)
			}
		}
	}
}

func TestCompressionAppendsToDestinationBuffer(t *testing.T) {
	data := []byte(strings.Repeat("samsa", 10_000))
	for _, codec := range codecs {
		for _, spare := range []int{0, 100, 200_000} {
			front := append(make([]byte, 0, 4+spare), "head"...)
			out, ok := compressIfSmaller(codec, front, data)
			require.True(t, ok)
			require.Equal(t, "head", string(out[:4]))
			back, err := decompress(codec, out[4:], len(data))
			require.NoError(t, err)
			require.True(t, bytes.Equal(data, back))
		}
		out, ok := compressIfSmaller(codec, []byte("head"), []byte("x"))
		require.False(t, ok)
		require.Equal(t, "head", string(out))
	}
}

func roundTripAllCodecs(t *testing.T) {
	for _, codec := range codecs {
		var b Builder
		want := fillWithSampleRecords(&b, 200<<10)
		batch := b.Compress(codec)
		require.NoError(t, batch.CheckRecords())
		require.Len(t, collectRecords(t, batch), len(want))
	}
}

// Codecs are pooled. A codec that one synctest bubble returns to the pool must work in another
// bubble and outside of any. It must also leave no goroutine behind, or the bubble could not end.
func TestPooledCodecsWorkAcrossSynctestBubbles(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))  // sync.Pool keeps a cache per processor
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a garbage collection would empty the pool
	for range 3 {
		synctest.Test(t, roundTripAllCodecs)
		roundTripAllCodecs(t)
	}
}

func TestCodecsStartNoGoroutine(t *testing.T) {
	roundTripAllCodecs(t)
	before := runtime.NumGoroutine()
	for range sample.Of(50) {
		roundTripAllCodecs(t)
		require.LessOrEqual(t, runtime.NumGoroutine(), before)
	}
}

func TestCodecsAreSafeForConcurrentUse(t *testing.T) {
	var all sync.WaitGroup
	for range 4 * runtime.GOMAXPROCS(0) {
		all.Go(func() { roundTripAllCodecs(t) })
	}
	all.Wait()
}

func TestBuilderReusesCompressionBuffer(t *testing.T) {
	for _, codec := range codecs {
		var b Builder
		fillWithSampleRecords(&b, 64<<10)
		first := b.Compress(codec)
		b.Reset(nil)
		fillWithSampleRecords(&b, 32<<10)
		second := b.Compress(codec)
		require.Same(t, &first[0], &second[0], codec)
	}
}

// compressionBomb returns size zero bytes, compressed with codec.
func compressionBomb(t *testing.T, codec Compression, size int) []byte {
	t.Helper()
	var out bytes.Buffer
	piece := make([]byte, 64<<10)
	switch codec {
	case Gzip:
		w := gzip.NewWriter(&out)
		for range size / len(piece) {
			_, err := w.Write(piece)
			require.NoError(t, err)
		}
		require.NoError(t, w.Close())
	case Zstd: // streamed, so the frame does not declare its size
		w, err := zstd.NewWriter(&out)
		require.NoError(t, err)
		for range size / len(piece) {
			_, err := w.Write(piece)
			require.NoError(t, err)
		}
		require.NoError(t, w.Close())
	case LZ4:
		w := lz4.NewWriter(&out)
		require.NoError(t, w.Apply(lz4.ConcurrencyOption(1)))
		for range size / len(piece) {
			_, err := w.Write(piece)
			require.NoError(t, err)
		}
		require.NoError(t, w.Close())
	default:
		out.WriteString("\x82SNAPPY\x00" + "\x00\x00\x00\x01\x00\x00\x00\x01")
		block := snappy.Encode(nil, piece)
		for range size / len(piece) {
			out.Write(binary.BigEndian.AppendUint32(nil, uint32(len(block))))
			out.Write(block)
		}
	}
	return out.Bytes()
}

func TestCompressionBombIsRejectedAtLimit(t *testing.T) {
	sample.Heavy(t)
	const limit = 1 << 20
	for _, codec := range codecs {
		t.Run(codec.String(), func(t *testing.T) {
			data := compressionBomb(t, codec, 80<<20)
			var err error
			used := bytesAllocatedBy(func() { _, err = decompress(codec, data, limit) })
			require.ErrorIs(t, err, ErrTooLarge)
			require.NotErrorIs(t, err, ErrCorrupt)
			require.ErrorContains(t, err, codec.String())
			require.Less(t, used, uint64(5*limit), "allocation is bounded by the limit plus the decoder's state")

			b := batchWithPayload(codec, 1, data)
			require.ErrorIs(t, b.CheckRecordsWithin(limit), ErrTooLarge)
			require.ErrorIs(t, b.CheckRecordsWithin(1<<30), ErrTooLarge, "MaxInflatedBytes always applies")
			require.ErrorIs(t, b.CheckRecords(), ErrTooLarge)
			require.ErrorIs(t, recordDecodingError(b), ErrTooLarge)
		})
	}
}

func bytesAllocatedBy(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}

func gzipped(t *testing.T, data []byte) []byte {
	t.Helper()
	out, err := compress.EncodeGzip(nil, data)
	require.NoError(t, err)
	return out
}

// zstdWithoutSize returns a zstd frame that does not declare its decompressed size.
func zstdWithoutSize(t *testing.T, data []byte) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := zstd.NewWriter(&out, zstd.WithZeroFrames(true))
	require.NoError(t, err)
	_, err = w.Write(data)
	require.NoError(t, err)
	require.NoError(t, w.Flush()) // forces out the header before the size is known
	require.NoError(t, w.Close())
	var h zstd.Header
	require.NoError(t, h.Decode(out.Bytes()))
	require.False(t, h.HasFCS)
	return out.Bytes()
}

func TestDecompressionLimitIsExact(t *testing.T) {
	data := bytes.Repeat([]byte("samsa"), 40_000)
	small := bytes.Repeat([]byte("samsa"), 40)
	frames := slices.Concat(zstdWithoutSize(t, data[:70_000]), zstdWithoutSize(t, nil), zstdWithoutSize(t, data[70_000:]))
	two := append(gzipped(t, data[:9]), gzipped(t, data[9:])...)
	own := func(c Compression) []byte {
		out, ok := compressIfSmaller(c, nil, data)
		require.True(t, ok)
		return out
	}
	for name, c := range map[string]struct {
		codec Compression
		src   []byte
	}{
		"gzip": {Gzip, own(Gzip)}, "gzip, in two": {Gzip, two},
		"snappy": {Snappy, own(Snappy)}, "snappy, one block": {Snappy, snappy.Encode(nil, data)},
		"lz4": {LZ4, own(LZ4)}, "lz4, one block": {LZ4, lz4Frame(t, data)},
		"zstd": {Zstd, own(Zstd)}, "zstd, frames of unknown size": {Zstd, frames},
	} {
		for _, limit := range []int{len(data), len(data) + 1, 10 * len(data)} {
			out, err := decompress(c.codec, c.src, limit)
			require.NoError(t, err, name)
			require.True(t, bytes.Equal(data, out), name)
			require.LessOrEqual(t, cap(out), 2*len(out), name)
			out, err = decompressInto(make([]byte, 3, 1<<20), c.codec, c.src, limit)
			require.NoError(t, err, name)
			require.True(t, bytes.Equal(data, out), name)
		}
		for _, limit := range []int{len(data) - 1, len(data) - 20, 1, 0} {
			_, err := decompress(c.codec, c.src, limit)
			require.ErrorIs(t, err, ErrTooLarge, "%s: %d", name, limit)
			_, err = decompressInto(make([]byte, 0, 1<<20), c.codec, c.src, limit)
			require.ErrorIs(t, err, ErrTooLarge, "%s: %d", name, limit)
		}
	}
	out, err := decompress(Zstd, zstdWithoutSize(t, small), 1<<20)
	require.NoError(t, err)
	require.Equal(t, small, out)
	require.LessOrEqual(t, cap(out), 2*len(out), "excess capacity is released")
	out, err = decompress(NoCompression, data, 1)
	require.NoError(t, err)
	require.Equal(t, data, out)
}

// lz4Frame compresses data with the frame writer of the lz4 library.
func lz4Frame(t *testing.T, data []byte, options ...lz4.Option) []byte {
	t.Helper()
	var out bytes.Buffer
	w := lz4.NewWriter(&out)
	require.NoError(t, w.Apply(append(options, lz4.ConcurrencyOption(1))...))
	_, err := w.Write(data)
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return out.Bytes()
}

// BenchmarkCompress measures each codec on 64 KiB of typical records. The ratio metric is the
// uncompressed size divided by the compressed size.
func BenchmarkCompress(b *testing.B) {
	for _, codec := range append([]Compression{NoCompression}, codecs...) {
		var builder Builder
		records := fillWithSampleRecords(&builder, 64<<10)
		plain := builder.Size()
		b.Run(fmt.Sprint(codec, "/build"), func(b *testing.B) {
			b.SetBytes(int64(plain))
			b.ReportAllocs()
			var batch Batch
			for b.Loop() {
				builder.Reset(nil)
				for i := range records {
					builder.Append(records[i].Timestamp, records[i].Key, records[i].Value, nil)
				}
				batch = builder.Compress(codec)
			}
			b.ReportMetric(float64(plain)/float64(len(batch)), "ratio")
		})
		batch := builder.Compress(codec)
		b.Run(fmt.Sprint(codec, "/check"), func(b *testing.B) {
			b.SetBytes(int64(plain))
			b.ReportAllocs()
			for b.Loop() {
				if err := batch.CheckRecords(); err != nil {
					b.Fatal(err)
				}
			}
		})
		b.Run(fmt.Sprint(codec, "/records"), func(b *testing.B) {
			b.SetBytes(int64(plain))
			b.ReportAllocs()
			for b.Loop() {
				for _, err := range batch.Records() {
					if err != nil {
						b.Fatal(err)
					}
				}
			}
		})
	}
}
