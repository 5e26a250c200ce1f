package log

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log/batchheader"
)

const testTombstoneAge = 1000 // in milliseconds

// compactOnce runs one pass over all batches as a single group. Unless c.keyOffsets is set, the key
// map covers everything from offset start on.
func compactOnce(t require.TestingT, batches []Batch, start Offset, c compactionParams) ([]Batch, compactionStats) {
	first, size := Offset(0), int64(0)
	if len(batches) > 0 {
		first = batches[0].First()
		start = max(start, first)
	}
	if c.keyOffsets == nil {
		c.keyOffsets = newKeyOffsetMap(1<<20, start, start+1<<10)
		for _, b := range batches {
			if b.Next() <= start {
				continue
			}
			full, err := c.keyOffsets.addBatch(b, 1<<20)
			require.NoError(t, err)
			require.False(t, full)
		}
	}
	if c.maxDecompressedBytes == 0 {
		c.maxDecompressedBytes = 1 << 20
	}
	for _, b := range batches {
		size += int64(len(b))
	}
	c.tombstoneRetentionMillis = testTombstoneAge
	r := newBatchCompactor(c, first, size)
	var out []byte
	var err error
	for _, b := range batches {
		before := string(b)
		out, err = r.compactBatch(out, b)
		require.NoError(t, err)
		require.Equal(t, before, string(b), "the input stays as it is")
	}
	out = r.finish(out)
	require.Equal(t, size, r.stats.bytesIn)
	require.EqualValues(t, len(out), r.stats.bytesOut)
	return splitBatches(t, out), r.stats
}

func splitBatches(t require.TestingT, data []byte) []Batch {
	var batches []Batch
	for len(data) > 0 {
		b, rest, err := SplitBatch(data)
		require.NoError(t, err)
		require.NoError(t, b.Check())
		batches, data = append(batches, b), rest
	}
	return batches
}

// formatBatches formats batches for comparison in table tests: the offset range, the epoch, and
// then each record as its offset and the form that keyedBatch accepts.
func formatBatches(t require.TestingT, batches []Batch) []string {
	var out []string
	for _, b := range batches {
		s := fmt.Sprintf("%d-%d e%d:", b.First(), b.Last(), b.Epoch())
		for r, err := range b.Records() {
			require.NoError(t, err)
			s += fmt.Sprintf(" %d/%s", r.Offset, r.Key)
			if r.Value != nil {
				s += "=" + string(r.Value)
			}
		}
		out = append(out, s)
	}
	return out
}

func decodeRecords(t require.TestingT, b Batch) []Record {
	var rs []Record
	for r, err := range b.Records() {
		require.NoError(t, err)
		rs = append(rs, r)
	}
	return rs
}

// patchBatch returns a copy of b that has been modified by change and has a valid checksum.
func patchBatch(b Batch, change func(h Batch)) Batch {
	b = append(Batch(nil), b...)
	change(b)
	return recomputeChecksum(b)
}

// batchFromHexRecord returns a batch of one record, whose encoding is given in hexadecimal.
func batchFromHexRecord(first Offset, epoch Epoch, record string) Batch {
	raw, err := hex.DecodeString(strings.ReplaceAll(record, " ", ""))
	if err != nil {
		panic(err)
	}
	b := append(newGapFillerBatch(first, first, epoch), raw...)
	return patchBatch(b, func(h Batch) {
		binary.BigEndian.PutUint32(h[batchheader.LengthPos:], uint32(len(h)-batchheader.LengthFieldEnd))
		h[batchheader.RecordCountPos+3] = 1
	})
}

func withProducer(b Batch, id int64, epoch int16, sequence int32) Batch {
	return patchBatch(b, func(h Batch) {
		binary.BigEndian.PutUint64(h[batchheader.ProducerIDPos:], uint64(id))
		binary.BigEndian.PutUint16(h[batchheader.ProducerEpochPos:], uint16(epoch))
		binary.BigEndian.PutUint32(h[batchheader.BaseSequencePos:], uint32(sequence))
	})
}

func withAttrs(b Batch, attrs uint16) Batch {
	return patchBatch(b, func(h Batch) { binary.BigEndian.PutUint16(h[batchheader.AttributesPos:], attrs) })
}

