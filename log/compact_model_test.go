package log

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log/batchheader"
)

// A compactionModel holds the segments of a log in memory and compacts them. It also keeps every
// record ever written, as the reference for the results.
type compactionModel struct {
	*rapid.T
	policy               compactionPolicy
	segments             [][]Batch // the last segment is the active one
	writtenRecords       []Record  // indexed by offset
	epochs               []Epoch   // indexed by offset
	lastOffsetByProducer map[int64]Offset
	nextSequence         map[int64]int32

	now                    int64
	compactUpTo            Offset
	compactedBelow         Offset
	nextDeleteHorizon      int64
	tombstonesRemovedBelow Offset           // tombstones below this offset may have been removed
	tombstoneFirstSeenAt   map[Offset]int64 // time of the first pass over each tombstone

	reader slowReader
}

// A slowReader reads the log from start to end, a few batches at a time.
type slowReader struct {
	nextOffset  Offset
	startedAt   int64
	valuesByKey map[string]string
}

func newCompactionModel(t *rapid.T) *compactionModel {
	return &compactionModel{
		T:                    t,
		policy:               compactionPolicy{segmentBytes: int64(rapid.IntRange(200, 1500).Draw(t, "segment bytes")), minDirtyRatio: 0.3},
		segments:             [][]Batch{nil},
		lastOffsetByProducer: map[int64]Offset{},
		nextSequence:         map[int64]int32{},
		now:                  1 << 40,
		nextDeleteHorizon:    noDeleteHorizon,
		tombstoneFirstSeenAt: map[Offset]int64{},
		reader:               slowReader{valuesByKey: map[string]string{}, startedAt: 1 << 40},
	}
}

func (c *compactionModel) endOffset() Offset { return Offset(len(c.writtenRecords)) }

func (c *compactionModel) batches() []Batch {
	var all []Batch
	for _, s := range c.segments {
		all = append(all, s...)
	}
	return all
}

func (c *compactionModel) segmentInfos() []compactionCandidate {
	var views []compactionCandidate
	next := Offset(0)
	for _, s := range c.segments {
		v := compactionCandidate{baseOffset: next, endOffset: next}
		for _, b := range s {
			v.size += int64(len(b))
			v.endOffset, next = b.Next(), b.Next()
			v.maxTimestamp = max(v.maxTimestamp, b.MaxTimestamp())
		}
		views = append(views, v)
	}
	return views
}

func (c *compactionModel) appendRandomBatch() {
	epoch := Epoch(1)
	if n := len(c.epochs); n > 0 {
		epoch = c.epochs[n-1]
	}
	if rapid.IntRange(0, 9).Draw(c.T, "new epoch") == 0 {
		epoch += 2
	}
	var b Builder
	for range rapid.IntRange(1, 5).Draw(c.T, "records") {
		key := []byte(rapid.SampledFrom([]string{"", "a", "b", "c", "d", "e", "f"}).Draw(c.T, "key"))
		value := fmt.Append(nil, "v", len(c.writtenRecords)+b.Count())
		switch rapid.IntRange(0, 5).Draw(c.T, "kind") {
		case 0:
			key = nil
		case 1, 2:
			value = nil
		}
		var headers []Header
		if rapid.Bool().Draw(c.T, "header") {
			headers = []Header{{Key: "h", Value: value}}
		}
		b.Append(c.now-int64(rapid.IntRange(0, 100).Draw(c.T, "late")), key, value, headers)
	}
	batch := b.Build()
	batch.Place(c.endOffset(), epoch)
	if id := int64(rapid.IntRange(0, 5).Draw(c.T, "producer")); id > 0 {
		batch = withProducer(batch, id, 0, c.nextSequence[id])
		c.nextSequence[id] = addSequence(c.nextSequence[id], int32(batch.Count()))
		c.lastOffsetByProducer[id] = batch.Last()
	}
	if rapid.IntRange(0, 3).Draw(c.T, "append time") == 0 {
		batch = withAttrs(batch, batchheader.AttrLogAppendTime)
	}
	for _, r := range decodeRecords(c.T, batch) {
		c.writtenRecords = append(c.writtenRecords, r)
		c.epochs = append(c.epochs, epoch)
	}
	active := len(c.segments) - 1
	c.segments[active] = append(c.segments[active], batch)
	if c.segmentInfos()[active].size > c.policy.segmentBytes/2 {
		c.segments = append(c.segments, nil)
	}
}

