package log_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

var compactTestConfig = log.Config{SegmentBytes: 700, IndexInterval: 150, Memory: log.NewMemory(300)}

// A keyedLog wraps a log of keyed records, and remembers every record written to it.
type keyedLog struct {
	*log.Log
	t              require.TestingT
	rng            *rand.Rand
	writtenRecords []log.Record // indexed by offset
	lastTimestamp  int64        // timestamp of the latest record

	// defersSegments is set if passes use MinFreed. They can remove a value while an older one of its key is deferred.
	// A later pass that ends before the key's newest record then has no evidence against the older one.
	defersSegments bool
}

func newKeyedLog(t require.TestingT, l *log.Log, seed int64) *keyedLog {
	return &keyedLog{Log: l, t: t, rng: rand.New(rand.NewSource(seed)), lastTimestamp: 1000}
}

// appendRandomBatches appends n batches with repeating keys. On average, one record in eight is a
// tombstone.
func (k *keyedLog) appendRandomBatches(n int) {
	for range n {
		var b log.Builder
		for range 1 + k.rng.Intn(4) {
			k.lastTimestamp += int64(k.rng.Intn(10))
			key := fmt.Appendf(nil, "key %d", k.rng.Intn(12))
			value := fmt.Appendf(nil, "value %d", len(k.writtenRecords))
			switch k.rng.Intn(24) {
			case 0:
				key = nil
			case 1, 2, 3:
				value = nil
			}
			b.Append(k.lastTimestamp, key, value, nil)
			k.writtenRecords = append(k.writtenRecords, log.Record{Offset: log.Offset(len(k.writtenRecords)), Timestamp: k.lastTimestamp, Key: key, Value: value})
		}
		codec := []log.Compression{log.NoCompression, log.LZ4, log.Snappy}[k.rng.Intn(3)]
		epoch := max(k.LastEpoch(), 0) + log.Epoch(k.rng.Intn(20)/19)
		_, err := k.Append(epoch, b.Compress(codec))
		require.NoError(k.t, err)
	}
}

// appendRecord appends one record. An empty value makes it a tombstone.
func (k *keyedLog) appendRecord(key, value string) {
	var b log.Builder
	r := log.Record{Offset: log.Offset(len(k.writtenRecords)), Timestamp: k.lastTimestamp, Key: []byte(key)}
	if value != "" {
		r.Value = []byte(value)
	}
	b.Append(r.Timestamp, r.Key, r.Value, nil)
	_, err := k.Append(max(k.LastEpoch(), 0), b.Build())
	require.NoError(k.t, err)
	k.writtenRecords = append(k.writtenRecords, r)
}

// readRecordsFrom reads the log from the given offset, and checks that the batches are contiguous.
func (k *keyedLog) readRecordsFrom(from log.Offset) (all []log.Record) {
	for next := from; next < k.End(); {
		data, err := k.Read(next, k.End(), 1+k.rng.Intn(800))
		require.NoError(k.t, err)
		require.NotEmpty(k.t, data)
		for len(data) > 0 {
			var b log.Batch
			b, data, err = log.SplitBatch(data)
			require.NoError(k.t, err)
			require.NoError(k.t, b.Check())
			require.LessOrEqual(k.t, b.First(), next)
			require.Equal(k.t, next, max(b.First(), next), "gap")
			next = b.Next()
			for r, err := range b.Records() {
				require.NoError(k.t, err)
				if r.Offset >= from {
					all = append(all, r)
				}
			}
		}
	}
	return all
}