func TestBatchCompactionKeepsLastRecordOfEachKey(t *testing.T) {
	for name, c := range map[string]struct {
		in   []Batch
		want []string
	}{
		"nothing": {},
		"a repeated key": {
			[]Batch{keyedBatch(0, 1, 5, "a=1", "b=1"), keyedBatch(2, 1, 5, "a=2")},
			[]string{"0-1 e1: 1/b=1", "2-2 e1: 2/a=2"},
		},
		"a key repeated within a batch": {
			[]Batch{keyedBatch(0, 1, 5, "a=1", "a=2", "a=3", "b=1")},
			[]string{"0-3 e1: 2/a=3 3/b=1"},
		},
		"records without a key": {
			[]Batch{keyedBatch(0, 1, 5, "=1", "=1", "a=1"), keyedBatch(3, 1, 5, "=1", "a=2")},
			[]string{"0-2 e1: 0/=1 1/=1", "3-4 e1: 3/=1 4/a=2"},
		},
		"a tombstone supersedes": {
			[]Batch{keyedBatch(0, 1, 5, "a=1", "b=1"), keyedBatch(2, 1, 5, "a")},
			[]string{"0-1 e1: 1/b=1", "2-2 e1: 2/a"},
		},
		"a tombstone is superseded": {
			[]Batch{keyedBatch(0, 1, 5, "a", "b=1"), keyedBatch(2, 1, 5, "a=2")},
			[]string{"0-1 e1: 1/b=1", "2-2 e1: 2/a=2"},
		},
		"empty batches become one filler": {
			[]Batch{keyedBatch(7, 1, 5, "a=1", "b=1"), keyedBatch(9, 1, 5, "a=2"), keyedBatch(10, 1, 5, "a=3", "b=2")},
			[]string{"7-9 e1:", "10-11 e1: 10/a=3 11/b=2"},
		},
		"a filler at the end": {
			[]Batch{keyedBatch(0, 1, 5, "b=1"), keyedBatch(1, 1, 5, "a=1"), newGapFillerBatch(2, 2, 1), keyedBatch(3, 1, 5, "a=2"), newGapFillerBatch(4, 7, 1)},
			[]string{"0-0 e1: 0/b=1", "1-2 e1:", "3-3 e1: 3/a=2", "4-7 e1:"},
		},
		"fillers merge with those already there": {
			[]Batch{newGapFillerBatch(0, 4, 1), keyedBatch(5, 1, 5, "a=1"), newGapFillerBatch(6, 9, 1), newGapFillerBatch(10, 11, 1), keyedBatch(12, 1, 5, "a=2")},
			[]string{"0-11 e1:", "12-12 e1: 12/a=2"},
		},
		"a filler ends with its epoch": {
			[]Batch{keyedBatch(0, 1, 5, "a=1"), keyedBatch(1, 2, 5, "a=2"), newGapFillerBatch(2, 5, 2), keyedBatch(6, 4, 5, "a=3")},
			[]string{"0-0 e1:", "1-5 e2:", "6-6 e4: 6/a=3"},
		},
		"a filler is limited by the maximum offset delta": {
			[]Batch{newGapFillerBatch(0, math.MaxInt32-1, 1), keyedBatch(math.MaxInt32, 1, 5, "a=1"), keyedBatch(math.MaxInt32+1, 1, 5, "a=2"), keyedBatch(math.MaxInt32+2, 1, 5, "a=3")},
			[]string{"0-2147483647 e1:", "2147483648-2147483648 e1:", "2147483649-2147483649 e1: 2147483649/a=3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			out, stats := compactOnce(t, c.in, 0, compactionParams{now: 5000})
			require.Equal(t, c.want, formatBatches(t, out))
			require.True(t, stats.outputDiffers || len(c.in) == 0)
			again, stats := compactOnce(t, out, 0, compactionParams{now: 5000})
			require.Equal(t, out, again, "a second pass changes nothing")
			require.False(t, stats.outputDiffers)
		})
	}
}

func newGapFillerBatch(first, last Offset, epoch Epoch) Batch {
	var f gapFillerBatch
	f.setOffsetRange(first, last, epoch)
	return f.header[:]
}

// The expected bytes must never change, because existing logs contain this format.
func TestEmptyBatchLeftByCompactionMatchesGoldenBytes(t *testing.T) {
	const want = "0000000000000007" + "00000031" + "00000003" + "02" + "7bbd84bc" +
		"0000" + "00000002" + "ffffffffffffffff" + "ffffffffffffffff" +
		"ffffffffffffffff" + "ffff" + "ffffffff" + "00000000"
	require.Equal(t, want, fmt.Sprintf("%x", []byte(newGapFillerBatch(7, 9, 3))))
}

