package keyindex

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/logtest"
)

const largeSegments = 64 << 20

func TestLookupDistinguishesValueTombstoneAndAbsence(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	withTimers := put("a", "2")
	withTimers.Headers = []log.Header{{Key: "timers", Value: []byte("x")}}
	r.write(put("a", "1"), put("b", "1"), put("", ""), withTimers, tombstone("b"), log.Record{Value: []byte("no key")})
	at := r.now.UnixMilli()
	want := Result{LiveKeys: 2, Records: []*log.Record{
		{Offset: 3, Timestamp: at, Value: []byte("2"), Headers: withTimers.Headers},
		{Offset: 4, Timestamp: at},
		{Offset: 2, Timestamp: at, Value: []byte{}},
		{Offset: -1},
		{Offset: 3, Timestamp: at, Value: []byte("2"), Headers: withTimers.Headers},
	}}
	require.Equal(t, want, r.lookUp(queryOf("a", "b", "", "c", "a")), "from memory")
	r.save()
	r.restart()
	require.Equal(t, want, r.lookUp(queryOf("a", "b", "", "c", "a")), "from a run")
	require.Empty(t, r.discards)
}

func TestLookupIgnoresAbortedAndUndecidedRecords(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "committed"))
	r.appendAs(1, put("a", "aborted"), put("b", "aborted"))
	r.endTransaction(1, false)
	r.appendAs(2, put("a", "pending"))
	r.commitAll()
	r.endTransaction(2, true)
	r.requireValues("a", "committed", "b", "absent")
	r.commitAll()
	r.requireValues("a", "pending", "b", "absent")
	require.Empty(t, r.discards)
}

func TestIndexIsDiscardedWhenAMarkerAboveItsEndIsReplaced(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.appendAs(1, put("a", "1"))
	r.appendAs(2, put("b", "1")) // keeps the stable offset below the marker
	r.endTransaction(1, false)
	r.commitAll()
	r.requireValues("a", "absent")
	r.truncate(2)
	r.endTransaction(1, true)
	r.commitAll()
	r.requireValues("a", "1")
}

func TestTruncationDiscardsOnlyTheRunsAboveIt(t *testing.T) {
	r := newReplica(t, 1000, largeSegments)
	r.fill(0, 100, 10, "kept")
	r.save()
	r.write(put("lost", "1"))
	r.save()
	r.truncate(100)
	r.write(put("new", "1"))
	r.requireValues("new", "1", "lost", "absent", "key-7", "kept")
	require.Equal(t, []log.Offset{100}, r.discards)
}

func TestIndexIsRebuiltAfterTombstonesWereRemovedAheadOfIt(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "1"), put("b", "1"))
	r.save()
	r.write(tombstone("a"))
	r.compact()
	r.compact()
	require.EqualValues(t, 1, r.liveKeys())
	require.Equal(t, []log.Offset{0}, r.discards)
}

func TestCompactionAfterAnUpdateCausesNoRebuild(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "1"), put("b", "1"), put("a", "2"), tombstone("b"))
	r.save()
	r.compact()
	r.requireValues("a", "2", "b", "deleted")
	r.compact()
	r.restart()
	r.requireValues("a", "2", "b", "absent")
	require.Empty(t, r.discards)
}

func TestLookupCatchesUpWhenItsRecordIsCompactedMeanwhile(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(tombstone("a"), tombstone("other"))
	r.save()
	r.compact()
	high, calls := r.highWatermark(), 0
	r.write(put("a", "2"))
	r.compact() // the tombstone of "a" is superseded, and would have expired
	// The first attempt has seen the log as it was before.
	r.high.Store(int64(high))
	r.beforeRead = func() {
		if calls++; calls == 2 {
			r.commitAll()
		}
	}
	r.requireValues("a", "2")
	require.Empty(t, r.discards)
}

