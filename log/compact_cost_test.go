package log_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

const spillFile = "09223372036854775807.cleaned"

// A meteredFS counts the bytes of segments and of compaction's temporary files.
type meteredFS struct {
	log.FS
	read, written, spilled int
}

func (m *meteredFS) Open(name string) (log.File, error) {
	f, err := m.FS.Open(name)
	if err != nil || filepath.Ext(name) != ".log" {
		return f, err
	}
	return meteredFile{f, &m.read, new(int)}, nil
}

func (m *meteredFS) Create(name string) (log.File, error) {
	f, err := m.FS.Create(name)
	switch {
	case err != nil:
		return nil, err
	case filepath.Base(name) == spillFile:
		return meteredFile{f, &m.read, &m.spilled}, nil
	case filepath.Ext(name) == ".cleaned":
		return meteredFile{f, &m.read, &m.written}, nil
	case filepath.Ext(name) == ".log":
		return meteredFile{f, &m.read, new(int)}, nil
	}
	return f, nil
}

func (m *meteredFS) reset()     { m.read, m.written, m.spilled = 0, 0, 0 }
func (m *meteredFS) total() int { return m.read + m.written + m.spilled }

type meteredFile struct {
	log.File
	read, written *int
}

func (f meteredFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	*f.read += n
	return n, err
}

func (f meteredFile) WriteAt(b []byte, at int64) (int, error) {
	*f.written += len(b)
	return f.File.WriteAt(b, at)
}

// A tableLog is a log whose test decides where the segments end.
type tableLog struct {
	*keyedLog
	meter *meteredFS
	disk  *logtest.Disk
}

const (
	tableValueBytes   = 500
	tableSegmentBytes = 12_000 // twenty values
)

func newTableLog(t *testing.T, segmentBytes int64) *tableLog {
	disk := logtest.NewDisk(log.NewMemFS())
	meter := &meteredFS{FS: disk}
	l := openLog(t, meter, "d", log.Config{SegmentBytes: segmentBytes, ZerosAhead: -1})
	return &tableLog{newKeyedLog(t, l, 1), meter, disk}
}

// put writes the keys in [from, to).
func (l *tableLog) put(from, to int) {
	for i := from; i < to; i++ {
		l.appendRecord(fmt.Sprint(i), strings.Repeat("v", tableValueBytes))
	}
}

func (l *tableLog) roll() { require.NoError(l.t, l.Roll()) }

// pass runs a pass, and meters only that.
func (l *tableLog) pass(now int64, cfg log.CompactConfig) log.Compaction {
	l.meter.reset()
	c, err := l.compact(now, cfg)
	require.NoError(l.t, err)
	return c
}

func (l *tableLog) has(off log.Offset) bool {
	records := l.readRecordsFrom(off)
	return len(records) > 0 && records[0].Offset == off
}

func TestCompactionCostPerUpdateDoesNotGrowWithTheKeys(t *testing.T) {
	for _, keys := range []int{250, 2000} {
		l, cost := newTableLog(t, 4*tableSegmentBytes), 0
		cfg := log.CompactConfig{Memory: 24 * 40, MinFreed: 0.2}
		l.put(0, keys)
		l.pass(0, cfg)
		require.Zero(t, l.meter.written, "no key has been updated")
		for i := range 3 * keys {
			key := l.rng.Intn(keys)
			if l.put(key, key+1); i%50 == 0 {
				c := l.pass(0, cfg)
				require.LessOrEqual(t, int64(l.meter.written), 4*(c.BytesIn-c.BytesOut))
				cost += l.meter.total()
			}
		}
		require.Less(t, cost/(3*keys), 10*tableValueBytes, "%d keys", keys)
		require.Less(t, l.checkAgainstWrittenRecords(), 5*keys/2+100)
	}
}

func TestCompactThrottlesAllItsReadsAndWrites(t *testing.T) {
	l := newTableLog(t, 1<<20)
	var b log.Builder
	for i := range 60_000 {
		if b.Append(0, fmt.Append(nil, i%40_000), []byte{1}, nil); b.Count() == 1000 {
			appendAll(t, l.Log, b.Build())
			b = log.Builder{}
		}
	}
	l.roll()
	throttled, largest := 0, 0
	c := l.pass(0, log.CompactConfig{Memory: 24 * 20_000, Throttle: func(_ context.Context, bytes int) error {
		throttled, largest = throttled+bytes, max(largest, bytes)
		return nil
	}})
	require.EqualValues(t, 40_000, c.RecordsOut)
	require.Equal(t, 24*60_000, l.meter.spilled)
	require.InDelta(t, l.meter.total(), throttled, 800<<10, "a scan that ends early leaves one buffer uncounted")
	require.Less(t, largest, 1100<<10)
}