// A follower whose log ends inside one of the leader's fillers needs the remainder of that filler.
// No other kind of batch can be split.
func TestOnlyEmptyBatchesLeftByCompactionCanBeSplit(t *testing.T) {
	b := newGapFillerBatch(7, 11, 3)
	rest, ok := b.Rest(9)
	require.True(t, ok)
	require.Equal(t, newGapFillerBatch(9, 11, 3), rest)
	require.NoError(t, rest.Check())
	for name, c := range map[string]struct {
		b    Batch
		from Offset
	}{
		"from is the first offset": {b, 7},
		"from is before the batch": {b, 6},
		"from is after the batch":  {b, 12},
		"batch with records":       {keyedBatch(7, 3, 10, "a=1", "b=2"), 8},
		"batch with a producer ID": {withProducer(newGapFillerBatch(7, 11, 3), 4, 0, 9), 9},
		"batch with producer ID 0": {withProducer(newGapFillerBatch(7, 11, 3), 0, 0, 9), 9},
		"control batch":            {withAttrs(newGapFillerBatch(7, 11, 3), batchheader.AttrControl), 9},
	} {
		_, ok := c.b.Rest(c.from)
		require.False(t, ok, name)
	}
}

func TestCompactionCopiesUnchangedBatchesVerbatim(t *testing.T) {
	in := []Batch{
		keyedBatch(0, 1, 5, "a=1", "=1"),
		withAttrs(keyedBatch(2, 1, 5, "b=1", "c=1"), batchheader.AttrLogAppendTime),
		withProducer(keyedBatch(4, 1, 5, "d=1"), 8, 1, math.MaxInt32),
		withAttrs(keyedBatch(5, 1, 5, "f=0"), batchheader.AttrControl),
		keyedBatch(6, 2, 5, "j=2", "e=1"),
		patchBatch(keyedBatch(8, 2, 5, "f=1", "g=1"), func(h Batch) { binary.BigEndian.PutUint64(h[batchheader.MaxTimestampPos:], 9_000) }),
		patchBatch(keyedBatch(10, 2, 5, "h=1", "i=1"), func(h Batch) { h[BatchOverhead+1] = 0xff }), // the first record's attributes
	}
	out, stats := compactOnce(t, in, 0, compactionParams{now: 5000})
	require.Equal(t, in, out)
	require.False(t, stats.outputDiffers)
	require.Equal(t, stats.recordsIn, stats.recordsOut)
	require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)
}

func TestCompactionPreservesBatchHeaderAndSurvivingRecords(t *testing.T) {
	for _, attrs := range []uint16{0, batchheader.AttrLogAppendTime, batchheader.AttrTransactional} {
		in := withProducer(keyedBatch(10, 3, 500, "a=1", "b=1", "=1", "a=2", "c=1"), 77, 5, math.MaxInt32-1)
		in = withAttrs(in, attrs)
		out, stats := compactOnce(t, []Batch{in, keyedBatch(15, 3, 5, "c=2", "a=3")}, 0, compactionParams{now: 5000})
		require.Len(t, out, 2)
		b := out[0]
		want := patchBatch(in, func(h Batch) {
			h[batchheader.AttributesPos+1] &^= batchheader.AttrTransactional
			if attrs&batchheader.AttrLogAppendTime == 0 {
				binary.BigEndian.PutUint64(h[batchheader.MaxTimestampPos:], 502)
			}
			binary.BigEndian.PutUint32(h[batchheader.RecordCountPos:], 2)
			binary.BigEndian.PutUint32(h[batchheader.LengthPos:], uint32(len(b)-batchheader.LengthFieldEnd))
		})[:BatchOverhead]
		binary.BigEndian.PutUint32(want[batchheader.CRCPos:], binary.BigEndian.Uint32(b[batchheader.CRCPos:]))
		require.Equal(t, want, b[:BatchOverhead])
		var from, kept []Record
		for r := range in.Records() {
			if r.Offset == 11 || r.Offset == 12 {
				from = append(from, r)
			}
		}
		for r, err := range b.Records() {
			require.NoError(t, err)
			kept = append(kept, r)
		}
		require.Equal(t, from, kept)
		require.Equal(t, []int64{7, 4}, []int64{stats.recordsIn, stats.recordsOut})
	}
}

