package journal_test

import (
	"errors"
	"math/rand"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

// commitHot commits size bytes of log i, which has much unsynced data, and returns the tasks that follow.
func (f *fixture) commitHot(i, size int) (tasks []func()) {
	l := f.logs[i]
	l.entry = entryOfSize(size)
	l.entry.Unsynced = 256 << 10
	l.RequestRound(func(flushed bool) { require.True(f.t, flushed, "a hot log stays in the round") })
	l.RunRounds()
	l.StartTasks(func(task func()) { tasks = append(tasks, task) })
	return tasks
}

func TestHotLogsWriteBackOneAtATimeUnlessOneHangs(t *testing.T) {
	const overdue, size = 4 << 20, 64 << 10
	f := newJoinedFixture(t, 2, journal.Config{})
	require.Empty(t, f.commitHot(1, size))
	hung := f.commitHot(0, size)
	require.Len(t, hung, 1)
	for n := range overdue/size - 1 {
		require.Empty(t, f.commitHot(n%2, size))
	}
	require.Empty(t, f.commitHot(1, size-1))
	require.Empty(t, f.commitHot(0, 1), "a log has one write-back at most")
	passing := f.commitHot(1, 1)
	require.Len(t, passing, 1)

	hung[0]()
	passing[0]()
	require.Equal(t, []int{1, 1}, []int{f.logs[0].writeBacks, f.logs[1].writeBacks})
	require.Empty(t, f.commitHot(1, size))
	require.Len(t, f.commitHot(0, size), 1, "the turns are short again")
}

func TestFailedWriteBackIsPermanent(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	f.logs[0].syncErr = errDisk
	f.commitHot(0, 128<<10)[0]()
	require.True(t, f.due())
	_, err := f.Maintain(f.now)
	require.ErrorIs(t, err, errDisk)
}

func TestBufferIsWrittenOnceItHasHalfOfItsShare(t *testing.T) {
	const logs = 3
	for space, half := range map[int64]int{0: 32 << 10, logs << 20: 32 << 10, logs << 14: 8 << 10, logs<<14 - 1: 4 << 10, logs: 2 << 10} {
		for size, wantWrites := range map[int]int{half - 1: 0, half: 1} {
			b := newBufferingBroker(t)
			require.NoError(t, b.writeBuffers())
			journal.BuffersOf(b.journal).SetSpace(space)
			l := b.logs[0]
			_, err := l.Append(1, batchOfSize(t, size))
			require.NoError(t, err)
			require.Zero(t, b.segmentWrites(func() { require.NoError(t, <-b.startFlush(l)) }), "a round writes no segment")
			writes := b.segmentWrites(func() { journal.MemberOf(b.journal, l).StartTasks(func(task func()) { task() }) })
			require.Equal(t, wantWrites, writes, "%d bytes of %d", size, space)
			b.requireDurable()
		}
	}
}

func TestLogStaysInRoundsWhileCheckpointSyncsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBufferingBroker(t)
		release := b.disk.Hold(logtest.Sync, "*.log")
		go func() { assert.NoError(t, b.checkpoint()) }()
		synctest.Wait()
		b.writeRounds(3)
		b.requireDurable()
		release()
		synctest.Wait()
		b.requireDurable()
		require.NoError(t, b.close())
	})
}

func TestTruncationWaitsForRoundThatOutlastsSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBufferingBroker(t)
		l := b.logs[0]
		releaseSync := b.disk.Hold(logtest.Sync, "*.log")
		go func() { assert.NoError(t, b.checkpoint()) }()
		synctest.Wait()
		releaseRound := b.disk.Hold(logtest.Sync, "__journal.*.?")
		require.NoError(t, b.append(0, 0))
		go b.startFlush(l)
		synctest.Wait()
		releaseSync()
		synctest.Wait()

		end := l.End()
		go func() { assert.NoError(t, l.Truncate(end-1)) }()
		synctest.Wait()
		require.Equal(t, end, l.End())
		releaseRound()
		synctest.Wait()
		require.Equal(t, end-1, l.End())
		require.Equal(t, end-1, l.Flushed())
		b.requireDurable()
	})
}

