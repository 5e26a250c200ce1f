package journal_test

import (
	"errors"
	"fmt"
	"math/rand"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

func forEachSeed(t *testing.T, n int, test func(t *testing.T, rng *rand.Rand)) {
	sample.Seeds(t, 1, sample.Of(n), func(t *testing.T, seed uint64) {
		t.Parallel()
		test(t, rand.New(rand.NewSource(int64(seed))))
	})
}

// step performs a random operation. Most are small writes, so that the logs join the journal.
func (b *broker) step(rng *rand.Rand) error {
	i := rng.Intn(len(b.logs))
	l := b.logs[i]
	offset := l.End() - log.Offset(rng.Int63n(int64(min(l.End()-l.Start(), 6))+1))
	switch n := rng.Intn(100); {
	case n < 72:
		return b.write(i, rng.Intn(1<<rng.Intn(10)))
	case n < 74:
		return b.writeBuffers()
	case n < 78:
		return b.append(i, 10)
	case n < 88:
		return b.maintain(time.Duration(rng.Intn(20)) * time.Second)
	case n < 92:
		return l.Truncate(offset)
	case n < 93:
		return l.Reset(offset)
	case n < 94:
		return l.DeleteBefore(offset)
	case n < 96:
		_, err := l.Compact(b.t.Context(), b.now, log.CompactConfig{UpTo: l.Flushed(), MinDirty: 0.01, Memory: 1 << 10})
		return err
	case n < 99:
		return l.Checkpoint()
	}
	return l.Roll()
}

// requireBetween checks the logs that were recovered from a crash during one operation. They have
// no record that they had neither before nor after it, and every flushed record that it kept.
func requireBetween(t testing.TB, before, after, got []logState, context string) {
	t.Helper()
	for i := range got {
		if got[i].corrupt {
			t.Fatalf("%s: log %d is corrupt", context, i)
		}
		for offset, value := range got[i].records {
			if value != before[i].records[offset] && value != after[i].records[offset] {
				t.Fatalf("%s: log %d has the removed record %q at offset %d", context, i, value, offset)
			}
		}
		for offset, value := range before[i].records {
			if offset < before[i].flushed && after[i].records[offset] == value && got[i].records[offset] != value {
				t.Fatalf("%s: log %d has lost the flushed record at offset %d", context, i, offset)
			}
		}
	}
}

// A crashPoint is a copy of the disk from just before a call.
type crashPoint struct {
	disk *logtest.Disk
	call string
}

// crashPointsOf runs do, and returns a crash point for each change to the disk, and one for the end.
func crashPointsOf(t testing.TB, disk *logtest.Disk, do func()) (points []crashPoint) {
	disk.Before(func(op logtest.Op, name string) {
		if op&logtest.Mutate != 0 {
			points = append(points, crashPoint{clone(t, disk), fmt.Sprintf("before op %d on %s", op, name)})
		}
	})
	do()
	disk.Before(nil)
	return append(points, crashPoint{clone(t, disk), "at the end"})
}

func TestLogsSurviveCrashAtEveryFileOperation(t *testing.T) {
	forEachSeed(t, 20, func(t *testing.T, rng *rand.Rand) {
		b := newBroker(t, 3, 3000, journal.Config{GenerationBytes: 1500})
		b.bufferAtRandom(rng)
		b.writeRounds(7)
		const steps = 150
		before := b.states()
		for n := range steps {
			var after []logState
			points := crashPointsOf(t, b.disk, func() {
				if n < steps-1 {
					require.NoError(t, b.step(rng))
					after = b.states()
				} else {
					after = b.states()
					require.NoError(t, b.close())
				}
			})
			for _, p := range points {
				context := fmt.Sprintf("step %d, crash %s", n, p.call)
				if rng.Intn(4) > 0 { // otherwise only the process dies
					require.NoError(t, p.disk.PowerFail(rng))
				}
				previewed := readLogs(t, p.disk, len(b.logs), log.View)
				if rng.Intn(4) > 0 { // otherwise each log replays itself
					require.NoError(t, replayAll(p.disk), context)
				}
				got := readLogs(t, p.disk, len(b.logs), log.Open)
				requireBetween(t, before, after, got, context)
				for i := range got {
					require.Equal(t, got[i].records, previewed[i].records, "%s: View of log %d", context, i)
				}
			}
			last := b.restart(b.afterPowerFailure(nil))
			requireBetween(t, after, after, last, fmt.Sprint("after step ", n))
			before = after
		}
	})
}

func TestReplaySurvivesCrashAtEveryFileOperation(t *testing.T) {
	forEachSeed(t, 40, func(t *testing.T, rng *rand.Rand) {
		b := newBroker(t, 3, 3000, journal.Config{GenerationBytes: 1500})
		b.bufferAtRandom(rng)
		for range 60 {
			require.NoError(t, b.step(rng))
		}
		b.writeRounds(7)
		want := b.states()
		points := crashPointsOf(t, b.disk, func() { require.NoError(t, b.write(0, 600)) })
		disk, after := points[len(points)-2].disk, b.states() // during the last sync
		require.NoError(t, disk.PowerFail(rng))
		for _, p := range crashPointsOf(t, disk, func() { require.NoError(t, replayAll(disk)) }) {
			// The second crash is a power failure, or kills the process and is followed by one.
			killed := clone(t, p.disk)
			require.NoError(t, replayAll(killed))
			for _, d := range []*logtest.Disk{p.disk, killed} {
				require.NoError(t, d.PowerFail(rng))
				requireBetween(t, want, after, b.restart(d), "second crash "+p.call)
			}
		}
	})
}

func TestFlushSurvivesFullDiskAtEveryFileOperation(t *testing.T) {
	sample.Heavy(t)
	forEachSeed(t, 200, func(t *testing.T, rng *rand.Rand) {
		b := newBroker(t, 3, 3000, journal.Config{GenerationBytes: 1500})
		b.bufferAtRandom(rng)
		// Faults are injected one at a time, because a log retries some steps until they succeed.
		fault := logtest.Fault{Op: logtest.Create | logtest.Write | logtest.Rename, Err: syscall.ENOSPC}
		for n := range 120 {
			fault.Name, fault.Nth, fault.Short = []string{"__journal*", "flushed"}[rng.Intn(4)/3], 1+rng.Intn(4), rng.Intn(2) == 0
			end := b.disk.Inject(fault)
			err := b.step(rng)
			end()
			require.True(t, err == nil || log.Transient(err), "step %d: %v", n, err)
			want := b.states()
			requireBetween(t, want, want, b.restart(b.afterPowerFailure(rng)), fmt.Sprint("after step ", n))
		}
		require.NoError(t, b.checkpoint())
		require.Contains(t, syncedFilesOf(b, func() { b.writeRounds(7) }), "journal", "the journal is in use again")
	})
}

// Several processes use one disk in turn, with few file descriptors. Each ends in a crash or a failed
// sync, which a power failure may follow.
func TestLogsSurviveManyCrashesInARow(t *testing.T) {
	forEachSeed(t, 100, func(t *testing.T, rng *rand.Rand) {
		b := newBroker(t, 3, 3000, journal.Config{GenerationBytes: 1500})
		b.bufferAtRandom(rng)
		for life := range 5 {
			if rng.Intn(3) == 0 {
				b.disk.FailNth(logtest.Sync|logtest.SyncDir, 1+rng.Intn(100), syscall.EIO)
			} else {
				b.disk.Crash(1 + rng.Intn(300))
			}
			flushed := make([]log.Offset, len(b.logs))
			for err := error(nil); err == nil; {
				i := rng.Intn(len(b.logs))
				if err = b.write(i, rng.Intn(200)); err == nil {
					flushed[i], err = b.logs[i].Flushed(), b.maintain(time.Duration(rng.Intn(3))*time.Second)
				}
			}
			b.disk.Fail(logtest.ErrCrashed)
			if b.disk.Revive(); rng.Intn(2) == 0 {
				require.NoError(t, b.disk.PowerFail(rng))
			}
			require.NoError(t, replayAll(b.disk))
			b.journal = journal.New(journal.Config{FS: b.disk, Dir: dataDir, ID: uint64(100 + life), GenerationBytes: 1500})
			b.journal.Enable()
			b.reserve.pledged.Store(0)
			b.config.Files = log.NewFileLimit(3 + rng.Intn(6))
			for i := range b.logs {
				require.NoError(t, b.open(i))
				require.GreaterOrEqual(t, b.logs[i].End(), flushed[i], "life %d, log %d", life, i)
			}
			got := b.states()
			requireBetween(t, got, got, b.restart(b.afterPowerFailure(rng)), fmt.Sprint("life ", life))
		}
	})
}

func TestFailedWriteSuspendsJournalUntilItsGenerationIsRetired(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.NoError(t, b.write(0, 2000)) // extends the file, so that the next write is a frame
	b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "__journal.*.?", Err: syscall.ENOSPC, Short: true})
	for range 5 { // the checkpoint begins, syncs three logs, and ends
		require.Equal(t, []string{"segment"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
		want := b.states()
		requireBetween(t, want, want, b.restart(clone(t, b.disk)), "during the checkpoint")
		_, err := b.journal.Maintain(b.now)
		require.NoError(t, err)
	}
	require.Equal(t, []string{"journal"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
}

func TestReplayIgnoresEntriesOfEarlierLogInSameDirectory(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.NoError(t, b.logs[0].Close())
	require.NoError(t, log.SetAside(b.disk, logDir(0)))
	require.NoError(t, b.open(0))
	for range 7 {
		require.NoError(t, errors.Join(b.write(0, 30), b.write(1, 0)))
	}
	require.True(t, b.joined(0))
	b.requireDurable()
}

func TestReplayIgnoresEntriesOfCompactedSegment(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	l := b.logs[0]
	require.NoError(t, l.Roll())
	b.writeRounds(1)
	done, err := l.Compact(t.Context(), b.now, log.CompactConfig{UpTo: l.End(), Memory: 1 << 10})
	require.NoError(t, err)
	require.Less(t, done.RecordsOut, done.RecordsIn)
	b.requireDurable()
}

func TestReplayOnFullDiskFailsAndCanBeRepeated(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	disk := b.afterPowerFailure(nil)
	disk.Limit(disk.Used())
	require.True(t, log.NoRoom(replayAll(disk)))
	disk.Limit(1 << 30)
	require.Equal(t, b.states(), b.restart(disk))
}

func TestFailedSyncIsPermanentAndLosesNothing(t *testing.T) {
	for name, test := range map[string]struct {
		file string
		do   func(*broker) error
	}{
		"of a commit":                  {"__journal.*.?", func(b *broker) error { return b.write(0, 0) }},
		"of the next generation":       {"__journal.*.?", (*broker).checkpoint},
		"of the state file":            {"__journal.*.tmp", (*broker).checkpoint},
		"of a segment in a checkpoint": {"*.log", (*broker).checkpoint},
		"of a cleared membership":      {"flushed", func(b *broker) error { return errors.Join(b.logs[0].Close(), b.checkpoint()) }},
		"of a segment in Close":        {"*.log", func(b *broker) error { return errors.Join(b.logs[0].Close(), b.checkpoint()) }},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBusyBroker(t, journal.Config{})
			want := b.states()
			b.disk.Inject(logtest.Fault{Op: logtest.Sync, Name: test.file, Err: syscall.ENOSPC}) // final, unlike in a write
			require.ErrorIs(t, test.do(b), log.ErrFailed)
			require.ErrorIs(t, b.checkpoint(), log.ErrFailed)
			require.ErrorIs(t, b.write(1, 0), log.ErrFailed)
			require.Error(t, b.close())
			require.Empty(t, b.disk.Handles())
			for i, got := range b.restart(b.afterPowerFailure(nil)) {
				require.Subset(t, got.records, want[i].records)
			}
		})
	}
}

func TestReplayRejectsNewerJournal(t *testing.T) {
	disk := newBusyBroker(t, journal.Config{}).afterPowerFailure(nil)
	require.NoError(t, log.WriteFile(disk, stateFile, 0x534A524E, 2, nil))
	before := disk.Mutations()
	_, _, err := log.Open(disk, logDir(0), log.Config{})
	require.ErrorIs(t, err, log.ErrNewer)
	require.Equal(t, before, disk.Mutations())
}
