package journal_test

import (
	"errors"
	"math/rand"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

// These tests cover the write buffer of package log, which only a member of a journal has.

const anyDiskCall = ^logtest.Op(0)

// newBufferingBroker returns a busy broker in which each log has flushed batches in its write buffer. The
// logs have no tail cache, so every read needs the segment or the buffer.
func newBufferingBroker(t testing.TB) *broker {
	b := newBroker(t, 3, 0, journal.Config{})
	b.reserve.limit.Store(1 << 20)
	b.config.Memory = log.NewMemory(0)
	for i := range b.logs {
		require.NoError(t, b.open(i))
	}
	b.writeRounds(7)
	require.Zero(t, b.segmentWrites(func() { b.writeRounds(3) }))
	return b
}

func (b *broker) segmentWrites(do func()) int { return countCalls(b.disk, logtest.Write, "*.log", do) }

// failSegmentWrites makes every write to a segment find the disk full, after it has stored half its bytes.
func (b *broker) failSegmentWrites() (end func()) {
	return b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "*.log", Every: 1, Err: syscall.ENOSPC, Short: true})
}

func batchOfSize(t testing.TB, size int) log.Batch {
	for n := size - log.BatchOverhead; n >= 0; n-- {
		var b log.Builder
		b.Append(1, nil, make([]byte, n), nil)
		if batch := b.Build(); len(batch) == size {
			return batch
		}
	}
	t.Fatalf("no batch has %d bytes", size)
	return nil
}

func TestBufferedBatchesSurviveKillAndPowerFailure(t *testing.T) {
	b := newBufferingBroker(t)
	require.Equal(t, b.states(), b.restart(clone(t, b.disk)))
	b.requireDurable()
}

func TestWriteBuffersWritesEachLogOnceAndIsScheduledOnce(t *testing.T) {
	b := newBufferingBroker(t)
	scheduled := 0
	journal.BuffersOf(b.journal).UseScheduler(func() { scheduled++ })
	writeBuffers := func() { require.NoError(t, b.writeBuffers()) }
	for round := range 2 {
		require.Equal(t, 3, b.segmentWrites(writeBuffers))
		require.Zero(t, b.reserve.pledged.Load())
		require.Zero(t, b.segmentWrites(writeBuffers))
		require.Equal(t, round, scheduled)
		b.writeRounds(2)
	}
}

func TestWriteBufferIsLimitedBySizeAndPledge(t *testing.T) {
	for name, test := range map[string]struct {
		limit   int64
		sizes   []int
		writes  int
		pledged int64
	}{
		"one block at least":       {1 << 20, []int{100}, 0, 4 << 10},
		"a full block":             {1 << 20, []int{3 << 10, 1 << 10}, 0, 4 << 10},
		"doubles":                  {1 << 20, []int{3 << 10, 1<<10 + 1}, 0, 8 << 10},
		"largest buffer":           {1 << 20, []int{32 << 10, 32 << 10}, 0, 64 << 10},
		"written when full":        {1 << 20, []int{32 << 10, 32 << 10, 100}, 1, 4 << 10},
		"large batch":              {1 << 20, []int{32<<10 + 1}, 2, 0},
		"large batch after others": {1 << 20, []int{100, 32<<10 + 1}, 3, 0},
		"growth is refused":        {4 << 10, []int{3 << 10, 2 << 10}, 1, 4 << 10},
		"nothing is pledged":       {0, []int{100}, 2, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBufferingBroker(t)
			require.NoError(t, b.writeBuffers())
			b.reserve.limit.Store(test.limit)
			writes := b.segmentWrites(func() { // without a cache, a batch that is not buffered takes two
				for _, size := range test.sizes {
					_, err := b.logs[0].Append(1, batchOfSize(t, size))
					require.NoError(t, err)
				}
			})
			require.Equal(t, test.writes, writes)
			require.Equal(t, test.pledged, b.reserve.pledged.Load())
			require.NoError(t, b.write(0, 0))
			b.requireDurable()
		})
	}
}