func TestRoundThatASyncHasOvertakenLeavesTheFlushedOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, 2, 0, journal.Config{})
		b.config.Flushes = log.NewFlushLimit(1)
		require.NoError(t, errors.Join(b.open(0), b.open(1)))
		b.writeRounds(7)
		require.NoError(t, b.checkpoint())
		require.NoError(t, b.write(0, 0))

		l := b.logs[0]
		releaseSync := b.disk.Hold(logtest.Sync, "*.log")
		require.NoError(t, b.append(1, journal.MaxEntrySize))
		go b.logs[1].Flush() // the checkpoint waits for its turn, and so syncs later batches too
		synctest.Wait()
		go func() { assert.NoError(t, b.checkpoint()) }()
		synctest.Wait()
		releaseRound := b.disk.Hold(logtest.Sync, "__journal.*.?")
		require.NoError(t, b.append(0, 0))
		go b.startFlush(l)
		synctest.Wait()
		require.NoError(t, b.append(0, 0))
		releaseSync()
		synctest.Wait()
		flushed := l.Flushed()
		releaseRound()
		synctest.Wait()
		require.Equal(t, l.End(), flushed)
		require.Equal(t, l.End(), l.Flushed())
		b.requireDurable()
	})
}

// writeUntil appends to the broker's only log as a replica does, without waiting for the rounds.
func (b *broker) writeUntil(stop *atomic.Bool, rng *rand.Rand, all *sync.WaitGroup) (err error) {
	l := b.logs[0]
	m := journal.MemberOf(b.journal, l)
	for err == nil && !stop.Load() {
		time.Sleep(time.Duration(rng.Intn(1500)) * time.Microsecond)
		err = b.append(0, rng.Intn(3000))
		accepted, start := m.RequestRound(func(bool) { m.StartTasks(all.Go) })
		if start {
			all.Go(m.RunRounds)
		}
		if !accepted && rng.Intn(4) == 0 {
			_, flushErr := l.Flush()
			err = errors.Join(err, flushErr)
		}
	}
	return err
}

func TestPowerFailsWhileRoundsOverlapCheckpointsAndBufferWrites(t *testing.T) {
	forEachSeed(t, 6, func(t *testing.T, rng *rand.Rand) {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t, 3, 40_000, journal.Config{GenerationBytes: 40_000})
			b.reserve.limit.Store(1 << 20)
			b.writeRounds(7)
			journal.BuffersOf(b.journal).SetSpace(3 * 16 << 10)
			b.disk.Delay(time.Millisecond)
			var stop atomic.Bool
			var all sync.WaitGroup
			defer all.Wait()
			defer stop.Store(true)
			for i, l := range b.logs {
				writer, rng := *b, rand.New(rand.NewSource(rng.Int63()))
				writer.logs, writer.serial = []*log.Log{l}, 10_000*(i+1)
				all.Go(func() { assert.NoError(t, writer.writeUntil(&stop, rng, &all)) })
			}
			all.Go(func() {
				for ; !stop.Load(); time.Sleep(100 * time.Microsecond) {
					_, err := b.journal.Maintain(b.now)
					assert.NoError(t, err)
				}
			})
			for range 60 {
				synctest.Sleep(time.Duration(rng.Intn(2000)) * time.Microsecond)
				flushed := []log.Offset{b.logs[0].Flushed(), b.logs[1].Flushed(), b.logs[2].Flushed()}
				for i, got := range readLogs(t, b.afterPowerFailure(rng), len(b.logs), log.Open) {
					require.False(t, got.corrupt)
					require.GreaterOrEqual(t, len(got.records), int(flushed[i]))
				}
			}
		})
	})
}