func TestLookupComparesTheKeyOfTheRecord(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "of a"), put("b", "of b"))
	r.update()
	x := r.index
	x.recent[x.salt.hash([]byte("a"))] = x.recent[x.salt.hash([]byte("b"))] // as after a collision
	before := x.salt
	r.requireValues("a", "of a")
	require.NotEqual(t, before, x.salt)
}

func TestLookupRebuildsTheIndexWhenARecordIsLost(t *testing.T) {
	for _, lost := range []log.Record{put("a", "2"), tombstone("a")} {
		r := newReplica(t, 100, largeSegments)
		r.write(put("a", "1"))
		r.appendAs(1, lost)
		r.endTransaction(1, false)
		r.commitAll()
		r.update()
		lost.Offset = 1
		r.index.recent[r.index.salt.hash(lost.Key)] = locationOf(&lost) // as after a patch that lacks it
		r.requireValues("a", "1")
	}
}

func TestRunsOfAnotherHistoryWithTheSameEpochsAreDiscarded(t *testing.T) {
	for name, last := range map[string]struct {
		key   string
		later time.Duration
	}{"other key": {"other", 0}, "same key": {"last", time.Second}} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, 100, largeSegments)
			r.write(put("old", "1"), put("last", "1"))
			r.save()
			require.NoError(t, r.log.Truncate(0))
			r.now = r.now.Add(last.later)
			r.write(put("new", "1"), put(last.key, "1"))
			r.restart()
			r.requireValues("new", "1", "old", "absent")
			require.Equal(t, []log.Offset{0}, r.discards)
		})
	}
}

func TestEveryFlippedByteOfARunIsDetected(t *testing.T) {
	sample.Heavy(t)
	r := newReplica(t, 100, largeSegments)
	r.fill(0, 3, 3, "v")
	r.save()
	path := r.indexFiles()[0]
	for at := range r.sizeOf(path) {
		require.NoError(t, r.disk.FlipBit(path, at, uint(at%8)))
		r.discards = nil
		r.index.Close()
		r.openIndex()
		r.requireValues("key-1", "v")
		require.Len(t, r.discards, 1, "byte %d", at)
		r.update()
	}
}

func TestLookupLeavesKeysUnresolvedBeyondItsLimits(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	value := strings.Repeat("v", 1000)
	r.write(put("a", value), put("b", value), put("c", value))
	resolved := func(maxBytes int, meter limitedMeter) (keys string) {
		q := queryOf("c", "b", "a", "x")
		q.MaxBytes, q.Meter = maxBytes, &meter
		for i, rec := range r.lookUp(q).Records {
			if rec != nil {
				keys += string(q.Keys[i])
			}
		}
		return keys
	}
	require.Equal(t, "bax", resolved(2500, 1e6))
	require.Equal(t, "ax", resolved(1, 1e6), "the first record may exceed MaxBytes")
	require.Equal(t, "ax", resolved(1e6, 1500))
	require.Equal(t, "x", resolved(1e6, 0))
}

func TestLookupDoesNotServeFromAnIncompleteIndex(t *testing.T) {
	r := newReplica(t, 1000, 1)
	for i := range 2 * maxCatchUpReads {
		r.write(put(numberedKey(i), "v"))
	}
	_, err := r.index.Lookup(t.Context(), queryOf(numberedKey(2*maxCatchUpReads-1)))
	require.ErrorIs(t, err, ErrBehind)
}

