package journal_test

import (
	"encoding/hex"
	"errors"
	"math/rand"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

// syncedFilesOf runs do, and returns which of "journal" and "segment" it has synced.
func syncedFilesOf(b *broker, do func()) (kinds []string) {
	b.disk.Before(func(op logtest.Op, name string) {
		switch {
		case op != logtest.Sync:
		case strings.HasSuffix(name, ".log"):
			kinds = append(kinds, "segment")
		case strings.HasPrefix(name, dataDir+"/__journal"):
			kinds = append(kinds, "journal")
		}
	})
	defer b.disk.Before(nil)
	do()
	slices.Sort(kinds)
	return slices.Compact(kinds)
}

func TestConcurrentFlushesShareOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, 20, 0, journal.Config{})
		b.writeRounds(6)
		var syncs, flushed atomic.Int32
		b.disk.Before(func(op logtest.Op, _ string) {
			if op == logtest.Sync {
				syncs.Add(1)
			}
		})
		release := b.disk.Hold(logtest.Sync, "")
		for i, l := range b.logs {
			require.NoError(t, b.append(i, 0))
			go func() {
				if <-b.startFlush(l) == nil {
					flushed.Add(1)
				}
			}()
			synctest.Wait()
		}
		require.Zero(t, flushed.Load())
		release()
		synctest.Wait()
		require.EqualValues(t, 20, flushed.Load())
		require.EqualValues(t, 2, syncs.Load(), "one for the first log, and one for all that arrived meanwhile")
		b.requireDurable()
	})
}

func TestQueuedFlushOnSlowDiskCoversLaterAppends(t *testing.T) {
	for name, c := range map[string]struct {
		change  func(*broker) error
		covered bool
	}{
		"a small batch":          {func(b *broker) error { return b.append(1, 0) }, true},
		"too much for one entry": {func(b *broker) error { return b.append(1, journal.MaxEntrySize-5000) }, false},
		"a new segment":          {func(b *broker) error { return errors.Join(b.append(1, 0), b.append(1, 250<<10), b.append(1, 0)) }, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const fsync = 10 * time.Millisecond
				b := newBroker(t, 2, 256<<10, journal.Config{})
				b.journal.UseClock(time.Now)
				b.disk.Delay(fsync)
				b.writeRounds(20)
				for i, l := range b.logs {
					require.NoError(t, b.append(i, 10_000))
					go b.startFlush(l)
					synctest.Wait()
				}
				queued := b.logs[1].End()
				require.NoError(t, c.change(b))
				time.Sleep(10 * fsync)
				if c.covered {
					require.Equal(t, queued+1, b.logs[1].Flushed())
				} else {
					require.GreaterOrEqual(t, b.logs[1].Flushed(), queued)
					require.NoError(t, b.write(1, 0))
				}
				b.requireDurable()
			})
		})
	}
}

func TestLogThatMustSyncItsSegmentNeitherWaitsForRoundNorDelaysIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyBroker(t, journal.Config{})
		for i, held := range []string{"__journal*", "*.log"} {
			release := b.disk.Hold(logtest.Sync, held)
			require.NoError(t, errors.Join(b.append(0, 0), b.append(1, journal.MaxEntrySize)))
			go b.startFlush(b.logs[0])
			go b.startFlush(b.logs[1])
			synctest.Wait()
			require.Less(t, b.logs[i].Flushed(), b.logs[i].End(), held)
			require.Equal(t, b.logs[1-i].End(), b.logs[1-i].Flushed(), held)
			release()
			synctest.Wait()
		}
		b.requireDurable()
	})
}

func TestRoundSkipsLogWhoseSegmentBeginsToSyncAfterItsRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyBroker(t, journal.Config{})
		results := make([]bool, len(b.logs))
		for i, l := range b.logs {
			require.NoError(t, b.append(i, 0))
			journal.MemberOf(b.journal, l).RequestRound(func(flushed bool) { results[i] = flushed })
		}
		defer b.disk.Hold(logtest.Sync, "*.log")()
		go b.logs[1].DeleteBefore(1)
		synctest.Wait()
		journal.MemberOf(b.journal, b.logs[0]).RunRounds()
		require.Equal(t, []bool{true, false, true}, results)
	})
}