// checkAgainstWrittenRecords compares the log with the records that were written, and returns how
// many remain. Every record must be unchanged, and the newest record of each key and all records
// without a key must be present. If a tombstone has been removed, so must the records that it
// deleted. No record may be superseded by one below the compacted offset.
func (k *keyedLog) checkAgainstWrittenRecords() (remaining int) {
	got := k.readRecordsFrom(k.Start())
	newest := map[string]log.Record{}
	for _, r := range k.writtenRecords {
		if r.Key != nil {
			newest[string(r.Key)] = r
		}
	}
	seen := map[log.Offset]bool{}
	for _, r := range got {
		require.Equal(k.t, k.writtenRecords[r.Offset], r)
		seen[r.Offset] = true
	}
	surviving := map[string]log.Offset{} // the oldest record of each key
	for _, r := range k.writtenRecords[k.Start():] {
		older, ok := surviving[string(r.Key)]
		switch {
		case r.Key == nil:
		case ok && k.defersSegments && r.Value != nil && !seen[r.Offset] && newest[string(r.Key)].Offset >= k.CompactedBelow():
		case ok && r.Offset < k.CompactedBelow():
			require.Failf(k.t, "not compacted", "record %d survives record %d", older, r.Offset)
		case ok && r.Value == nil:
			require.True(k.t, seen[r.Offset], "record %d survives tombstone %d", older, r.Offset)
		case !ok && seen[r.Offset]:
			surviving[string(r.Key)] = r.Offset
		}
		last := newest[string(r.Key)]
		switch {
		case r.Key == nil:
			require.True(k.t, seen[r.Offset], "record %d has no key", r.Offset)
		case last.Offset == r.Offset && r.Value != nil:
			require.True(k.t, seen[r.Offset], "record %d is the newest of its key", r.Offset)
		case !seen[last.Offset]:
			require.Nil(k.t, last.Value)
			require.Less(k.t, last.Offset, k.RemovedBelow())
			require.False(k.t, seen[r.Offset], "deleted record %d has reappeared", r.Offset)
		}
	}
	return len(got)
}

func (k *keyedLog) compact(now int64, cfg log.CompactConfig) (log.Compaction, error) {
	cfg.UpTo = k.End()
	return k.Compact(context.Background(), time.UnixMilli(now), cfg)
}

func TestCompactKeepsNewestRecordOfEachKey(t *testing.T) {
	for _, how := range shutdownModes {
		t.Run(how, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), 1)
			k.appendRecord("gone", "x")
			k.appendRecord("gone", "")
			k.appendRandomBatches(120)
			before := len(listFiles(t, d, ".log"))
			c, err := k.compact(10_000, log.CompactConfig{TombstoneAge: time.Second})
			require.NoError(t, err)
			require.True(t, c.Ran)
			require.Less(t, c.RecordsOut, c.RecordsIn/4)
			require.Less(t, c.BytesOut, c.BytesIn)
			require.Zero(t, c.Tombstones, "no tombstone has expired yet")
			require.Zero(t, k.RemovedBelow())
			left := k.checkAgainstWrittenRecords()

			again, err := k.compact(10_500, log.CompactConfig{TombstoneAge: time.Second})
			require.NoError(t, err)
			require.False(t, again.Ran, "there is nothing new")
			later, err := k.compact(20_000, log.CompactConfig{TombstoneAge: time.Second})
			require.NoError(t, err)
			require.True(t, later.Ran, "tombstones are due")
			require.Positive(t, later.Tombstones)
			require.Less(t, len(listFiles(t, d, ".log")), before/2, "small segments are merged")
			require.Positive(t, k.RemovedBelow())
			require.Less(t, k.checkAgainstWrittenRecords(), left)

			removed := k.RemovedBelow()
			k.Log = shutDownAndReopen(t, d, k.Log, how, compactTestConfig)
			require.Equal(t, removed, k.RemovedBelow())
			k.checkAgainstWrittenRecords()
			r, err := log.Verify(d, "d")
			require.NoError(t, err)
			require.Empty(t, r.Damage)
			k.appendRandomBatches(40)
			_, err = k.compact(30_000, log.CompactConfig{TombstoneAge: time.Second})
			require.NoError(t, err)
			k.checkAgainstWrittenRecords()
			v, _, err := log.View(d, "d", compactTestConfig)
			require.NoError(t, err)
			require.Equal(t, k.readRecordsFrom(0), (&keyedLog{Log: v, t: t, rng: k.rng}).readRecordsFrom(0))
			require.NoError(t, v.Close())

			// A follower can replicate the compacted log unchanged.
			f := openLog(t, log.NewMemFS(), "d", compactTestConfig)
			for f.End() < k.End() {
				data, err := k.Read(f.End(), k.End(), 500)
				require.NoError(t, err)
				_, err = f.Replicate(data)
				require.NoError(t, err)
			}
			require.Equal(t, k.readRecordsFrom(0), (&keyedLog{Log: f, t: t, rng: k.rng}).readRecordsFrom(0))
		})
	}
}