func TestCompactThrottlesAsSoonAsBufferIsFull(t *testing.T) {
	const bufferSize = 256 << 10
	overhead := len(keyedBatch("a", make([]byte, bufferSize))) - bufferSize
	l := newTableLog(t, 8*bufferSize)
	for _, key := range []string{"a", "b", "b"} {
		appendAll(t, l.Log, keyedBatch(key, make([]byte, bufferSize-overhead)))
	}
	l.roll()
	largest := 0
	l.pass(0, log.CompactConfig{Throttle: func(_ context.Context, bytes int) error {
		largest = max(largest, bytes)
		return nil
	}})
	require.Equal(t, log.BatchOverhead+bufferSize, largest, "a filler and one batch")
}

func TestCompactReadsKeysOnlyFromUncompactedSegments(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 15)
	l.roll()
	l.pass(0, log.CompactConfig{})
	l.put(15, 35)
	l.roll()
	l.pass(0, log.CompactConfig{})
	segments := l.Segments()
	require.EqualValues(t, segments[0].Size+2*segments[1].Size, l.meter.read)
}

func TestCompactedRecordsDoNotCountAsDirtyAfterReopening(t *testing.T) {
	l, cfg := newTableLog(t, tableSegmentBytes), log.CompactConfig{MinFreed: 0.2}
	l.put(0, 2)
	l.roll()
	require.True(t, l.pass(0, cfg).Ran)
	require.NoError(t, l.Close())
	l.Log = openLog(t, l.disk, "d", log.Config{})
	require.False(t, l.pass(0, cfg).Ran)
}

func TestCompactReadsSegmentWithMuchToFreeAboutTwice(t *testing.T) {
	l := newTableLog(t, 4<<20)
	for range 10 {
		l.put(0, 400)
	}
	l.roll()
	c := l.pass(0, log.CompactConfig{MinFreed: 0.2})
	require.Less(t, int64(l.meter.read), c.BytesIn*5/2)
	require.Zero(t, l.meter.spilled, "the keys fit into the default memory")
}

func TestCompactDefersSegmentThatFreesLittle(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 20)
	l.put(20, 40) // this segment and the next lose one key each
	l.put(40, 60)
	l.put(60, 80)
	l.put(60, 78)
	l.appendRecord("20", "")
	l.put(40, 41)
	l.roll()
	cfg := log.CompactConfig{MinFreed: 0.2, MinDirty: 0.01, TombstoneAge: time.Second}
	c := l.pass(0, cfg)
	require.Equal(t, log.Compaction{Ran: true, RecordsIn: 100, RecordsOut: 82, BytesIn: c.BytesIn, BytesOut: c.BytesOut, CleanTo: 20}, c)
	require.InDelta(t, 18*570, c.BytesIn-c.BytesOut, 200)
	require.Less(t, l.meter.written, 3*600)
	require.EqualValues(t, 20, l.CompactedBelow())
	require.Zero(t, l.NextTombstoneExpiry(), "the value outlives the start of its tombstone's retention")
	require.False(t, l.pass(5000, cfg).Ran, "there is nothing new")
	l.checkAgainstWrittenRecords()

	cfg.MinFreed = 0
	require.EqualValues(t, 100, l.pass(5000, cfg).CleanTo)
	require.False(t, l.has(20))
	require.False(t, l.has(40))
	require.Equal(t, time.UnixMilli(6000), l.NextTombstoneExpiry())
}

func TestCompactKeepsSupersededTombstoneAfterDeferredSegment(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 20)
	l.roll()
	l.put(20, 39)
	l.appendRecord("0", "")
	l.roll()
	l.put(20, 39)
	l.put(0, 1)
	l.roll()
	l.pass(0, log.CompactConfig{MinFreed: 0.2})
	require.Equal(t, []bool{true, false, true}, []bool{l.has(0), l.has(38), l.has(39)})
}