func TestCheckpointSyncsEveryOneOfManyLogs(t *testing.T) {
	b := newBroker(t, 257, 0, journal.Config{})
	b.writeRounds(6)
	require.NoError(t, b.checkpoint())
	b.requireDurable()
}

func TestConcurrentOperationsWithFewFilesAreDurable(t *testing.T) {
	forEachSeed(t, 20, func(t *testing.T, rng *rand.Rand) {
		synctest.Test(t, func(t *testing.T) {
			b := newBroker(t, 6, 3000, journal.Config{GenerationBytes: 2000})
			b.bufferAtRandom(rng)
			b.config.Files, b.config.Flushes = log.NewFileLimit(9), log.NewFlushLimit(2)
			for i := range b.logs {
				require.NoError(t, b.open(i))
			}
			b.disk.Delay(time.Millisecond)
			if rng.Intn(2) == 0 { // the disk then counts as slow
				b.journal.UseClock(time.Now)
			}
			var all sync.WaitGroup
			for i, l := range b.logs {
				writer, rng := *b, rand.New(rand.NewSource(rng.Int63()))
				writer.logs, writer.serial = []*log.Log{l}, 1000*i
				all.Go(func() {
					for range 80 {
						if err := writer.step(rng); err != nil {
							t.Error(err)
						}
					}
				})
				all.Go(func() {
					for range 50 {
						if err := <-b.startFlush(l); err != nil {
							t.Error(err)
						}
						time.Sleep(3 * time.Millisecond)
					}
				})
			}
			all.Wait()
			want := b.states()
			requireBetween(t, want, want, b.restart(b.afterPowerFailure(nil)), "at the end")
			require.NoError(t, b.close())
			require.Empty(t, b.disk.Handles())
			require.Zero(t, b.reserve.pledged.Load())
		})
	})
}

func TestLogThatIsFlushedWithoutPauseDoesNotStarveCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyBroker(t, journal.Config{})
		b.disk.Delay(time.Millisecond)
		var stop atomic.Bool
		var writer sync.WaitGroup
		writer.Go(func() {
			for n := 0; n < 500 && !stop.Load(); n++ {
				if err := b.write(0, 0); err != nil {
					t.Error(err)
				}
			}
		})
		synctest.Wait()
		began := time.Now()
		require.NoError(t, b.logs[0].Checkpoint())
		require.Less(t, time.Since(began), 5*time.Millisecond)
		stop.Store(true)
		writer.Wait()
	})
}

func TestFlushChoosesBetweenJournalAndSegment(t *testing.T) {
	writes := func(b *broker, n, padding int, logs ...int) []string {
		return syncedFilesOf(b, func() {
			for i := range n {
				require.NoError(t, b.write(logs[i%len(logs)], padding))
			}
		})
	}
	segment, shared := []string{"segment"}, []string{"journal"}

	b := newBroker(t, 3, 0, journal.Config{})
	require.Equal(t, segment, writes(b, 30, 0, 0), "a lone log")
	require.Equal(t, segment, writes(b, 6, 0, 0, 1, 2), "a few flushes")
	require.False(t, hasJournal(t, b.disk))

	b.writeRounds(7)
	require.Equal(t, shared, writes(b, 6, 0, 0, 1, 2), "several busy logs")
	require.Equal(t, segment, writes(b, 2, 130<<10, 0, 1), "large flushes")
	writes(b, 8, 0, 0)
	require.Equal(t, segment, writes(b, 3, 0, 0), "a log that has become the only busy one")
	require.Equal(t, shared, writes(b, 6, 100<<10, 1, 0))
	require.Equal(t, []string{"journal", "segment"}, writes(b, 1, 0, 1), "a log with much unsynced data")
	require.Equal(t, shared, writes(b, 1, 0, 0), "the next such log waits for its turn")
	b.requireDurable()
}

func TestDisabledJournalIsNotUsed(t *testing.T) {
	b := newBroker(t, 3, 0, journal.Config{})
	b.journal = journal.New(journal.Config{FS: b.disk, Dir: dataDir})
	for i := range b.logs {
		require.NoError(t, b.open(i))
	}
	require.Equal(t, []string{"segment"}, syncedFilesOf(b, func() { b.writeRounds(10) }))
}