func TestCompactRespectsConfiguredLimits(t *testing.T) {
	k := newKeyedLog(t, openLog(t, log.NewMemFS(), "d", compactTestConfig), 2)
	k.appendRandomBatches(120)
	run := func(cfg log.CompactConfig) log.Compaction {
		c, err := k.Compact(t.Context(), time.UnixMilli(k.lastTimestamp), cfg)
		require.NoError(t, err)
		return c
	}
	require.False(t, run(log.CompactConfig{UpTo: 1}).Ran)
	require.False(t, run(log.CompactConfig{UpTo: k.End(), MinLag: time.Hour}).Ran)
	half := k.End() / 2
	c := run(log.CompactConfig{UpTo: half})
	require.True(t, c.Ran)
	require.LessOrEqual(t, c.CleanTo, half)
	require.Equal(t, k.writtenRecords[half:], k.readRecordsFrom(half), "records above UpTo are unchanged")
	require.False(t, run(log.CompactConfig{UpTo: half, MinDirty: 0.1}).Ran, "nothing is dirty")

	c = run(log.CompactConfig{UpTo: k.End(), Memory: 24 * 8})
	require.Equal(t, k.ActiveSegmentBase(), c.CleanTo, "one pass suffices with memory for six keys")
	require.False(t, c.More)
	require.False(t, run(log.CompactConfig{UpTo: k.End(), Memory: 24 * 8, MinDirty: 1e-9}).Ran)
	k.checkAgainstWrittenRecords()
}

func TestCompactIgnoresDeletedSegmentAboveUpTo(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 2)
	require.NoError(t, l.DeleteBefore(2))
	l.roll()
	c, err := l.Compact(t.Context(), time.UnixMilli(0), log.CompactConfig{UpTo: 1})
	require.NoError(t, err)
	require.False(t, c.Ran)
}

func TestCompactStopsBeforeSegmentWithOpenTransaction(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 2)
	l.roll()
	appendAll(t, l.Log, transactionalBatch(1, 0, "open"))
	l.roll()
	require.EqualValues(t, 2, l.pass(0, log.CompactConfig{}).CleanTo)
}

// A pass advances by at least one key, however small its memory limit is, and without space for its keys.
func TestCompactMakesProgressWithMinimalMemory(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	d.Inject(logtest.Fault{Op: logtest.Write, Name: spillFile, Every: 1, Err: syscall.ENOSPC})
	k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), 4)
	k.appendRandomBatches(30)
	cleaned := log.Offset(0)
	for {
		c, err := k.Compact(t.Context(), time.UnixMilli(k.lastTimestamp), log.CompactConfig{UpTo: k.End(), Memory: 1, MinDirty: 1e-9, MinFreed: 0.9})
		require.NoError(t, err)
		require.Empty(t, listFiles(t, d, ".cleaned"))
		if !c.More {
			break
		}
		require.Greater(t, c.CleanTo, cleaned)
		cleaned = c.CleanTo
	}
	require.GreaterOrEqual(t, cleaned, k.ActiveSegmentBase()-4, "only the last pass may defer a segment")
	k.checkAgainstWrittenRecords()
}

