package journal_test

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

// These tests cover the side of the journal that is in package log.

func TestFlushCommitsWhatSegmentHasNotSynced(t *testing.T) {
	for name, prepare := range map[string]func(*broker) error{
		"several appends":            func(b *broker) error { return errors.Join(b.append(0, 0), b.append(0, 9)) },
		"after a commit":             func(b *broker) error { return b.write(0, 0) },
		"after a large flush":        func(b *broker) error { return b.write(0, journal.MaxEntrySize) },
		"checkpoint after an append": func(b *broker) error { return errors.Join(b.append(0, 0), b.checkpoint()) },
		"in a new segment":           func(b *broker) error { return errors.Join(b.logs[0].Roll(), b.write(0, 0)) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBusyBroker(t, journal.Config{})
			require.NoError(t, prepare(b))
			require.Equal(t, []string{"journal"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
			b.requireDurable()
		})
	}
}

func TestSyncedBytesDoNotCountTowardsWriteback(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.NoError(t, b.write(0, 300<<10))
	require.Equal(t, []string{"journal"}, syncedFilesOf(b, func() {
		require.NoError(t, errors.Join(b.write(0, 100<<10), b.write(0, 100<<10)))
	}))
}

func TestMemberDoesNotPreallocateItsSegment(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.Equal(t, 3*20, countCalls(b.disk, logtest.Write, "*.log", func() { b.writeRounds(20) }))
}

func TestFlushThatBypassesJournalSyncsOnlySegment(t *testing.T) {
	for _, rounds := range []int{1, 7} { // before and after joining
		b := newBroker(t, 2, 0, journal.Config{})
		b.writeRounds(rounds)
		for range 2 {
			require.Equal(t, 1, countCalls(b.disk, logtest.Sync, "*", func() { require.NoError(t, b.write(0, journal.MaxEntrySize)) }))
		}
	}
}

func TestLogCommitsOnlyAfterStoringItsMembership(t *testing.T) {
	b := newBroker(t, 2, 0, journal.Config{})
	b.writeRounds(2)
	end := b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "flushed", Every: 1, Err: syscall.ENOSPC})
	b.writeRounds(5)
	end()
	require.Equal(t, []string{"segment"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
	require.Equal(t, []string{"journal"}, syncedFilesOf(b, func() { b.writeRounds(1) }))
	b.requireDurable()
}

func TestFailureToStoreMembershipFailsLog(t *testing.T) {
	b := newBroker(t, 2, 0, journal.Config{})
	b.writeRounds(4)
	b.disk.Inject(logtest.Fault{Op: logtest.Write, Name: "flushed", Err: errDisk})
	require.ErrorIs(t, b.write(0, 0), errDisk)
	require.ErrorIs(t, b.append(0, 0), log.ErrFailed)
}

func TestCheckpointsDoNotSyncLogsThatHaveLeft(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	require.NoError(t, b.logs[0].Close())
	idle := b.logs[1]
	require.NoError(t, errors.Join(idle.Checkpoint(), idle.Checkpoint()))
	require.False(t, b.joined(1))
	require.NoError(t, b.append(1, 0))
	require.NoError(t, errors.Join(b.checkpoint(), idle.Checkpoint()))
	require.Equal(t, idle.End()-1, idle.Flushed())
}

func TestOpenSyncsReplayedSegmentOnceAndEndsMembership(t *testing.T) {
	b := newBusyBroker(t, journal.Config{})
	b.disk = b.afterPowerFailure(nil)
	open := func() { require.NoError(t, b.open(0)) }
	require.Equal(t, 1, countCalls(b.disk, logtest.Sync, "*.log", open))
	require.False(t, isMember(t, b.afterPowerFailure(nil), 0))

	require.NoError(t, b.logs[0].Close())
	require.Zero(t, countCalls(b.disk, logtest.Mutate, "flushed", open), "a non-member")
}

func TestViewReportsPreviewAndWritesNothing(t *testing.T) {
	disk := newBusyBroker(t, journal.Config{}).afterPowerFailure(nil)
	var results []journal.Result
	fsys := journal.FS{FS: disk, OnPreview: func(r journal.Result) { results = append(results, r) }}
	require.Zero(t, countCalls(disk, logtest.Mutate, "*", func() {
		l, _, err := log.View(fsys, logDir(0), log.Config{})
		require.NoError(t, err)
		require.NoError(t, l.Close())
	}))
	require.Equal(t, []journal.Result{{End: 7}}, results)
}

func TestViewReportsNoLossIfBrokerRemovesJournalMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyBroker(t, journal.Config{})
		want := b.states()[:1]
		release := b.disk.Hold(logtest.Open, filepath.Base(stateFile))
		go func() {
			defer release()
			synctest.Wait()
			if err := b.close(); err != nil {
				t.Error(err)
			}
		}()
		require.Equal(t, want, readLogs(t, b.disk, 1, log.View))
	})
}