// compact runs one pass. A simulated crash may stop it between two groups.
func (c *compactionModel) compact() {
	views := c.policy.compactableSegments(c.segmentInfos(), c.compactUpTo, c.now)
	if len(views) == 0 {
		return
	}
	upTo := views[len(views)-1].endOffset
	pass := compactionParams{
		keyOffsets: newKeyOffsetMap(rapid.IntRange(2, 20).Draw(c.T, "keys")*keyOffsetEntrySize, c.compactedBelow, upTo),
		now:        c.now, tombstoneRetentionMillis: testTombstoneAge, maxDecompressedBytes: 1 << 20,
		isLastBatchOfProducer: func(b Batch) bool {
			last, ok := c.lastOffsetByProducer[b.ProducerID()]
			return ok && last == b.Last()
		},
	}
	for _, b := range c.batches() {
		if b.Next() <= c.compactedBelow || b.First() >= upTo {
			continue
		}
		full, err := pass.keyOffsets.addBatch(b, 1<<20)
		require.NoError(c, err)
		if full {
			break
		}
	}
	groups := c.policy.groupSegmentsForMerge(views, pass.keyOffsets.endOffset)
	complete := true
	stats := compactionStats{nextDeleteHorizon: noDeleteHorizon}
	for i, g := range groups { // each earlier group has become one segment, so g starts at index i
		if rapid.IntRange(0, 9).Draw(c.T, "crash") == 0 {
			complete = false
			break
		}
		stats.add(c.rewriteSegmentGroup(pass, i, g))
	}
	c.tombstonesRemovedBelow = max(c.tombstonesRemovedBelow, stats.tombstonesRemovedBelow)
	if complete {
		c.compactedBelow, c.nextDeleteHorizon = max(c.compactedBelow, pass.keyOffsets.endOffset), stats.nextDeleteHorizon
		c.checkFullyCompacted(pass)
	}
	c.checkInvariants()
}

// rewriteSegmentGroup replaces the group of segments that starts at index at with one compacted
// segment.
func (c *compactionModel) rewriteSegmentGroup(pass compactionParams, at int, group []compactionCandidate) compactionStats {
	size := int64(0)
	for _, g := range group {
		size += g.size
	}
	r := newBatchCompactor(pass, group[0].baseOffset, size)
	var out, buf []byte
	for _, s := range c.segments[at : at+len(group)] {
		for _, b := range s {
			var err error
			buf, err = r.compactBatch(buf[:0], b)
			require.NoError(c, err)
			out = append(out, buf...)
			for _, rec := range decodeRecords(c.T, b) {
				if _, ok := c.tombstoneFirstSeenAt[rec.Offset]; !ok && rec.Value == nil && b.First() < pass.keyOffsets.endOffset {
					c.tombstoneFirstSeenAt[rec.Offset] = c.now
				}
			}
		}
	}
	out = append(out, r.finish(nil)...)
	require.EqualValues(c, len(out), r.stats.bytesOut)
	require.LessOrEqual(c, len(out), int(size)+9*int(r.stats.recordsIn))
	c.segments = append(c.segments[:at:at], append([][]Batch{splitBatches(c.T, out)}, c.segments[at+len(group):]...)...)
	return r.stats
}

// checkInvariants verifies that the log is contiguous, and still has every record and batch that
// compaction must keep.
func (c *compactionModel) checkInvariants() {
	next := Offset(0)
	state := map[string]string{}
	kept := map[Offset]bool{}
	lasts := map[int64]Offset{}
	for _, b := range c.batches() {
		require.NoError(c, b.Check())
		require.Equal(c, next, b.First(), "batches are contiguous")
		next = b.Next()
		for off := b.First(); off < b.Next(); off++ {
			require.Equal(c, c.epochs[off], b.Epoch(), "the epoch of %d", off)
		}
		if b.ProducerID() >= 0 {
			lasts[b.ProducerID()] = b.Last()
		}
		for _, r := range decodeRecords(c.T, b) {
			require.Equal(c, c.writtenRecords[r.Offset], r)
			kept[r.Offset] = true
			applyRecord(state, r)
		}
	}
	require.Equal(c, c.endOffset(), next)
	require.Equal(c, c.latestValues(), state, "state seen by a reader from the start")
	for id, last := range c.lastOffsetByProducer {
		require.Equal(c, last, lasts[id], "the last batch of producer %d", id)
	}
	newest := map[string]Offset{}
	for _, r := range c.writtenRecords {
		if r.Key == nil {
			require.True(c, kept[r.Offset], "%d has no key", r.Offset)
		} else {
			newest[string(r.Key)] = r.Offset
		}
	}
	for key, off := range newest {
		if kept[off] {
			continue
		}
		require.Nil(c, c.writtenRecords[off].Value, "the last value of %q", key)
		require.LessOrEqual(c, c.tombstoneFirstSeenAt[off]+testTombstoneAge, c.now, "tombstone %d was removed too early", off)
		require.Less(c, off, c.tombstonesRemovedBelow, "removedBelow must cover tombstone %d", off)
	}
}