func TestCompactStopsOnThrottleErrorOrCancellation(t *testing.T) {
	d := logtest.NewDisk(log.NewMemFS())
	k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), 3)
	k.appendRandomBatches(120)
	total := 0
	stopped := errors.New("stopped")
	for stopAt := 1; ; stopAt++ {
		calls := 0
		_, err := k.compact(10_000, log.CompactConfig{Throttle: func(_ context.Context, bytes int) error {
			total += bytes
			if calls++; calls == stopAt {
				return stopped
			}
			return nil
		}})
		k.checkAgainstWrittenRecords()
		require.Empty(t, listFiles(t, d, ".cleaned"))
		if err == nil {
			break
		}
		require.ErrorIs(t, err, stopped)
	}
	require.Positive(t, total)
	k.appendRandomBatches(60)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := k.Compact(ctx, time.UnixMilli(10_000), log.CompactConfig{UpTo: k.End()})
	require.ErrorIs(t, err, context.Canceled)
	k.checkAgainstWrittenRecords()
}

func TestCompactSurvivesCrashAtEveryDiskMutation(t *testing.T) {
	sample.SkipInPlainRun(t)
	t.Run("keys in memory", func(t *testing.T) { crashAtEveryMutation(t, log.CompactConfig{TombstoneAge: time.Second}) })
	t.Run("keys on disk and deferred segments", func(t *testing.T) {
		crashAtEveryMutation(t, log.CompactConfig{TombstoneAge: time.Second, Memory: 24 * 16, MinFreed: 0.6})
	})
}

func crashAtEveryMutation(t *testing.T, cfg log.CompactConfig) {
	base := logtest.NewDisk(log.NewMemFS())
	written := newKeyedLog(t, openLog(t, base, "d", compactTestConfig), 1)
	written.appendRandomBatches(60)
	_, err := written.compact(10_000, cfg)
	require.NoError(t, err)
	written.appendRandomBatches(60)
	base.Fail(logtest.ErrCrashed)
	_ = written.Close()
	base.Revive()
	for _, mode := range crashModes {
		for n := 1; ; n += 1 + 6/repetitionsToRun(7) {
			d, err := base.Clone("d", log.NewMemFS())
			require.NoError(t, err)
			k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), int64(n))
			k.writtenRecords, k.lastTimestamp = slices.Clone(written.writtenRecords), written.lastTimestamp
			end := k.End()
			d.Crash(n)
			_, err = k.compact(20_000, cfg)
			if err == nil {
				break
			}
			require.ErrorIs(t, err, logtest.ErrCrashed, "%s, change %d", mode, n)
			_ = k.Close()
			for range 2 { // each iteration also crashes during a recovery
				restartDisk(t, d, mode, int64(n))
				d.Crash(1 + n%7)
				if l, _, err := log.Open(d, "d", compactTestConfig); err == nil {
					d.Fail(logtest.ErrCrashed)
					_ = l.Close()
				}
				restartDisk(t, d, mode, int64(n))
				l, rec, err := log.Open(d, "d", compactTestConfig)
				require.NoError(t, err, "%s, change %d", mode, n)
				require.False(t, rec.Lost && mode == "killed", "only a power failure may lose unflushed data")
				k.Log = l
				require.LessOrEqual(t, k.End(), end)
				k.writtenRecords = k.writtenRecords[:k.End()]
				k.checkAgainstWrittenRecords()
				require.Empty(t, listFiles(t, d, ".swap"))
				require.Empty(t, listFiles(t, d, ".cleaned"))
				require.Empty(t, listFiles(t, d, ".deleted"))
				d.Fail(logtest.ErrCrashed)
				_ = l.Close()
			}
			restartDisk(t, d, mode, int64(n))
			k.Log = openLog(t, d, "d", compactTestConfig)
			_, err = k.compact(30_000, cfg)
			require.NoError(t, err)
			k.checkAgainstWrittenRecords()
			require.NoError(t, k.Close())
		}
	}
}