func TestBufferFillsItsPledgeAfterBudgetHasShrunk(t *testing.T) {
	b := newBufferingBroker(t)
	require.NoError(t, b.writeBuffers())
	require.Zero(t, b.segmentWrites(func() {
		for range 2 {
			_, err := b.logs[0].Append(1, batchOfSize(t, 2<<10))
			require.NoError(t, err)
			b.reserve.limit.Store(0)
		}
	}))
}

func TestBufferedBatchOfLeaderStaysCachedAfterItIsWritten(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	b.reserve.limit.Store(1 << 20)
	l := b.logs[0]
	require.Zero(t, b.segmentWrites(func() { b.writeRounds(1) }))
	require.NoError(t, b.writeBuffers())
	require.Zero(t, countCalls(b.disk, anyDiskCall, "*", func() {
		_, err := l.Read(l.End()-1, l.End(), 1<<20)
		require.NoError(t, err)
	}))
}

func TestBufferedBatchIsCachedOnlyIfLogHasBeenReadLately(t *testing.T) {
	for unread, wantCached := range map[int]bool{32 << 10: true, 32<<10 + 1: false} {
		b := newBusyBroker(t, journal.Config{})
		b.reserve.limit.Store(1 << 20)
		b.writeRounds(1)
		l := b.logs[0]
		lastIsCached := func(sizes ...int) bool {
			for _, size := range sizes {
				_, err := l.Append(1, batchOfSize(t, size))
				require.NoError(t, err)
			}
			require.NoError(t, b.writeBuffers())
			return countCalls(b.disk, anyDiskCall, "*", func() {
				_, err := l.Read(l.End()-1, l.End(), 1<<20)
				require.NoError(t, err)
			}) == 0
		}
		require.True(t, lastIsCached(100))
		require.Equal(t, wantCached, lastIsCached(1<<10, unread-1<<10, 100))
		require.True(t, lastIsCached(100), "a reader has arrived")
	}
}

func TestDeletionWaitsForFlushThatFailsWithoutBuffer(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	l := b.logs[0]
	require.NoError(t, l.Roll())
	b.writeRounds(2)
	b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "flushed", Err: syscall.ENOSPC})
	require.True(t, log.NoRoom(l.DeleteBefore(1)))
	require.Zero(t, l.Start())
}

func TestLogWritesThroughUnlessItsFlushesGoToJournal(t *testing.T) {
	for name, prepare := range map[string]func(*broker) error{
		"it is the only busy log": func(b *broker) (err error) {
			for range 9 {
				err = errors.Join(err, b.write(0, 0))
			}
			return err
		},
		"it has left":    func(b *broker) error { return errors.Join(b.logs[0].Checkpoint(), b.logs[0].Checkpoint()) },
		"it has resumed": func(b *broker) error { return errors.Join(b.logs[0].Close(), b.open(0)) },
	} {
		b := newBufferingBroker(t)
		require.NoError(t, prepare(b))
		require.False(t, journal.MemberOf(b.journal, b.logs[0]).Buffering(), name)
		require.Positive(t, b.segmentWrites(func() { require.NoError(t, b.append(0, 0)) }), name)
	}
}

func TestLogWritesThroughWhileDiskSpaceIsShort(t *testing.T) {
	const keptFree = 1 << 20
	for free, wantBuffering := range map[int64]bool{3 * keptFree: false, 5 * keptFree: true} {
		b := newBroker(t, 2, 0, journal.Config{})
		b.reserve.limit.Store(1 << 20)
		b.disk.Limit(free)
		b.config.Space = log.NewSpace(b.reserve, dataDir, keptFree)
		require.NoError(t, errors.Join(b.open(0), b.open(1)))
		b.writeRounds(7)
		require.Equal(t, wantBuffering, b.segmentWrites(func() { b.writeRounds(1) }) == 0)
	}
}