// checkFullyCompacted verifies that a complete pass has left no superseded records, expired
// tombstones or unmerged fillers below its end.
func (c *compactionModel) checkFullyCompacted(pass compactionParams) {
	newest := map[string]Offset{}
	for _, r := range c.writtenRecords[:pass.keyOffsets.endOffset] {
		if r.Key != nil {
			newest[string(r.Key)] = r.Offset
		}
	}
	pending := noDeleteHorizon
	for i, b := range c.batches() {
		for _, r := range decodeRecords(c.T, b) {
			if r.Key == nil || r.Offset >= pass.keyOffsets.endOffset {
				continue
			}
			require.Equal(c, newest[string(r.Key)], r.Offset, "a superseded record of %q remains", r.Key)
			if r.Value == nil {
				require.NotZero(c, b.Attributes()&batchheader.AttrDeleteHorizon)
				require.Greater(c, b.BaseTimestamp(), c.now, "expired tombstone %d remains", r.Offset)
				pending = min(pending, b.BaseTimestamp())
			}
		}
		if i > 0 && isGapFillerBatch(b) && b.Last() < pass.keyOffsets.endOffset {
			before := c.batches()[i-1]
			joined := isGapFillerBatch(before) && before.Epoch() == b.Epoch() && !c.isSegmentBase(b.First())
			require.False(c, joined, "fillers at %d are not merged", b.First())
		}
	}
	require.LessOrEqual(c, c.nextDeleteHorizon, pending)
}

func isGapFillerBatch(b Batch) bool { return b.Count() == 0 && b.ProducerID() < 0 }

func (c *compactionModel) isSegmentBase(off Offset) bool {
	for _, v := range c.segmentInfos() {
		if v.baseOffset == off {
			return true
		}
	}
	return false
}

func applyRecord(state map[string]string, r Record) {
	switch {
	case r.Key == nil:
	case r.Value == nil:
		delete(state, string(r.Key))
	default:
		state[string(r.Key)] = string(r.Value)
	}
}

func (c *compactionModel) latestValues() map[string]string {
	state := map[string]string{}
	for _, r := range c.writtenRecords {
		applyRecord(state, r)
	}
	return state
}

// advanceSlowReader advances the slow reader. On reaching the end of the log, the reader must have
// the latest value of every key, unless it took longer than tombstones are retained.
func (c *compactionModel) advanceSlowReader() {
	left := rapid.IntRange(1, 6).Draw(c.T, "batches")
	for _, b := range c.batches() {
		if b.Last() < c.reader.nextOffset || left == 0 {
			continue
		}
		left--
		for _, r := range decodeRecords(c.T, b) {
			if r.Offset >= c.reader.nextOffset {
				applyRecord(c.reader.valuesByKey, r)
			}
		}
		c.reader.nextOffset = b.Next()
	}
	slow := c.now >= c.reader.startedAt+testTombstoneAge
	if c.reader.nextOffset == c.endOffset() && !slow {
		require.Equal(c, c.latestValues(), c.reader.valuesByKey, "state seen by a slow reader")
	}
	if c.reader.nextOffset == c.endOffset() || slow {
		c.reader = slowReader{valuesByKey: map[string]string{}, startedAt: c.now}
	}
}

func TestCompactionMatchesReferenceModel(t *testing.T) {
	sample.Heavy(t)
	rapid.Check(t, func(t *rapid.T) {
		c := newCompactionModel(t)
		t.Repeat(map[string]func(*rapid.T){
			"append": func(*rapid.T) { c.appendRandomBatch() },
			"append more": func(*rapid.T) {
				for range 3 {
					c.appendRandomBatch()
				}
			},
			"commit": func(t *rapid.T) {
				c.compactUpTo = Offset(rapid.IntRange(int(c.compactUpTo), int(c.endOffset())).Draw(t, "up to"))
			},
			"compact":                   func(*rapid.T) { c.compactUpTo = c.endOffset(); c.compact() },
			"compact what is committed": func(*rapid.T) { c.compact() },
			"wait":                      func(t *rapid.T) { c.now += int64(rapid.IntRange(1, testTombstoneAge).Draw(t, "milliseconds")) },
			"read":                      func(*rapid.T) { c.advanceSlowReader() },
			"expire a producer": func(t *rapid.T) {
				delete(c.lastOffsetByProducer, int64(rapid.IntRange(1, 5).Draw(t, "producer")))
			},
		})
	})
}