func TestCostOfARestartAndALookupDoesNotGrowWithTheKeys(t *testing.T) {
	const keys = 40_000
	value := strings.Repeat("v", 100)
	r := newReplica(t, 500, 1<<20)
	r.fill(0, keys, 10, value)
	require.LessOrEqual(t, len(r.indexFiles()), 3)
	var size int64
	for _, path := range r.indexFiles() {
		size += r.sizeOf(path)
	}
	require.Less(t, size, int64(36*keys))

	r.restart()
	require.Less(t, r.bytesReadBy(func() { require.EqualValues(t, keys, r.liveKeys()) }), int64(1<<20))
	const lookups = 200
	read := r.bytesReadBy(func() {
		for i := range lookups {
			q := queryOf(numberedKey(i * 7919 % keys))
			q.CountKeys = false
			require.Equal(t, value, string(r.lookUp(q).Records[0].Value))
		}
	})
	require.Less(t, read/lookups, int64(8<<10))
	require.Empty(t, r.discards)
	require.Less(t, len(r.disk.Handles()), 5, "only the log keeps files open")
}

func TestUpdateWritesARunAfterEnoughBytes(t *testing.T) {
	r := newReplica(t, 1000, largeSegments)
	value := strings.Repeat("v", maxUnsavedBytes/4)
	r.fill(0, 3, 1, value)
	require.Empty(t, r.indexFiles())
	r.fill(3, 5, 1, value)
	require.Equal(t, log.Offset(4), r.index.savedEnd())
}

func TestBudgetIsDividedAmongIndexes(t *testing.T) {
	b := NewBudget()
	var indexes []*Index
	for range 8 {
		indexes = append(indexes, New(Config{Budget: b}))
	}
	require.Equal(t, sharedEntries/8, b.entriesPerIndex())
	require.EqualValues(t, sharedUnsavedBytes/8, b.unsavedBytesPerIndex())
	for _, x := range indexes[1:] {
		x.Close()
		x.Close()
	}
	require.Equal(t, sharedEntries, b.entriesPerIndex())
	require.EqualValues(t, maxUnsavedBytes, b.unsavedBytesPerIndex())
}

func TestMergeDropsExpiredTombstones(t *testing.T) {
	r := newReplica(t, 1000, largeSegments)
	r.fill(0, 50, 50, "v")
	for i := range 50 {
		r.write(tombstone(numberedKey(i)))
	}
	r.save()
	r.compact()
	r.compact()
	r.fill(100, 110, 10, "v")
	r.write(tombstone("receipt"))
	r.save()
	require.Len(t, r.index.runs, 1)
	require.EqualValues(t, 11, r.index.runs[0].entries)
	r.requireValues("key-1", "absent", "receipt", "deleted")
}

func TestMergeKeepsExpiredTombstonesWhileAnOlderRunHasTheirKeys(t *testing.T) {
	r := newReplica(t, 1000, largeSegments)
	r.fill(0, 100, 100, "v")
	r.save()
	r.write(tombstone("key-1"))
	r.save()
	r.compact()
	r.compact()
	r.write(put("new", "v"))
	r.save()
	require.Len(t, r.index.runs, 2)
	r.write(put("key-1", "again"))
	require.EqualValues(t, 101, r.liveKeys())
}

func TestLookupsContinueOnAFullDisk(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	r.spaceErr = log.ErrFull
	for i := range 15 {
		r.write(put(numberedKey(i), "v"))
	}
	require.ErrorIs(t, r.index.Update(t.Context()), log.ErrFull)
	r.write(put("last", "v"))
	r.requireValues("key-1", "v", "last", "v")
	require.Empty(t, r.indexFiles())
}

func TestLookupsDoNotAccumulateEntriesWithoutUpdates(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	for i := range 100 {
		r.write(put(numberedKey(i), "v"))
		r.requireValues(numberedKey(i), "v")
		require.LessOrEqual(t, len(r.index.recent), 20)
	}
}

func TestOnlyMergesSync(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	r.write(put("first", "v"))
	end := r.disk.Inject(logtest.Fault{Op: logtest.Sync | logtest.SyncDir, Err: syscall.EIO})
	r.fill(0, 10, 10, "v")
	require.Len(t, r.indexFiles(), 1)
	for i := range 10 {
		r.write(put(numberedKey(i), "w"))
	}
	require.ErrorIs(t, r.index.Update(t.Context()), log.ErrFailed)
	end()
}