// restartDisk makes a crashed disk usable again, losing unsynced data according to mode, which is
// one of crashModes.
func restartDisk(t *testing.T, d *logtest.Disk, mode string, seed int64) {
	switch mode {
	case "killed":
		d.Revive()
	case "all unsynced lost":
		require.NoError(t, d.PowerFail(nil))
	default:
		require.NoError(t, d.PowerFail(rand.New(rand.NewSource(seed))))
	}
}

func TestCompactLeavesLogIntactAfterDiskError(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	broken := errors.New("input/output error")
	for n := 1; ; n += 1 + 6/repetitionsToRun(7) {
		d := logtest.NewDisk(log.NewMemFS())
		k := newKeyedLog(t, openLog(t, d, "d", compactTestConfig), 4)
		k.appendRandomBatches(100)
		d.FailNth(^logtest.Op(0), n, broken)
		_, err := k.compact(10_000, log.CompactConfig{})
		if err == nil && !errors.Is(err, broken) && n > 20 {
			if d.Revive(); n > 400 {
				break
			}
		}
		if !errors.Is(err, log.ErrFailed) {
			k.checkAgainstWrittenRecords()
			k.appendRandomBatches(3)
			k.checkAgainstWrittenRecords()
		}
		_ = k.Close()
		require.Empty(t, d.Handles(), "call %d: %v", n, err)
		require.NoError(t, d.PowerFail(nil))
		k.Log = openLog(t, d, "d", compactTestConfig)
		k.writtenRecords = k.writtenRecords[:k.End()]
		k.checkAgainstWrittenRecords()
		require.NoError(t, k.Close())
	}
}

func TestReadsSucceedWhileLogIsCompacted(t *testing.T) {
	sample.SkipInPlainRun(t) // keeps the race detector
	l := openLog(t, log.OS(), t.TempDir(), log.Config{SegmentBytes: 2000, IndexInterval: 200, Memory: log.NewMemory(300)})
	k := newKeyedLog(t, l, 5)
	var mu sync.Mutex // guards k.writtenRecords, from which readers take snapshots
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for i := range 3 {
		wg.Go(func() {
			rng := rand.New(rand.NewSource(int64(i)))
			for {
				select {
				case <-stop:
					return
				default:
				}
				from := log.Offset(rng.Int63n(int64(l.End()) + 1))
				data, err := l.Read(from, l.End(), 1+rng.Intn(3000))
				if err != nil {
					t.Errorf("read at %d: %v", from, err)
					return
				}
				mu.Lock()
				all := k.writtenRecords
				mu.Unlock()
				for len(data) > 0 {
					var b log.Batch
					b, data, _ = log.SplitBatch(data)
					for r, err := range b.Records() {
						if err != nil || !slices.Equal(all[r.Offset].Value, r.Value) {
							t.Errorf("record %d: %v", r.Offset, err)
							return
						}
					}
				}
			}
		})
	}
	for i := range repetitionsToRun(60) {
		mu.Lock()
		k.appendRandomBatches(20)
		mu.Unlock()
		_, err := k.compact(int64(20_000+i*200), log.CompactConfig{TombstoneAge: time.Second, MinDirty: 0.01})
		require.NoError(t, err)
	}
	close(stop)
	wg.Wait()
	k.checkAgainstWrittenRecords()
}

// keyedBatch returns a batch of one record, which is a tombstone if value is nil.
func keyedBatch(key string, value []byte) log.Batch {
	var b log.Builder
	b.Append(1000, []byte(key), value, nil)
	return b.Build()
}