func TestCompactDoesNotDeferTransactions(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 19)
	appendAll(t, l.Log, transactionalBatch(1, 0, "committed"), commitMarker(1))
	l.roll()
	require.Equal(t, l.End(), l.pass(0, log.CompactConfig{MinFreed: 0.2}).CleanTo)
	data, err := l.Read(19, 20, 1)
	require.NoError(t, err)
	require.False(t, log.Batch(data).Transactional())
}

func TestCompactSchedulesExpiryOfTombstoneBeforeDeferredSegment(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 2)
	l.appendRecord("0", "")
	l.roll()
	l.put(20, 40) // this segment loses one key
	l.roll()
	l.put(39, 59)
	l.roll()
	require.EqualValues(t, 3, l.pass(0, log.CompactConfig{MinFreed: 0.2, TombstoneAge: time.Second}).CleanTo)
	require.Equal(t, time.UnixMilli(1000), l.NextTombstoneExpiry())
}

func TestTombstoneExpiresOnTimeBehindDeferredSegment(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 39)
	l.appendRecord("gone", "")
	l.roll()
	cfg := log.CompactConfig{MinFreed: 0.2, MinDirty: 0.01, TombstoneAge: time.Second}
	l.pass(0, log.CompactConfig{TombstoneAge: time.Second})
	l.put(19, 20)
	l.put(40, 59)
	l.roll()
	require.False(t, l.pass(999, cfg).More)
	l.put(60, 80)
	l.roll()
	c := l.pass(1000, cfg)
	require.True(t, c.More)
	require.EqualValues(t, 40, c.CleanTo)
	c = l.pass(1000, cfg)
	require.EqualValues(t, 1, c.Tombstones)
	require.False(t, c.More)
	require.False(t, l.pass(1000, cfg).Ran)
	l.checkAgainstWrittenRecords()
}

func TestExpiryOfTombstoneTouchesOnlyItsSegment(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	cfg := log.CompactConfig{MinDirty: 0.01, TombstoneAge: time.Second}
	for i := range 10 {
		l.put(20*i, 20*i+19)
		l.appendRecord(fmt.Sprint("gone", i), "")
		l.roll()
		l.pass(int64(i), cfg)
	}
	l.put(0, 20)
	l.roll()
	cfg.MinDirty = 0.5
	for i := range int64(10) {
		c := l.pass(1000+i, cfg)
		require.EqualValues(t, 1, c.Tombstones)
		require.EqualValues(t, 200, c.CleanTo, "too little is uncompacted")
		require.Less(t, l.meter.written, tableSegmentBytes)
		if i > 0 { // the segment is read twice, and the previous output once
			require.Less(t, l.meter.read, 3*tableSegmentBytes)
		}
	}
	require.Zero(t, l.NextTombstoneExpiry())
	cfg.MinDirty = 0.01
	l.pass(2000, cfg)
	require.False(t, l.has(0))
	l.checkAgainstWrittenRecords()
}

func TestRecordsAfterTruncationDoNotCountAsExamined(t *testing.T) {
	l, cfg := newTableLog(t, tableSegmentBytes), log.CompactConfig{MinFreed: 0.2}
	for range 2 {
		l.put(0, 60)
		l.roll()
		require.True(t, l.pass(0, cfg).Ran)
		require.False(t, l.pass(0, cfg).Ran)
		require.NoError(t, l.Truncate(1))
	}
}

func TestCompactDoesNotCopyLargeSegmentForEachSmallOne(t *testing.T) {
	l, written := newTableLog(t, 100*tableSegmentBytes), 0
	l.put(0, 1000)
	for i := 1000; i < 1020; i++ {
		l.roll()
		l.put(i, i+1)
		l.pass(0, log.CompactConfig{MinDirty: 1e-9})
		written += l.meter.written
	}
	require.Less(t, written, 500*tableValueBytes)
	require.Len(t, l.Segments(), 3)
}

func TestCompactedOffsetStaysAtSegmentEdgeWhileSegmentIsDeferred(t *testing.T) {
	for minFreed, want := range map[float64][]log.Offset{0: {0, 20, 24}, 0.2: {0, 20, 21, 24}} {
		l := newTableLog(t, tableSegmentBytes)
		l.put(0, 21)
		l.roll()
		l.pass(0, log.CompactConfig{})
		for i := range 3 {
			l.put(i, i+1)
			l.roll()
		}
		l.pass(0, log.CompactConfig{MinDirty: 0.01, MinFreed: minFreed})
		var bases []log.Offset
		for _, s := range l.Segments() {
			bases = append(bases, s.Base)
		}
		require.Equal(t, want, bases)
	}
}