func TestMergedRunSurvivesAPowerFailure(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	r.fill(0, 20, 10, "v")
	_, err := r.log.Flush()
	require.NoError(t, err)
	require.NoError(t, log.SyncDir(r.disk, testLogDir))
	r.index.Close()
	require.NoError(t, r.disk.PowerFail(nil))
	r.openLog()
	r.openIndex()
	require.EqualValues(t, 20, r.liveKeys())
	require.Equal(t, log.Offset(20), r.index.savedEnd())
	require.Len(t, r.indexFiles(), 1)
}

func TestTransientReadErrorKeepsTheRuns(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "1"))
	r.save()
	for range 2 { // during a lookup, and during the load
		end := r.disk.Inject(logtest.Fault{Op: logtest.Open, Name: "*" + runSuffix, Err: syscall.EMFILE})
		_, err := r.index.Lookup(t.Context(), queryOf("a"))
		require.ErrorIs(t, err, syscall.EMFILE)
		end()
		r.requireValues("a", "1")
		r.restart()
	}
	require.Empty(t, r.discards)
}

func TestCorruptBatchFailsOnlyTheLookupsOfItsKeys(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "1"))
	r.write(put("b", "1"))
	r.save()
	segment := filepath.Join(testLogDir, fmt.Sprintf("%020d.log", 0))
	r.restart()
	require.NoError(t, r.disk.FlipBit(segment, r.sizeOf(segment)-2, 0))
	r.requireValues("a", "1")
	_, err := r.index.Lookup(t.Context(), queryOf("b"))
	logErr, ok := errors.AsType[*LogError](err)
	require.True(t, ok, err)
	require.Equal(t, log.Offset(1), logErr.Offset)
	require.ErrorIs(t, err, log.ErrCorrupt)
}

func TestLookupsAndDiscardsProceedDuringAMerge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newReplica(t, 10, largeSegments)
		r.fill(0, 10, 10, "1")
		for i := range 10 {
			r.write(put(numberedKey(i), "2"))
		}
		release := r.disk.Hold(logtest.Sync, mergeTempName)
		var update sync.WaitGroup
		update.Go(r.update)
		synctest.Wait()
		r.requireValues("key-3", "2")
		require.NoError(t, r.index.Discard(t.Context(), errors.New("patched")))
		require.Empty(t, r.index.runs)
		release()
		update.Wait()
		r.requireValues("key-3", "2")
		require.Len(t, r.indexFiles(), len(r.index.runs))
	})
}

func TestCallsFailAfterCloseOrCancellation(t *testing.T) {
	r := newReplica(t, 10, largeSegments)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	require.ErrorIs(t, r.index.Update(ctx), context.Canceled)
	r.index.Close()
	require.ErrorIs(t, r.index.Update(t.Context()), log.ErrClosed)
	_, err := r.index.Lookup(t.Context(), queryOf("a"))
	require.ErrorIs(t, err, log.ErrClosed)
}

// The stored run has "a" with a value at offset 0, and "b" with a tombstone at offset 1.
func TestStoredRunIsRead(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("a", "1"), tombstone("b"))
	name := (&run{end: 2}).name()
	stored, err := os.ReadFile(filepath.Join("testdata", "version-21", name))
	require.NoError(t, err)
	require.NoError(t, r.disk.MkdirAll(testIndexDir))
	f, err := r.disk.Create(filepath.Join(testIndexDir, name))
	require.NoError(t, err)
	_, err = f.WriteAt(stored, 0)
	require.NoError(t, errors.Join(err, f.Close()))
	r.requireValues("a", "1", "b", "deleted")
	require.Len(t, r.index.runs, 1)
}