// After a truncation below the end of the last pass, new records get offsets that once counted as
// compacted. A tombstone among them must not be removed before the records that it deletes.
func TestRecordsAfterTruncationDoNotCountAsCompacted(t *testing.T) {
	one := log.Config{SegmentBytes: 1} // one batch per segment
	for name, cut := range map[string]func(d *logtest.Disk, l *log.Log) *log.Log{
		"truncated": func(_ *logtest.Disk, l *log.Log) *log.Log {
			require.NoError(t, l.Truncate(2))
			return l
		},
		"lost behind an earlier release's pass": func(d *logtest.Disk, l *log.Log) *log.Log {
			const boundsMagic = 0x53424E44
			bounds, err := log.ReadFile(d, "d/bounds", boundsMagic, 1)
			require.NoError(t, err)
			require.NoError(t, l.Truncate(2))
			require.NoError(t, l.Close())
			require.NoError(t, log.WriteFile(d, "d/bounds", boundsMagic, 1, bounds))
			return openLog(t, d, "d", one)
		},
		"repaired": func(d *logtest.Disk, l *log.Log) *log.Log {
			require.NoError(t, l.Close())
			require.NoError(t, d.FlipBit("d/00000000000000000002.log", 30, 1))
			r, err := log.Repair(d, "d", one)
			require.NoError(t, err)
			require.EqualValues(t, 2, r.End)
			return openLog(t, d, "d", one)
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := logtest.NewDisk(log.NewMemFS())
			l := openLog(t, d, "d", one)
			add := func(key string, value []byte) {
				_, err := l.Append(0, keyedBatch(key, value))
				require.NoError(t, err)
			}
			compact := func(now int64) {
				_, err := l.Flush()
				require.NoError(t, err)
				_, err = l.Compact(context.Background(), time.UnixMilli(now), log.CompactConfig{
					UpTo: l.End(), MinDirty: 0.01, TombstoneAge: time.Millisecond,
				})
				require.NoError(t, err)
			}
			add("deleted", []byte("secret"))
			for _, key := range []string{"a", "b", "c", "d"} {
				add(key, []byte("x"))
			}
			compact(2000)
			l = cut(d, l)
			add("deleted", nil)
			add("e", []byte("x"))
			for now := int64(3000); now < 8000; now += 1000 {
				compact(now)
				add("f", []byte("x"))
			}
			require.NotContains(t, readValues(t, l, 0), "secret", "the deleted record has reappeared")
		})
	}
}

func TestPassThatRemovesNothingMakesItsRecordsDurable(t *testing.T) {
	d, cfg := logtest.NewDisk(log.NewMemFS()), log.Config{SegmentBytes: 1}
	l := openLog(t, d, "d", cfg)
	for _, key := range []string{"a", "b", "c", "d"} {
		_, err := l.Append(0, keyedBatch(key, []byte("x")))
		require.NoError(t, err)
	}
	pass, err := l.Compact(t.Context(), time.UnixMilli(2000), log.CompactConfig{UpTo: l.End()})
	require.NoError(t, err)
	require.EqualValues(t, 3, pass.CleanTo)

	require.NoError(t, d.PowerFail(nil))
	require.GreaterOrEqual(t, openLog(t, d, "d", cfg).End(), pass.CleanTo)
}

func TestPassThatRemovesNothingDoesNotFlushIfItsRecordsAreDurable(t *testing.T) {
	l := newTableLog(t, tableSegmentBytes)
	l.put(0, 2)
	l.roll()
	_, err := l.Flush()
	require.NoError(t, err)
	l.put(2, 3)
	require.EqualValues(t, 2, l.pass(0, log.CompactConfig{}).CleanTo)
	require.EqualValues(t, 2, l.Flushed())
}

func TestCompactAllocatesLittleForAGap(t *testing.T) {
	k := newKeyedLog(t, openLog(t, log.NewMemFS(), "d", compactTestConfig), 1)
	k.appendRandomBatches(10)
	for done := false; !done; {
		var err error
		done, err = k.Load(k.LastEpoch(), nil, 1_000_000_000)
		require.NoError(t, err)
	}
	k.appendRandomBatches(30)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	c, err := k.compact(k.lastTimestamp, log.CompactConfig{Memory: 256 << 20})
	runtime.ReadMemStats(&after)
	require.NoError(t, err)
	require.Greater(t, c.CleanTo, log.Offset(1_000_000_000))
	require.Less(t, after.TotalAlloc-before.TotalAlloc, uint64(128<<20))
}