func TestCompactionKeepsLastBatchOfActiveProducer(t *testing.T) {
	for _, attrs := range []uint16{0, batchheader.AttrLogAppendTime, batchheader.AttrDeleteHorizon} {
		old := withAttrs(withProducer(keyedBatch(1, 1, 10, "a=1", "b=1"), 7, 2, 30), attrs)
		in := []Batch{keyedBatch(0, 1, 10, "a=0"), old, keyedBatch(3, 1, 10, "a=2", "b=2"), withProducer(keyedBatch(5, 1, 10, "a=3"), 8, 0, 0), keyedBatch(6, 1, 10, "a=4")}
		var asked []Offset
		active := compactionParams{now: 5000, isLastBatchOfProducer: func(b Batch) bool {
			asked = append(asked, b.First())
			return b.ProducerID() == 7
		}}
		out, stats := compactOnce(t, in, 0, active)
		require.Equal(t, []string{"0-0 e1:", "1-2 e1:", "3-4 e1: 4/b=2", "5-5 e1:", "6-6 e1: 6/a=4"}, formatBatches(t, out))
		require.Equal(t, []Offset{1, 5}, asked, "the callback sees only batches with a producer ID")
		b := out[1]
		require.Equal(t, []int64{7, 2, 30}, []int64{b.ProducerID(), int64(b.ProducerEpoch()), int64(b.BaseSequence())})
		require.Equal(t, attrs&batchheader.AttrLogAppendTime, b.Attributes())
		require.Equal(t, []int64{-1, 11}, []int64{b.BaseTimestamp(), b.MaxTimestamp()})
		require.EqualValues(t, 1, b.lastOffsetDelta())

		require.True(t, stats.outputDiffers)

		again, stats := compactOnce(t, out, 0, active)
		require.Equal(t, out, again)
		require.False(t, stats.outputDiffers)
		later, stats := compactOnce(t, out, 0, compactionParams{now: 5000})
		require.Equal(t, []string{"0-2 e1:", "3-4 e1: 4/b=2", "5-5 e1:", "6-6 e1: 6/a=4"}, formatBatches(t, later))
		require.True(t, stats.outputDiffers)
	}
}

func TestCompactionKeepsLastBatchOfProducerZero(t *testing.T) {
	in := []Batch{withProducer(keyedBatch(0, 1, 10, "a=1"), 0, 2, 30), keyedBatch(1, 1, 10, "a=2")}
	out, _ := compactOnce(t, in, 0, compactionParams{isLastBatchOfProducer: func(Batch) bool { return true }})
	require.Zero(t, out[0].ProducerID())
	require.EqualValues(t, 30, out[0].BaseSequence())
}

func TestCompactedBatchHasMaximumTimestampOfSurvivingRecords(t *testing.T) {
	var b Builder
	b.Append(90, []byte("a"), []byte("superseded"), nil)
	b.Append(10, []byte("a"), []byte("1"), nil)
	b.Append(30, []byte("b"), []byte("1"), nil)
	b.Append(20, []byte("c"), []byte("1"), nil)
	out, _ := compactOnce(t, []Batch{b.Build()}, 0, compactionParams{})
	require.EqualValues(t, 30, out[0].MaxTimestamp())
}

func TestCompactionLeavesFirstBatchAfterKeyMapUnchanged(t *testing.T) {
	for name, b := range map[string]Batch{
		"tombstone":     keyedBatch(3, 1, 10, "a"),
		"transactional": withAttrs(keyedBatch(3, 1, 10, "a=1"), batchheader.AttrTransactional),
		"marker":        markerAt(3, Marker{ProducerID: 7, Serial: 1}, 10),
	} {
		out, _ := compactOnce(t, []Batch{b}, 0, compactionParams{keyOffsets: newKeyOffsetMap(1<<10, 3, 3)})
		require.Equal(t, []Batch{b}, out, name)
	}
}

func TestCheckKeysRejectsRecordWithoutKey(t *testing.T) {
	require.NoError(t, keyedBatch(0, 1, 10, "a=1", "b").CheckKeys())
	require.ErrorIs(t, keyedBatch(0, 1, 10, "a=1", "=2").CheckKeys(), ErrCorrupt)
}