// atEachThrottleCall runs a pass over six small segments with the same keys, once for each of its calls to
// Throttle, in which it calls interfere.
func atEachThrottleCall(t *testing.T, interfere func(*tableLog) error, check func(*tableLog, log.Compaction, error)) {
	for at := 1; ; at++ {
		l, calls := newTableLog(t, tableSegmentBytes), 0
		for range 6 {
			l.put(0, 5)
			l.roll()
		}
		c, err := l.compact(0, log.CompactConfig{Memory: 24 * 4, Throttle: func(context.Context, int) error {
			if calls++; calls == at {
				return interfere(l)
			}
			return nil
		}})
		if calls < at {
			return
		}
		check(l, c, err)
	}
}

func TestCompactContinuesWhenRetentionRemovesItsSegments(t *testing.T) {
	for _, start := range []log.Offset{5, 10, 20, 25} {
		atEachThrottleCall(t, func(l *tableLog) error { return l.DeleteBefore(start) }, func(l *tableLog, c log.Compaction, err error) {
			require.NoError(t, err)
			require.Equal(t, l.End(), c.CleanTo)
			require.Equal(t, 5, l.checkAgainstWrittenRecords())
		})
	}
}

func TestCompactReportsOtherErrorsWhileRetentionRemovesItsSegments(t *testing.T) {
	stopped := errors.New("stopped")
	atEachThrottleCall(t, func(l *tableLog) error { return errors.Join(l.DeleteBefore(10), stopped) }, func(_ *tableLog, _ log.Compaction, err error) {
		require.ErrorIs(t, err, stopped)
	})
}

func TestCompactStopsWhenLogIsTruncated(t *testing.T) {
	atEachThrottleCall(t, func(l *tableLog) error { return l.Truncate(29) }, func(l *tableLog, _ log.Compaction, err error) {
		require.NoError(t, err)
		require.Zero(t, l.CompactedBelow())
		require.Empty(t, listFiles(t, l.disk, ".cleaned"))
	})
}

func TestCompactThatRewritesNothingSavesNoProgressAfterTruncation(t *testing.T) {
	l, calls := newTableLog(t, tableSegmentBytes), 0
	l.put(0, 5)
	l.roll()
	l.pass(0, log.CompactConfig{Throttle: func(context.Context, int) error {
		if calls++; calls == 2 { // after the keys have been read, and the segment has been tried
			return l.Truncate(2)
		}
		return nil
	}})
	require.Equal(t, 2, calls)
	require.Zero(t, l.CompactedBelow())
}

func TestCompactOfManyKeysDropsRedundantMarkersOnlyOnRequest(t *testing.T) {
	for drop, want := range map[bool]int64{false: 14, true: 13} {
		l := newTableLog(t, tableSegmentBytes)
		appendAll(t, l.Log, abortMarker(1), commitMarker(1))
		l.put(0, 10)
		appendAll(t, l.Log, commitMarker(1), abortMarker(1))
		l.roll()
		require.Equal(t, want, l.pass(0, log.CompactConfig{Memory: 24 * 4, DropRedundantMarkers: drop}).RecordsOut)
	}
}

func TestCompactOfManyKeysFindsRedundantMarkersOnlyAmongNewRecords(t *testing.T) {
	l, cfg := newTableLog(t, tableSegmentBytes), log.CompactConfig{Memory: 24 * 4, DropRedundantMarkers: true}
	appendAll(t, l.Log, commitMarker(1))
	l.roll()
	l.pass(0, cfg)
	l.put(0, 10)
	appendAll(t, l.Log, commitMarker(1))
	l.roll()
	require.EqualValues(t, 12, l.pass(0, cfg).RecordsOut)
}

func TestCompactRemovesNoLiveRecordIfItsTemporaryFileIsDamaged(t *testing.T) {
	failures := 0
	for damageAt, calls := 1, 1; damageAt <= calls; damageAt++ {
		l := newTableLog(t, tableSegmentBytes)
		l.put(0, 60)
		l.put(0, 5)
		l.roll()
		calls = 0
		_, err := l.compact(0, log.CompactConfig{Memory: 24 * 8, Throttle: func(context.Context, int) error {
			if calls++; calls == damageAt {
				for entry := range int64(l.meter.spilled / 24) {
					require.NoError(t, l.disk.FlipBit("d/"+spillFile, 24*entry+18, 0)) // raises the offset
				}
			}
			return nil
		}})
		if err != nil {
			require.ErrorContains(t, err, "temporary file")
			require.NotErrorIs(t, err, log.ErrCorrupt)
			failures++
		}
		l.checkAgainstWrittenRecords()
	}
	require.GreaterOrEqual(t, failures, 4, "the merge and each later load detect it")
}

