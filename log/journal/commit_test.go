package journal_test

import (
	"fmt"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

func TestCommitLimitsSizeOfEntry(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	require.True(t, f.commitFrame(0, frameOverhead+journal.MaxEntrySize))
	require.False(t, f.commitFrame(1, frameOverhead+journal.MaxEntrySize+1))
}

func TestRoundLeavesEntriesThatMightNotFitItsFrameToNextRound(t *testing.T) {
	const remaining = maxFrameSize - headerSize - 32*rowSize - 31*journal.MaxEntrySize
	for size, wantFrames := range map[int]int{remaining: 1, remaining + 1: 2} {
		f := newJoinedFixture(t, 32, journal.Config{})
		sizes := slices.Repeat([]int{journal.MaxEntrySize}, 32)
		sizes[0] = size
		frames := countCalls(f.disk, logtest.Sync, generationFiles, func() {
			committed, _ := f.commitTogether(sizes...)
			require.NotContains(t, committed, false)
		})
		require.Equal(t, wantFrames, frames)
	}
}

func TestFailedSyncFailsEveryCommitOfFrame(t *testing.T) {
	f := newJoinedFixture(t, 3, journal.Config{})
	f.disk.FailNth(logtest.Sync, 1, errDisk)
	committed, errs := f.commitTogether(1, 1)
	require.Equal(t, []bool{false, false}, committed)
	for _, err := range errs {
		require.EqualError(t, err, fmt.Sprintf("journal: %v: %v", log.ErrFailed, errDisk))
	}
}

// On one thread, with a disk that never blocks, requests share a round only if that yields.
func TestRequestsThatBecomeRunnableTogetherShareSyncs(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	synctest.Test(t, func(t *testing.T) { // outside a bubble, a busy process does not yield
		const waves, logs = 20, 16
		f := newJoinedFixture(t, logs, journal.Config{})
		syncs := countCalls(f.disk, logtest.Sync, generationFiles, func() {
			for range waves {
				for _, l := range f.logs {
					go func() {
						l.entry = entryOfSize(1)
						if _, start := l.RequestRound(func(bool) {}); start {
							f.logs[0].RunRounds()
						}
					}()
				}
				synctest.Wait()
			}
		})
		require.GreaterOrEqual(t, syncs, waves)
		require.Less(t, syncs, waves*logs/2)
	})
}

func TestSmallCommitPreallocates(t *testing.T) {
	const small = 16<<10 - headerSize // the end mark is part of the write
	for name, test := range map[string]struct {
		frames   []int
		fileSize int
	}{
		"doubles the file":          {[]int{100}, 2 * (100 + headerSize)},
		"not while the zeros last":  {[]int{100, 100 + headerSize}, 2 * (100 + headerSize)},
		"again when they run out":   {[]int{100, 200}, 2 * (300 + headerSize)},
		"after the largest write":   {[]int{small}, 2 * (small + headerSize)},
		"not after a larger one":    {[]int{small + 1}, small + 1 + headerSize},
		"at most 128 KiB at a time": {[]int{100_000, 100_000, 100}, 200_100 + headerSize + 128<<10},
	} {
		f := newJoinedFixture(t, 2, journal.Config{})
		for _, size := range test.frames {
			require.True(t, f.commitFrame(0, size), name)
		}
		require.Equal(t, test.fileSize, f.fileSize(firstGeneration), name)
	}
}

func TestGenerationGrowsToTwiceItsSize(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{GenerationBytes: 1000})
	require.False(t, f.commitFrame(0, 2001-headerSize))
	require.False(t, f.due(), "a checkpoint of an empty generation frees nothing")
	require.True(t, f.commitFrame(0, 2000-headerSize))
}

func TestRefusedCommitTriggersOneCheckpoint(t *testing.T) {
	for name, cause := range map[string]func(*fixture){
		"nearly full disk":       func(f *fixture) { f.nearlyFull = true },
		"no space for the zeros": func(f *fixture) { f.disk.FailNth(logtest.Write, 1, syscall.ENOSPC) },
		"no space for the frame": func(f *fixture) { f.disk.FailNth(logtest.Write, 2, syscall.ENOSPC) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newJoinedFixture(t, 2, journal.Config{})
			require.True(t, f.commitFrame(0, 100))
			cause(f)
			require.False(t, f.commitFrame(1, 1000))
			require.True(t, f.due())
			f.maintain(0)
			f.maintain(0)
			require.Equal(t, state{First: 2, Last: 2}, f.state())
			require.Equal(t, []int{1, 0}, f.syncCounts())
		})
	}
}

func TestFailedWriteDuringCheckpointSuspendsCommitsUntilNextOne(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	f.step(time.Minute)
	f.disk.FailNth(logtest.Write, 2, syscall.ENOSPC) // the first write preallocates
	require.False(t, f.commitFrame(0, 100))
	f.step(0)
	require.Equal(t, state{First: 2, Last: 2}, f.state())
	require.False(t, f.commitFrame(0, 100))
	f.maintain(0)
	require.True(t, f.commitFrame(0, 100))
}