func TestCompactionReportsChangeWhenItEmptiesBatch(t *testing.T) {
	in := []Batch{withProducer(keyedBatch(0, 1, 10, "a=1"), 7, 2, 30), keyedBatch(1, 1, 10, "a=2")}
	_, stats := compactOnce(t, in, 0, compactionParams{now: 5000, isLastBatchOfProducer: func(Batch) bool { return true }})
	require.True(t, stats.outputDiffers)
}

func TestCompactionKeepsCompressionCodec(t *testing.T) {
	for _, codec := range codecs {
		var b Builder
		fillWithSampleRecords(&b, 8<<10)
		b.Append(1_700_000_000_000, []byte("zone-0"), sampleJSONValue(0), nil) // supersedes the first record
		batch := append(Batch(nil), b.Compress(codec)...)
		out, stats := compactOnce(t, []Batch{batch}, 0, compactionParams{now: 5000, isLastBatchOfProducer: func(Batch) bool { return false }})
		require.True(t, stats.outputDiffers)
		require.Len(t, out, 1)
		require.Equal(t, codec, out[0].Compression())
		want := collectRecords(t, batch)[1:]
		require.Equal(t, want, collectRecords(t, out[0]))
	}
}

func TestCompactionRejectsInvalidBatches(t *testing.T) {
	good := keyedBatch(3, 2, 10, "a=1", "b=1")
	for name, c := range map[string]struct {
		b    Batch
		want error
	}{
		"gap":                              {keyedBatch(4, 2, 10, "a=1"), ErrCorrupt},
		"an older epoch":                   {keyedBatch(3, 0, 10, "a=1"), ErrCorrupt},
		"damage":                           {append(append(Batch(nil), good[:70]...), append([]byte{good[70] ^ 1}, good[71:]...)...), ErrCorrupt},
		"a record that is too long":        {patchBatch(good, func(h Batch) { h[BatchOverhead] = 0x7e }), ErrCorrupt},
		"a record that is too short":       {patchBatch(good, func(h Batch) { h[BatchOverhead] -= 2 }), ErrCorrupt},
		"two records at one offset":        {patchBatch(good, func(h Batch) { h[BatchOverhead+(len(good)-BatchOverhead)/2+3] = 0 }), ErrCorrupt},
		"a record beyond the batch":        {patchBatch(good, func(h Batch) { h[BatchOverhead+(len(good)-BatchOverhead)/2+3] = 4 }), ErrCorrupt},
		"a header without a key":           {batchFromHexRecord(3, 2, "12 00 00 00 02 61 01 02 01 01"), ErrCorrupt},
		"bytes after the last record":      {patchBatch(good, func(h Batch) { h[batchheader.RecordCountPos+3] = 1 }), ErrCorrupt},
		"bytes in a batch without records": {patchBatch(good, func(h Batch) { h[batchheader.RecordCountPos+3] = 0 }), ErrCorrupt},
		"unknown codec 5":                  {withAttrs(good, 5), ErrUnsupported},
		"unknown codec 7":                  {withAttrs(good, 7), ErrUnsupported},
	} {
		t.Run(name, func(t *testing.T) {
			keys := newKeyOffsetMap(1<<10, 0, 10)
			keys.endOffset = 10
			r := newBatchCompactor(compactionParams{keyOffsets: keys, maxDecompressedBytes: 1 << 20}, 0, 1000)
			out, err := r.compactBatch(nil, keyedBatch(0, 1, 10, "c=1", "d=1", "e=1"))
			require.NoError(t, err)
			same, err := r.compactBatch(out, c.b)
			require.ErrorIs(t, err, c.want)
			require.Equal(t, out, same)
		})
	}
	out, err := newBatchCompactor(compactionParams{keyOffsets: newKeyOffsetMap(0, 0, 0)}, 3, 1000).compactBatch(nil, good)
	require.NoError(t, err)
	require.Equal(t, good, Batch(out))
}