func TestCompactFailsAtEachErrorOfItsTemporaryFile(t *testing.T) {
	broken := errors.New("input/output error")
	for n := 1; ; n++ {
		l := newTableLog(t, tableSegmentBytes)
		l.put(0, 8)
		l.put(0, 2)
		l.roll()
		l.disk.Inject(logtest.Fault{Name: spillFile, Nth: n, Err: broken})
		c, err := l.compact(0, log.CompactConfig{Memory: 24 * 8})
		if l.checkAgainstWrittenRecords(); err == nil {
			require.EqualValues(t, 8, c.RecordsOut)
			require.Greater(t, n, 15)
			return
		}
		require.ErrorIs(t, err, broken)
	}
}

func TestTemporaryFileOfCompactionLeavesReservedSpaceFree(t *testing.T) {
	disk := logtest.NewDisk(log.NewMemFS())
	disk.Limit(1 << 20)
	k := newKeyedLog(t, openLog(t, disk, "d", log.Config{ZerosAhead: -1}), 1)
	k.appendRandomBatches(20)
	require.NoError(t, k.Roll())
	require.NoError(t, k.Close())
	k.Log = openLog(t, disk, "d", log.Config{Space: log.NewSpace(disk, "d", 1<<20)})
	c, err := k.compact(0, log.CompactConfig{Memory: 24 * 8, UseReservedDiskSpace: true})
	require.NoError(t, err)
	require.True(t, c.More)
}

// The passes vary in everything that decides which segments they rewrite, and some crash.
func TestCompactionOfManyKeysMatchesWrittenRecords(t *testing.T) {
	sample.Heavy(t)
	forEachSeed(t, max(repetitionsToRun(160), 8), runRandomCompactions)
}

func runRandomCompactions(t *testing.T, seed int64) {
	d, rng := logtest.NewDisk(log.NewMemFS()), rand.New(rand.NewSource(seed))
	k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), seed)
	k.defersSegments = true
	keys, now := 10+rng.Intn(200), int64(0)
	for range 25 {
		k.appendRandomBatches(rng.Intn(4))
		for range rng.Intn(20) {
			k.appendRecord(fmt.Sprint(rng.Intn(keys)), strings.Repeat("v", 30*rng.Intn(4)))
		}
		_, err := k.Flush()
		require.NoError(t, err)
		now += rng.Int63n(700)
		cfg := log.CompactConfig{
			TombstoneAge: time.Second, Memory: 24 * rng.Intn(60), MinDirty: 0.01 + rng.Float64()/2, MinFreed: 0.2 * float64(rng.Intn(4)),
		}
		crash, endFault := rng.Intn(5) == 0, func() {}
		if crash {
			d.Crash(1 + rng.Intn(60))
		}
		if rng.Intn(5) == 0 {
			endFault = d.Inject(logtest.Fault{Op: logtest.Write, Name: spillFile, Nth: 1 + rng.Intn(3), Err: syscall.ENOSPC})
		}
		_, err = k.compact(now, cfg)
		endFault()
		if crash && (err == nil || errors.Is(err, logtest.ErrCrashed)) {
			d.Fail(logtest.ErrCrashed)
			_ = k.Close()
			restartDisk(t, d, crashModes[rng.Intn(len(crashModes))], seed)
			k.Log = openLog(t, d, "d", compactTestConfig)
		} else {
			require.NoError(t, err)
		}
		require.Empty(t, listFiles(t, d, ".cleaned"))
		k.checkAgainstWrittenRecords()
	}
	require.NoError(t, k.Roll())
	_, err := k.compact(now, log.CompactConfig{TombstoneAge: time.Second, MinDirty: math.SmallestNonzeroFloat64})
	require.NoError(t, err)
	k.defersSegments = false // a complete pass leaves nothing that is superseded
	require.Equal(t, k.End(), k.CompactedBelow())
	k.checkAgainstWrittenRecords()
}