// Whatever a file with valid checksums has, reading it must end without a panic.
func FuzzRunFile(f *testing.F) {
	f.Add(append((&run{end: 1, homes: 1, blocks: 1}).encodeHeader(), make([]byte, blockSize)...))
	f.Fuzz(func(t *testing.T, data []byte) {
		data = append(data, make([]byte, blockSize-len(data)%blockSize)...)[:max(len(data)/blockSize, 1)*blockSize]
		sealBlock(0, 0, data)
		r, err := decodeHeader(data[:blockSize], int64(len(data)))
		if err != nil {
			return
		}
		for number := range r.blocks {
			sealBlock(r.id, number+1, data[(number+1)*blockSize:])
		}
		file, err := log.NewMemFS().Create("run")
		require.NoError(t, err)
		_, err = file.WriteAt(data, 0)
		require.NoError(t, err)
		reader := &runReader{run: r, file: file, buf: make([]byte, 0, 2*blockSize)}
		for e, err := reader.next(); err == nil && e.location != nowhere; e, err = reader.next() {
			_, _ = reader.find(e.hash)
		}
	})
}

func TestUpdateNoticesATruncationDuringItsRead(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(put("lost", "1"))
	r.update()
	r.write(put("also lost", "1"))
	calls := 0
	r.beforeRead = func() {
		if calls++; calls == 2 { // the checkpoint has just been validated
			r.truncate(0)
			r.write(put("a", "1"))
			r.write(put("b", "1"))
		}
	}
	r.update()
	require.Equal(t, log.Offset(2), r.index.checkpoint.end)
	r.requireValues("a", "1", "b", "1", "lost", "absent")
	require.Empty(t, r.discards, "no run was discarded")
}

func TestLoadKeepsARunWithoutKeysAndRemovesTemporaryFiles(t *testing.T) {
	r := newReplica(t, 100, largeSegments)
	r.write(log.Record{Value: []byte("no key")})
	r.save()
	f, err := r.disk.Create(filepath.Join(testIndexDir, mergeTempName))
	require.NoError(t, err)
	require.NoError(t, f.Close())
	r.restart()
	require.Zero(t, r.liveKeys())
	require.Len(t, r.indexFiles(), 1)
	require.Empty(t, r.discards)
}

func TestRunIsWrittenInPiecesAfterItsSpaceWasChecked(t *testing.T) {
	const keys = 3 * sequentialBlocks * entriesPerHome
	r := newReplica(t, 2*keys, largeSegments)
	r.fill(0, keys, keys, "v")
	var checked int64
	r.index.cfg.CheckSpace = func(bytes int64) error {
		checked += bytes
		return nil
	}
	writes := 0
	r.disk.Before(func(op logtest.Op, name string) {
		if op == logtest.Write && filepath.Base(name) == flushTempName {
			writes++
		}
	})
	r.save()
	require.Equal(t, 5, writes, "three full buffers, the rest and the header")
	require.InEpsilon(t, r.sizeOf(r.indexFiles()[0]), checked, 0.05)
}

func TestDecodeHeaderRejectsImpossibleSizes(t *testing.T) {
	decode := func(r run) error {
		r.end = 1
		_, err := decodeHeader(r.encodeHeader(), 3*blockSize)
		return err
	}
	require.NoError(t, decode(run{homes: 2, blocks: 2}))
	for _, r := range []run{{blocks: 2}, {homes: 3, blocks: 2}, {homes: 1, blocks: 1}, {homes: 2, blocks: 2, entries: -1}, {homes: 2, blocks: 2, entries: 43}} {
		require.Error(t, decode(r), "%+v", r)
	}
}

func TestCopyOfARecordSharesNoMemory(t *testing.T) {
	batch := []byte("abc")
	c := copyWithoutKey(&log.Record{Value: batch[:1], Headers: []log.Header{{Value: batch[1:2]}, {Value: batch[2:]}}})
	clear(batch)
	require.Equal(t, "abc", string(c.Value)+string(c.Headers[0].Value)+string(c.Headers[1].Value))
}