// For any input that passes as a batch, rewriting must not panic or invent records, and a second
// pass must change nothing.
func FuzzCompact(f *testing.F) {
	f.Add([]byte(goldenBatch()), int64(0))
	f.Add([]byte(withAttrs(goldenBatch(), batchheader.AttrTransactional)), int64(0))
	f.Add([]byte(markerAt(5, Marker{ProducerID: 7, Serial: 1}, 1000)), int64(2000))
	f.Fuzz(func(t *testing.T, data []byte, now int64) {
		b, _, err := SplitBatch(data)
		if err != nil {
			return
		}
		b, now = recomputeChecksum(append(Batch(nil), b...)), now%(1<<50)
		limit := len(b) * 4
		if b.Check() != nil || b.Next() < b.First() {
			return
		}
		keys := newKeyOffsetMap(64*keyOffsetEntrySize, b.First(), b.Next())
		if _, err := keys.addBatch(b, limit); err != nil {
			return
		}
		c := compactionParams{keyOffsets: keys, now: now, tombstoneRetentionMillis: testTombstoneAge, maxDecompressedBytes: limit}
		r := newBatchCompactor(c, b.First(), int64(len(b)))
		out, err := r.compactBatch(nil, b)
		if err != nil {
			require.Empty(t, out)
			require.ErrorIs(t, err, ErrCorrupt)
			return
		}
		out = r.finish(out)
		got := splitBatches(t, out)
		require.Len(t, got, 1)
		require.Equal(t, []Offset{b.First(), b.Last()}, []Offset{got[0].First(), got[0].Last()})
		require.Equal(t, b.Epoch(), got[0].Epoch())
		require.Equal(t, !bytes.Equal(b, out), r.stats.outputDiffers)
		if got[0].Count() > 0 && b.Attributes()&batchheader.AttrControl == 0 {
			was := map[Offset]Record{}
			for _, rec := range decodeRecords(t, b) {
				was[rec.Offset] = rec
			}
			for _, rec := range decodeRecords(t, got[0]) {
				require.Equal(t, was[rec.Offset], rec)
			}
		}
		again := newBatchCompactor(c, b.First(), int64(len(out)))
		same, err := again.compactBatch(nil, got[0])
		require.NoError(t, err)
		require.Equal(t, out, again.finish(same))
	})
}

func TestCompactionStatsAreCombinedAcrossSegments(t *testing.T) {
	a := compactionStats{recordsIn: 1, recordsOut: 2, bytesIn: 3, bytesOut: 4, outputDiffers: true, tombstonesRemoved: 5, tombstonesRemovedBelow: 6, nextDeleteHorizon: 7}
	b := compactionStats{recordsIn: 10, recordsOut: 20, bytesIn: 30, bytesOut: 40, tombstonesRemoved: 50, tombstonesRemovedBelow: 5, nextDeleteHorizon: 8}
	want := compactionStats{recordsIn: 11, recordsOut: 22, bytesIn: 33, bytesOut: 44, outputDiffers: true, tombstonesRemoved: 55, tombstonesRemovedBelow: 6, nextDeleteHorizon: 7}
	for _, parts := range [][2]compactionStats{{a, b}, {b, a}} {
		sum := parts[0]
		sum.add(parts[1])
		require.Equal(t, want, sum)
	}
}

func TestTombstoneIsKeptUntilDeleteHorizon(t *testing.T) {
	in := []Batch{keyedBatch(0, 1, 10, "a=1", "b=1"), withProducer(keyedBatch(2, 1, 10, "a", "=1", "b=2"), 4, 0, 9)}
	first, stats := compactOnce(t, in, 0, compactionParams{now: 5000})
	require.Equal(t, []string{"0-1 e1:", "2-4 e1: 2/a 3/=1 4/b=2"}, formatBatches(t, first))
	b := first[1]
	require.EqualValues(t, batchheader.AttrDeleteHorizon, b.Attributes())
	require.EqualValues(t, 6000, b.BaseTimestamp())
	require.EqualValues(t, 12, b.MaxTimestamp())
	require.Equal(t, []int64{4, 9}, []int64{b.ProducerID(), int64(b.BaseSequence())})
	require.Equal(t, decodeRecords(t, in[1]), decodeRecords(t, b), "the records and their timestamps are unchanged")
	require.EqualValues(t, 6000, stats.nextDeleteHorizon)
	require.Zero(t, stats.tombstonesRemovedBelow)

	// A pass before the horizon neither moves the horizon nor removes the tombstone.
	out, stats := compactOnce(t, first, 5, compactionParams{now: 5999})
	require.Equal(t, first, out)
	require.EqualValues(t, 6000, stats.nextDeleteHorizon)

	for name, start := range map[string]Offset{"compacted before": 5, "covered now": 0} {
		out, stats = compactOnce(t, first, start, compactionParams{now: 6000})
		require.Equal(t, []string{"0-1 e1:", "2-4 e1: 3/=1 4/b=2"}, formatBatches(t, out), name)
		require.EqualValues(t, batchheader.AttrDeleteHorizon, out[1].Attributes())
		require.Equal(t, decodeRecords(t, in[1])[1:], decodeRecords(t, out[1]))
		require.EqualValues(t, 3, stats.tombstonesRemovedBelow)
		require.EqualValues(t, 1, stats.tombstonesRemoved)
		require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)
	}
}

