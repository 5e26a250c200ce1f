package journal_test

import (
	"runtime"
	"syscall"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

func TestCheckpointSyncsEveryLogOfSharedFrame(t *testing.T) {
	f := newJoinedFixture(t, 4, journal.Config{})
	f.commitTogether(1, 1, 1)
	f.maintain(time.Minute)
	require.Equal(t, []int{1, 1, 1, 0}, f.syncCounts())
}

func TestCheckpointRetiresFullGenerationAfterSyncingItsLogs(t *testing.T) {
	f := newJoinedFixture(t, 3, journal.Config{GenerationBytes: 300})
	for _, i := range []int{0, 1, 0} {
		require.False(t, f.due())
		require.True(t, f.commitFrame(i, 100))
	}
	for _, syncs := range [][]int{{0, 0, 0}, {1, 0, 0}, {1, 1, 0}} {
		require.True(t, f.due())
		require.True(t, f.step(0))
		require.Equal(t, syncs, f.syncCounts())
		require.Equal(t, state{First: 1, Last: 2, CommittedInFirst: 300}, f.state())
	}
	require.True(t, f.commitFrame(1, 100))
	require.True(t, f.due())
	f.step(0)
	require.False(t, f.due())
	require.Equal(t, state{First: 2, Last: 2, CommittedInFirst: 100}, f.state())

	f.maintain(time.Minute)
	require.Equal(t, []int{1, 2, 0}, f.syncCounts(), "only log 1 has an entry in the second generation")
}

func TestCheckpointRetriesLogAfterTransientError(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	require.True(t, f.commitFrame(0, 100))
	f.step(time.Minute)
	f.logs[0].syncErr = syscall.ENOSPC
	active, err := f.Maintain(f.now.Add(time.Second))
	require.True(t, log.Transient(err))
	require.True(t, active)
	f.logs[0].syncErr = nil
	f.maintain(time.Second)
	require.Equal(t, []int{2, 0}, f.syncCounts())
	require.Equal(t, state{First: 2, Last: 2}, f.state())
}

func TestCheckpointSyncsMoreLogsAtOnceIfThereAreMany(t *testing.T) {
	for logs, want := range map[int]int{2: 1, 255: 1, 256: 2, 512: 4} {
		var atOnce int
		f := newJoinedFixture(t, logs, journal.Config{Each: func(n int, _ func(int)) { atOnce = max(atOnce, n) }})
		for i := range logs {
			require.True(t, f.commitFrame(i, 100))
		}
		f.maintain(time.Minute)
		require.Equal(t, want, atOnce, "%d logs", logs)
	}
}

func TestCheckpointReleasesLogThatHasLeft(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	require.True(t, f.commitFrame(0, 100))
	require.True(t, f.commitFrame(1, 100))
	left := weak.Make(f.logs[0])
	f.logs[0].Leave()
	f.logs[0] = nil
	f.maintain(time.Minute)
	runtime.GC()
	require.Nil(t, left.Value())
	runtime.KeepAlive(f)
}

func TestGenerationLastsThirtySeconds(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	requireLifetime := func(generation int64) {
		f.maintain(30*time.Second - 1)
		require.Equal(t, generation, f.state().First)
		f.step(1)
		f.step(0)
		require.Equal(t, generation+1, f.state().First)
	}
	requireLifetime(1)
	requireLifetime(2)

	f.leaveAll()
	f.step(time.Hour)
	f.flushRounds(4)
	f.maintain(0)
	requireLifetime(4)
}

func TestCommittedPositionIsSavedOncePerSecond(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	for _, saved := range []int64{0, 100} {
		require.True(t, f.commitFrame(0, 100))
		f.step(time.Second - 1)
		require.Equal(t, saved, f.state().CommittedInFirst)
		f.step(1)
		require.Equal(t, saved+100, f.state().CommittedInFirst)
	}
	require.Zero(t, countCalls(f.disk, logtest.Mutate, "*", func() { f.step(time.Second) }), "it has not changed")
}

func TestSpaceOfFullGenerationIsReusedUntilOneGetsOld(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{GenerationBytes: 1000})
	for _, name := range []string{firstGeneration, secondGeneration} {
		require.True(t, f.commitFrame(0, 1000))
		f.maintain(0)
		require.Equal(t, 1000, f.fileSize(name))
	}
	f.nearlyFull = true
	require.False(t, f.commitFrame(0, 1001-headerSize))
	require.True(t, f.commitFrame(0, 1000-headerSize))

	f.maintain(time.Minute)
	require.Zero(t, f.fileSize(firstGeneration))
	require.Equal(t, headerSize, f.fileSize(secondGeneration))
	require.False(t, f.commitFrame(0, 100))
}
