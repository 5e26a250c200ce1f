package journal_test

import (
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/journal"
	"github.com/samsalog/samsa/log/logtest"
)

func TestLogJoinsAtFourthFlushBetweenIdleChecks(t *testing.T) {
	f := newFixture(t, 2, journal.Config{})
	l := f.logs[0]
	f.flushRounds(3)
	require.False(t, l.Idle())
	require.True(t, l.Idle())
	for _, number := range []uint64{2, 3} { // the other log takes 1, and none is reused
		f.flushRounds(3)
		require.False(t, l.Joined())
		f.flushRounds(1)
		require.Equal(t, journal.Membership{Journal: journalID, Number: number}, l.Membership())
		l.Leave()
	}
	require.False(t, f.commitFrame(0, 100), "a non-member")
}

func TestMemberBypassesJournalAfterEightFlushesInARow(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	for i := range f.logs {
		for n := range 10 {
			require.Equal(t, n < 8, f.commitFrame(i, 100), "flush %d", n)
		}
	}
}

func TestMembersTakeTurnsToWriteBack(t *testing.T) {
	const limit = 256 << 10
	f := newJoinedFixture(t, 2, journal.Config{})
	for i, step := range []struct {
		name      string
		size      int
		unsynced  int64
		committed bool
	}{
		{"below the limit", limit / 2, limit - 1, true},
		{"at the limit", 1, limit, false},
		{"too soon after the previous turn", limit/2 - 1, limit, true},
		{"half the limit after the previous turn", 1, limit, false},
	} {
		committed, err := f.logs[i%2].Commit(journal.Extent{Size: step.size}, make([]byte, step.size), step.unsynced)
		require.NoError(t, err)
		require.Equal(t, step.committed, committed, step.name)
	}
}

func TestOnlyHotMembersWriteBack(t *testing.T) {
	const size = 64 << 10
	for logs, wantWriteback := range map[int]bool{2: true, 64: true, 65: false} {
		f := newJoinedFixture(t, logs, journal.Config{})
		commit := func(log int, unsynced int64) bool {
			committed, err := f.logs[log].Commit(journal.Extent{Size: size}, make([]byte, size), unsynced)
			require.NoError(t, err)
			return committed
		}
		for round := range int64(4) {
			for log := range logs {
				require.True(t, commit(log, round*size))
			}
		}
		require.Equal(t, wantWriteback, !commit(0, 4*size), "one of %d logs under even load", logs)

		for round := range int64(4) {
			require.True(t, commit(1, round*size))
		}
		require.False(t, commit(1, 4*size), "one of %d logs has become hot since its last sync", logs)
	}
}

func TestJoiningDoesNotWaitForMaintenance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newJoinedFixture(t, 2, journal.Config{})
		joinsDuring := func(op logtest.Op) bool {
			defer synctest.Wait()
			defer f.disk.Hold(op, "")()
			go f.Maintain(f.now.Add(time.Minute))
			synctest.Wait()
			f.flushRounds(4)
			return f.logs[0].Joined()
		}
		f.logs[0].Leave()
		require.True(t, joinsDuring(logtest.Rename), "during a checkpoint")
		f.leaveAll()
		require.False(t, joinsDuring(logtest.Remove), "during the journal's removal")
		f.flushRounds(1)
		require.True(t, f.commitFrame(0, 100))
	})
}

func TestPartlyCreatedJournalIsRemoved(t *testing.T) {
	f := newFixture(t, 2, journal.Config{})
	f.disk.Inject(logtest.Fault{Op: logtest.Rename, Every: 1, Err: syscall.ENOSPC})
	f.flushRounds(4)
	require.False(t, f.logs[0].Joined())
	require.True(t, f.due())
	require.False(t, f.step(0))
	require.Empty(t, listDir(t, f.disk, dataDir))
	require.Empty(t, f.disk.Handles())
}

func TestFailureToCreateJournalIsPermanent(t *testing.T) {
	f := newFixture(t, 2, journal.Config{})
	f.flushRounds(3)
	f.disk.FailNth(logtest.Create, 1, errDisk)
	require.ErrorIs(t, f.logs[0].flush(), log.ErrFailed)
	active, err := f.Maintain(f.now)
	require.ErrorIs(t, err, errDisk)
	require.False(t, active)
}

func TestJournalIsRemovedOnceAfterLastMemberLeaves(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	f.logs[0].Leave()
	require.True(t, f.step(0))
	f.logs[1].Leave()
	f.disk.FailNth(logtest.Remove, 1, syscall.ENOSPC)
	active, err := f.Maintain(f.now)
	require.True(t, log.Transient(err))
	require.True(t, active, "the removal must be retried")
	require.False(t, f.step(0))
	require.False(t, hasJournal(t, f.disk))
	require.Zero(t, countCalls(f.disk, logtest.Mutate, "*", func() { require.False(t, f.step(time.Hour)) }))
}

func TestClosedJournalTakesNoMembers(t *testing.T) {
	f := newFixture(t, 2, journal.Config{})
	require.NoError(t, f.Close())
	f.flushRounds(4)
	require.False(t, hasJournal(t, f.disk))
}

func TestCloseKeepsJournalThatHasMembers(t *testing.T) {
	f := newJoinedFixture(t, 2, journal.Config{})
	f.maintain(time.Minute) // opens the second file
	f.disk.FailNth(logtest.Close, 1, errDisk)
	require.ErrorIs(t, f.Close(), errDisk)
	require.Empty(t, f.disk.Handles())
	require.Len(t, listDir(t, f.disk, dataDir), 3)

	f.Enable() // as seen by a commit that races with Close
	require.False(t, f.commitFrame(0, 100))
}