func TestTombstoneIsRemovedOnlyAfterEarlierRecords(t *testing.T) {
	expired := func(b Batch) Batch { // gives b a delete horizon that has already passed
		out, _ := compactOnce(t, []Batch{b}, b.First(), compactionParams{now: 0})
		return out[0]
	}
	t.Run("kept beyond the key map", func(t *testing.T) {
		in := []Batch{keyedBatch(0, 1, 10, "a=1"), expired(keyedBatch(1, 1, 10, "a")), keyedBatch(2, 1, 10, "b")}
		c := compactionParams{now: 5000, keyOffsets: newKeyOffsetMap(1<<10, 0, 10)}
		_, err := c.keyOffsets.addBatch(in[0], 1<<20)
		require.NoError(t, err)
		out, stats := compactOnce(t, in, 0, c)
		require.Equal(t, in, out)
		require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)
	})
	t.Run("kept if the key map ends earlier in its batch", func(t *testing.T) {
		in := []Batch{keyedBatch(0, 1, 10, "a=1"), expired(keyedBatch(1, 1, 10, "b", "a"))}
		c := compactionParams{now: 5000, keyOffsets: newKeyOffsetMap(3*keyOffsetEntrySize, 0, 10)} // holds two keys
		for _, b := range in {
			_, err := c.keyOffsets.addBatch(b, 1<<20)
			require.NoError(t, err)
		}
		c.keyOffsets.endOffset = 2
		out, stats := compactOnce(t, in, 0, c)
		require.Equal(t, []string{"0-0 e1:", "1-2 e1: 2/a"}, formatBatches(t, out))
		require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon, "the next pass covers the tombstone anyway")
		require.EqualValues(t, 2, stats.tombstonesRemovedBelow)
	})
	t.Run("kept if missing from the key map", func(t *testing.T) {
		in := []Batch{expired(keyedBatch(0, 1, 10, "a"))}
		c := compactionParams{now: 5000, keyOffsets: newKeyOffsetMap(1<<10, 0, 10)}
		c.keyOffsets.endOffset = 1
		out, _ := compactOnce(t, in, 0, c)
		require.Equal(t, in, out)
	})
	t.Run("a superseded tombstone does not count as removed", func(t *testing.T) {
		in := []Batch{expired(keyedBatch(0, 1, 10, "a", "b")), keyedBatch(2, 1, 10, "a=1")}
		_, stats := compactOnce(t, in, 0, compactionParams{now: 5000})
		require.Equal(t, []int64{1, 2}, []int64{stats.tombstonesRemoved, int64(stats.tombstonesRemovedBelow)})
	})
	t.Run("a committed tombstone deletes and expires", func(t *testing.T) {
		in := []Batch{keyedBatch(0, 1, 10, "a=1"), withAttrs(keyedBatch(1, 1, 10, "a"), batchheader.AttrTransactional)}
		out, _ := compactOnce(t, in, 0, compactionParams{now: 5000})
		require.Equal(t, []string{"0-0 e1:", "1-1 e1: 1/a"}, formatBatches(t, out))
		out, _ = compactOnce(t, out, 2, compactionParams{now: 5000 + testTombstoneAge})
		require.Equal(t, []string{"0-1 e1:"}, formatBatches(t, out))
	})
	t.Run("a null value without a key is not a tombstone", func(t *testing.T) {
		var b Builder
		b.Append(1, nil, nil, nil)
		for _, attrs := range []uint16{0, batchheader.AttrDeleteHorizon} {
			in := []Batch{withAttrs(b.Build(), attrs)}
			out, stats := compactOnce(t, in, 1, compactionParams{now: 5000})
			require.Equal(t, in, out)
			require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)
		}
	})
}