func TestEntryDoesNotDependOnSegmentPages(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.NoError(t, b.append(0, 0))
	size, err := b.logs[0].Size()
	require.NoError(t, err)
	require.NoError(t, b.disk.FlipBit(logDir(0)+"/00000000000000000000.log", size-3, 0))
	_, err = b.logs[0].Flush()
	require.NoError(t, err)
	b.requireDurable()
}

func TestFlushAfterManyAppendsIsDurable(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	for _, paddings := range [][]int{{0, 9, 0}, {0, 200 << 10, 0}, {100 << 10, 100 << 10, 0}, {0}} {
		for _, padding := range paddings {
			require.NoError(t, b.append(0, padding))
		}
		b.writeRounds(1)
		b.requireDurable()
	}
}

func TestJournalStopsGrowingWithoutCheckpoints(t *testing.T) {
	b := newBusyBroker(t, journal.Config{GenerationBytes: 1000})
	b.writeRounds(20)
	require.Len(t, b.journal.Due(), 1)
	require.Less(t, len(readFile(t, b.disk, firstGeneration)), 4000)
	require.Equal(t, []string{"segment"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
	require.NoError(t, b.maintain(0))
	require.Equal(t, []string{"journal"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
	b.requireDurable()
}

func TestJournalTakesNoSpaceFromNearlyFullDisk(t *testing.T) {
	canGrow := false
	b := newBroker(t, 3, 0, journal.Config{CanGrow: func() bool { return canGrow }})
	b.writeRounds(7)
	require.False(t, hasJournal(t, b.disk))
	canGrow = true
	b.writeRounds(2)
	size := len(readFile(t, b.disk, firstGeneration))
	canGrow = false
	b.writeRounds(20)
	require.Len(t, readFile(t, b.disk, firstGeneration), size)
	b.requireDurable()
}

func TestRetiredRecordsDoNotStayInJournal(t *testing.T) {
	b := newBusyBroker(t, journal.Config{GenerationBytes: 4000})
	hasLargeRecord := func() bool {
		both := append(readFile(t, b.disk, stateFile+".0"), readFile(t, b.disk, stateFile+".1")...)
		return strings.Contains(string(both), strings.Repeat(".", 100))
	}
	fill := func(generations, writes, padding int) {
		for range generations {
			for i := range writes {
				require.NoError(t, b.write(i%3, padding))
			}
			require.NoError(t, b.maintain(0))
		}
	}
	fill(2, 6, 900)
	require.True(t, hasLargeRecord())
	fill(2, 30, 0)
	require.False(t, hasLargeRecord(), "after two shorter generations")

	fill(2, 6, 900)
	require.NoError(t, b.maintain(30*time.Second))
	require.False(t, hasLargeRecord(), "after an empty generation has become old")
	b.writeRounds(1)
	b.requireDurable()
}

func TestJournalIsRemovedWhenIdleAndOnClose(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	requirePlain := func() {
		disk := b.afterPowerFailure(nil)
		require.Equal(t, []string{"t-0", "t-1", "t-2"}, listDir(t, disk, dataDir))
		for i := range b.logs {
			require.False(t, isMember(t, disk, i))
		}
	}
	for round := range 2 {
		for _, l := range b.logs {
			require.NoError(t, l.Checkpoint())
		}
		active, err := b.journal.Maintain(b.now)
		require.NoError(t, err)
		require.Equal(t, round == 0, active)
	}
	requirePlain()
	b.requireDurable()

	b.writeRounds(7)
	b.requireDurable()
	want := b.states()
	require.NoError(t, b.close())
	requirePlain()
	require.Equal(t, want, b.restart(b.afterPowerFailure(nil)))
	require.Empty(t, b.disk.Handles())
}

// Files on users' disks must stay readable. If this test fails, add a format version instead of
// changing the golden files.
func TestFilesMatchGoldenBytes(t *testing.T) {
	c := newCrashedJournal(t)
	for name, got := range map[string][]byte{
		"flushed-2.hex":    readFile(t, c.crashed, logDir(2)+"/flushed"),
		"state-1.hex":      readFile(t, c.crashed, stateFile),
		"generation-1.hex": readFile(t, c.crashed, firstGeneration)[:6*c.frameSize+headerSize],
	} {
		want, err := os.ReadFile(filepath.Join("testdata", name))
		require.NoError(t, err)
		require.Equal(t, strings.ReplaceAll(string(want), "\r", ""), hex.Dump(got), name)
	}
}
