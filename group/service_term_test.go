package group

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

func TestServiceRetriesLoadWithBackoffAndLogsOnce(t *testing.T) {
	for err, level := range map[error]string{partition.TimedOut: "WARN", ErrRecord: "ERROR", offsets.ErrRecord: "ERROR", txn.ErrRecord: "ERROR"} {
		withService(t, func(t *testing.T, f *serviceFixture) {
			f.store.scanErr, f.store.scanTimes = err, nil
			f.restart()
			advance(time.Minute)
			require.Equal(t, partition.CoordinatorLoading, f.List(t.Context()).Code)
			f.stop()
			require.Equal(t, partition.NotCoordinator, f.List(t.Context()).Code)

			scans := f.store.scanTimes
			require.Equal(t, minRetryBackoff, scans[1].Sub(scans[0]))
			require.Equal(t, 2*minRetryBackoff, scans[2].Sub(scans[1]))
			require.Equal(t, maxRetryBackoff, scans[21].Sub(scans[20]))
			require.Len(t, f.logged.containing(level+` msg="group coordinators not loaded`), 1)
		})
	}
}

func TestServiceDoesNotServeWithUnreadableRecord(t *testing.T) {
	for name, write := range map[string]func(*serviceFixture){
		"group":       func(f *serviceFixture) { joinGroup(f.t, f.Service, "g") },
		"transaction": func(f *serviceFixture) { f.openTransaction() },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				write(f)
				f.store.records[0].Value = []byte{0xff}
				f.restart()
				require.Equal(t, partition.CoordinatorLoading, f.List(t.Context()).Code)
			})
		})
	}
}

// Records of the failed term may still be committed, and the next term must load them.
func TestServiceReloadsBehindBarrier(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		require.Empty(t, f.store.records, "the first load needs none")
		for failures := 1; failures <= 2; failures++ {
			f.store.setError(errors.New("outcome unknown"))
			require.Equal(t, partition.NotCoordinator, commitOneOffset(t, f.Service, "g"))
			require.Equal(t, partition.NotCoordinator, f.List(t.Context()).Code)
			f.store.setError(nil)

			advance(minRetryBackoff + replicationLag - 1)
			require.Equal(t, partition.CoordinatorLoading, f.List(t.Context()).Code)
			advance(1)
			require.Equal(t, ListResponse{}, f.List(t.Context()))
			require.Len(t, f.logged.containing("group coordinators dropped"), failures)
		}
	})
}

func TestServiceDoesNotReloadWhileBarrierFails(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		failNextWait := func(after time.Duration) {
			f.store.setError(nil)
			time.AfterFunc(after+replicationLag/2, func() { f.store.setError(partition.NotLeader) })
		}
		failNextWait(0)
		require.Equal(t, partition.NotCoordinator, commitOneOffset(t, f.Service, "g"))
		failNextWait(minRetryBackoff) // that of the first barrier; the appends of later ones fail
		advance(time.Second)
		require.Equal(t, partition.CoordinatorLoading, f.List(t.Context()).Code)
	})
}

func TestServiceStopsAfterItsGoroutinesAndWritesNothingMore(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.peers.delay = txn.MaxWait / 2
		commit := f.openTransaction("slow")
		f.EndTransaction(t.Context(), commit)
		go f.InitTransactions(t.Context(), txn.InitRequest{Name: "t", Owner: partition.UUID{2}, TimeoutMs: 1}) // waits for the marker
		advance(0)
		began, batches := time.Now(), f.store.batches
		f.stop()
		require.Equal(t, f.peers.delay, time.Since(began))
		f.MetadataChanged()
		require.Equal(t, batches, f.store.batches)
		require.Empty(t, f.pendingCalls)
		require.Empty(t, f.logged.lines)
	})
}

func TestServiceFailsAllBackloggedCallsWhenTermEnds(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.store.setError(partition.DiskFull)
		codes := make(chan partition.Code)
		for range 2 {
			go func() { codes <- commitOneOffset(t, f.Service, "g") }()
		}
		advance(0)
		f.stop()
		require.Equal(t, partition.NotCoordinator, <-codes)
		require.Equal(t, partition.NotCoordinator, <-codes)
	})
}

func TestServiceIgnoresLateFailureOfEarlierTerm(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		earlier := f.currentTerm
		fail := func() { f.endTerm(earlier, "wait for the commit", partition.TimedOut) }
		f.runTask(fail)
		advance(minRetryBackoff)
		f.runTask(fail)
		require.Equal(t, partition.OK, f.List(t.Context()).Code)
	})
}

func TestServiceRunTaskWaitsBehindBlockedTask(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		began := time.Now()
		go f.runTask(func() { time.Sleep(time.Second) })
		advance(0)
		f.runTask(func() {})
		require.Equal(t, time.Second, time.Since(began))
	})
}

func TestServiceLoadsNoGroupFromUnknownKindOfRecord(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.stop()
		_, err := f.store.Append([]log.Record{{Key: []byte{0x7f, 0}, Value: []byte("from a later release")}})
		require.NoError(t, err)
		term, err := f.loadCoordinators(t.Context())
		require.NoError(t, err)
		defer term.cancel()
		require.Empty(t, term.groups)
	})
}

func TestServiceRunsOneTaskAtATime(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		started := time.Now()
		go f.runTask(func() { time.Sleep(time.Second) })
		advance(1)
		var delay time.Duration
		f.runTask(func() { delay = time.Since(started) })
		require.Equal(t, time.Second, delay)
	})
}