func TestDeleteHorizonWithoutTombstonesIsIgnored(t *testing.T) {
	in := []Batch{withAttrs(keyedBatch(0, 1, 9000, "a=1"), batchheader.AttrDeleteHorizon)}
	out, stats := compactOnce(t, in, 0, compactionParams{now: 5000})
	require.Equal(t, in, out)
	require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)
}

func TestDeleteHorizonPreservesRecordAttributes(t *testing.T) {
	in := []Batch{batchFromHexRecord(0, 1, "0e 7f 00 00 02 61 01 00")}
	out, _ := compactOnce(t, in, 0, compactionParams{now: 5000})
	require.EqualValues(t, batchheader.AttrDeleteHorizon, out[0].Attributes())
	require.EqualValues(t, 0x7f, out[0][BatchOverhead+1])
}

func TestDeleteHorizonIsNotSetIfItWouldExceedSizeLimits(t *testing.T) {
	in := []Batch{keyedBatch(0, 1, 10, "a", "b"), keyedBatch(2, 1, 10, "c=1")}
	grown, _ := compactOnce(t, in, 0, compactionParams{now: 1 << 40})
	n := len(grown[0]) - BatchOverhead
	require.Greater(t, n, len(in[0])-BatchOverhead)
	out, _ := compactOnce(t, in, 0, compactionParams{now: 1 << 40, maxDecompressedBytes: n})
	require.Equal(t, grown, out)
	out, stats := compactOnce(t, in, 0, compactionParams{now: 1 << 40, maxDecompressedBytes: n - 1})
	require.Equal(t, in, out)
	require.Equal(t, noDeleteHorizon, stats.nextDeleteHorizon)

	// A horizon must not push the segment over its size limit either.
	rewriteAll := func(maxSize int64) int {
		c := compactionParams{now: 1 << 40, maxDecompressedBytes: 1 << 20, keyOffsets: newKeyOffsetMap(1<<10, 0, 10)}
		r := newBatchCompactor(c, 0, int64(len(in[0])+len(in[1])))
		c.keyOffsets.endOffset = 3
		r.maxOutputSize = maxSize
		var out []byte
		for _, b := range in {
			var err error
			out, err = r.compactBatch(out, b)
			require.NoError(t, err)
		}
		return len(r.finish(out))
	}
	most := int64(len(grown[0]) + len(grown[1]) + BatchOverhead) // allows for a pending filler
	require.Equal(t, len(grown[0])+len(grown[1]), rewriteAll(most))
	require.Equal(t, len(in[0])+len(in[1]), rewriteAll(most-1))
}

func TestDeleteHorizonSaturatesOnOverflow(t *testing.T) {
	b := keyedBatch(0, 1, math.MinInt64/2, "a", "b=1")
	c := compactionParams{now: 5000, tombstoneRetentionMillis: math.MaxInt64, maxDecompressedBytes: 1 << 20, keyOffsets: newKeyOffsetMap(1<<10, 0, 10)}
	c.keyOffsets.endOffset = 2
	out, err := newBatchCompactor(c, 0, int64(len(b))).compactBatch(nil, b)
	require.NoError(t, err)
	require.Equal(t, noDeleteHorizon, Batch(out).BaseTimestamp())
	require.EqualValues(t, int64(math.MinInt64/2+1), Batch(out).MaxTimestamp())
	require.Equal(t, decodeRecords(t, b), decodeRecords(t, Batch(out)))
}

func TestDeleteHorizonMayPrecedeUnixEpoch(t *testing.T) {
	out, _ := compactOnce(t, []Batch{keyedBatch(0, 1, 10, "a")}, 0, compactionParams{now: -5000})
	require.EqualValues(t, -5000+testTombstoneAge, out[0].BaseTimestamp())
}

func TestCompactionReportsEarliestDeleteHorizon(t *testing.T) {
	in := []Batch{
		withAttrs(keyedBatch(0, 1, 7000, "a"), batchheader.AttrDeleteHorizon),
		withAttrs(keyedBatch(1, 1, 6000, "b"), batchheader.AttrDeleteHorizon),
		withAttrs(keyedBatch(2, 1, 8000, "c"), batchheader.AttrDeleteHorizon),
	}
	_, stats := compactOnce(t, in, 0, compactionParams{now: 5000})
	require.EqualValues(t, 6000, stats.nextDeleteHorizon)
}