func TestReadersSeeBufferedBatchesAtEveryOffsetAndSize(t *testing.T) {
	b := newBufferingBroker(t)
	l := b.logs[0]
	readAll := func() (reads [][]byte) {
		for from := range l.End() {
			for size := 1; size < 1000; size += 7 {
				data, err := l.Read(from, l.End(), size)
				require.NoError(t, err)
				reads = append(reads, data)
			}
		}
		return reads
	}
	buffered := readAll()
	next, err := l.Scrub(0, make([]byte, 1<<20))
	require.NoError(t, err)
	require.Equal(t, l.End(), next)
	require.Equal(t, 3, b.segmentWrites(func() { require.NoError(t, b.writeBuffers()) }), "reads write nothing")
	require.Equal(t, readAll(), buffered)
}

func TestAppendsAndReadsContinueWhileBufferIsWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBufferingBroker(t)
		release := b.disk.Hold(logtest.Write, "*.log")
		go b.writeBuffers()
		synctest.Wait()
		for range 10 { // the buffer grows, and the next log would reuse its former memory
			require.NoError(t, errors.Join(b.write(0, 2000), b.write(1, 0)))
		}
		want := b.states()
		release()
		synctest.Wait()
		require.Equal(t, want, b.states())
		require.NoError(t, b.close())
		require.Equal(t, want, b.restart(b.afterPowerFailure(nil)))
	})
}

func TestReservedAppendMakesNoDiskCall(t *testing.T) {
	for name, meanwhile := range map[string]func(*log.Log) error{
		"nothing happens":         func(*log.Log) error { return nil },
		"a roll is requested":     func(l *log.Log) error { l.RollOnNextAppend(0); return nil },
		"the log leaves, flushed": func(l *log.Log) error { return errors.Join(l.Checkpoint(), l.Checkpoint()) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBufferingBroker(t)
			l, m := b.logs[0], journal.MemberOf(b.journal, b.logs[0])
			require.True(t, m.ReserveAppend(1, 200))
			require.NoError(t, meanwhile(l))
			require.Zero(t, countCalls(b.disk, anyDiskCall, "*", func() {
				_, err := l.Append(1, batchOfSize(t, 200))
				require.NoError(t, err)
				m.EndAppend()
			}))
			require.NoError(t, l.Truncate(l.End()-1))
			require.NoError(t, b.write(0, 0))
			b.requireDurable()
		})
	}
}

func TestReserveAppendRefusesWhatNeedsTheDisk(t *testing.T) {
	b := newBufferingBroker(t)
	require.NoError(t, b.writeBuffers())
	m := journal.MemberOf(b.journal, b.logs[0])
	require.False(t, m.ReserveAppend(2, 100), "a new epoch")
	require.False(t, m.ReserveAppend(1, 32<<10+1), "a large batch")
	b.logs[1].RollOnNextAppend(0)
	require.False(t, journal.MemberOf(b.journal, b.logs[1]).ReserveAppend(1, 100), "a roll")

	reserved := 0
	for m.ReserveAppend(1, 32<<10) {
		m.EndAppend()
		reserved += 32 << 10
		require.LessOrEqual(t, reserved, 16<<20, "the free space must be queried again")
	}
	require.Positive(t, reserved)
	require.Zero(t, b.reserve.pledged.Load())
}

func TestFailedLateWriteKeepsBatchesInJournalAndReadable(t *testing.T) {
	b := newBufferingBroker(t)
	want := b.states()
	end := b.failSegmentWrites()
	require.True(t, log.NoRoom(b.writeBuffers()))
	require.True(t, log.NoRoom(b.checkpoint()))
	require.True(t, log.NoRoom(b.append(0, 40<<10)))
	require.True(t, log.NoRoom(b.logs[0].Roll()))
	require.Equal(t, want, b.states())
	b.requireDurable()

	end()
	require.Equal(t, 3, b.segmentWrites(func() { require.NoError(t, b.writeBuffers()) }))
	require.NoError(t, b.checkpoint())
	require.Equal(t, want, b.states())
	b.requireDurable()
}

func TestFlushAfterFailedLateWriteCanBeRepeated(t *testing.T) {
	b := newBufferingBroker(t)
	l := b.logs[0]
	require.NoError(t, b.append(0, 20<<10))
	end := b.disk.Inject(logtest.Fault{Op: logtest.Write, Every: 1, Err: syscall.ENOSPC})
	_, err := l.Flush()
	require.True(t, log.NoRoom(err))
	require.Equal(t, l.End()-1, l.Flushed())
	end()
	flushed, err := l.Flush()
	require.NoError(t, err)
	require.Equal(t, l.End(), flushed)
	b.requireDurable()
}

func TestLateWriteThatFailsForAnotherReasonIsPermanent(t *testing.T) {
	b := newBufferingBroker(t)
	want := b.states()
	b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "*.log", Err: errDisk})
	require.ErrorIs(t, b.writeBuffers(), log.ErrFailed)
	require.ErrorIs(t, b.checkpoint(), log.ErrFailed)
	require.Error(t, b.close())
	require.Equal(t, want, b.restart(b.afterPowerFailure(nil)))
}

func TestFullSegmentsAreDeletedAlthoughLateWriteFails(t *testing.T) {
	for name, test := range map[string]struct {
		offset   log.Offset // the active segment has the offsets 10 to 12
		start    log.Offset
		complete bool
	}{
		"within the full segment": {4, 4, true},
		"the full segment":        {10, 10, true},
		"into the active segment": {11, 10, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBufferingBroker(t)
			l := b.logs[0]
			require.NoError(t, l.Roll())
			b.writeRounds(3)
			b.failSegmentWrites()
			before := b.states()
			var err error
			points := crashPointsOf(t, b.disk, func() { err = l.DeleteRecordsBefore(test.offset) })
			require.Equal(t, test.complete, err == nil, "%v", err)
			require.Equal(t, test.start, l.Start())
			require.Equal(t, test.start, l.FirstUndeletedOffset())
			require.Len(t, l.Segments(), 2-int(test.start/10))
			for _, p := range points {
				require.NoError(t, p.disk.PowerFail(nil))
				requireBetween(t, before, b.states(), b.restart(p.disk), p.call)
			}
		})
	}
}

func TestLogThatIsClosedUnwrittenKeepsItsEntriesUntilItIsRemoved(t *testing.T) {
	b := newBufferingBroker(t)
	want := b.states()
	end := b.failSegmentWrites()
	require.True(t, log.NoRoom(b.logs[0].Close()))
	end()
	require.NoError(t, b.writeBuffers())
	require.EqualValues(t, 4<<10, b.reserve.pledged.Load(), "for the replay")
	require.True(t, log.NoRoom(b.checkpoint()))
	require.Equal(t, want, b.restart(b.afterPowerFailure(nil)))

	require.NoError(t, b.disk.Remove(logDir(0)+"/flushed"))
	require.NoError(t, b.checkpoint())
}

func TestLogsSurviveFailedLateWritesAtRandom(t *testing.T) {
	sample.Heavy(t)
	forEachSeed(t, 200, func(t *testing.T, rng *rand.Rand) {
		b := newBroker(t, 3, 6000, journal.Config{GenerationBytes: 4000})
		b.reserve.limit.Store(1 << 20)
		for n := range 100 {
			end := func() {}
			if rng.Intn(3) == 0 {
				end = b.failSegmentWrites()
			}
			err := b.step(rng)
			end()
			require.True(t, err == nil || log.Transient(err), "step %d: %v", n, err)
			want := b.states()
			requireBetween(t, want, want, b.restart(b.afterPowerFailure(rng)), "after a power failure")
			requireBetween(t, want, want, b.restart(clone(t, b.disk)), "after a kill")
		}
		require.NoError(t, b.close())
		require.Zero(t, b.reserve.pledged.Load())
	})
}
