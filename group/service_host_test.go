package group

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/coordinator"
	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/partition"
)

// The simulators have their own hosts, so only these tests show that the Service waits for the
// offsets that package coordinator names.

func TestServiceRepliesAfterCommit(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		for range 2 {
			began := time.Now()
			require.Equal(t, partition.OK, commitOneOffset(t, f.Service, "g"))
			require.Equal(t, replicationLag, time.Since(began))
		}
	})
}

func TestServiceReadWaitsOnlyForUncommittedRecords(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		began := time.Now()
		go commitOneOffset(t, f.Service, "g")
		advance(replicationLag / 2)
		require.Len(t, f.committedOffsets(), 1)
		require.Equal(t, replicationLag, time.Since(began))

		waits := f.store.waits
		f.committedOffsets()
		require.Equal(t, waits, f.store.waits)
	})
}

func TestServiceSendsMarkersAfterVerdictIsCommitted(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		commit := f.openTransaction("g")
		began := time.Now()
		require.Equal(t, txn.Committed, f.EndTransaction(t.Context(), commit).Verdict)
		require.Equal(t, replicationLag, time.Since(began))
		require.Equal(t, replicationLag, (<-f.peers.markerTimes).Sub(began))
	})
}

func TestServiceSendsMarkersAfterBacklogIsCommitted(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		commit := f.openTransaction("g")
		began := time.Now()
		f.store.setError(partition.DiskFull)
		go f.EndTransaction(t.Context(), commit)
		advance(2 * coordinator.RetryInterval)
		f.store.setError(nil)
		require.Equal(t, 3*coordinator.RetryInterval+replicationLag, (<-f.peers.markerTimes).Sub(began))
		require.Len(t, f.logged.containing("group records not written"), 1)
	})
}

func TestServiceRevealsNoVerdictThatFailsToCommit(t *testing.T) {
	for name, interrupt := range map[string]func(*serviceFixture){
		"deposed": func(f *serviceFixture) { f.store.setError(partition.NotLeader) },
		"stopped": func(f *serviceFixture) { f.stop() },
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				commit := f.openTransaction("g")
				time.AfterFunc(replicationLag/2, func() { interrupt(f) })
				require.Equal(t, txn.EndResponse{Code: partition.NotCoordinator}, f.EndTransaction(t.Context(), commit))
				advance(time.Second)
				require.Empty(t, f.peers.markerTimes)
			})
		})
	}
}

func TestServiceRefusesTransactionOnlyAfterBarrier(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		began := time.Now()
		require.Equal(t, partition.UnknownTransaction, f.EndTransaction(t.Context(), txn.EndRequest{Name: "t"}).Code)
		require.Equal(t, replicationLag, time.Since(began))
	})
}

func TestServiceDeclaresOrphanOnlyAfterBarrier(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		began := time.Now()
		require.Equal(t, txn.ResolveResponse{}, f.ResolveTransaction(t.Context(), txn.ResolveRequest{ProducerID: 7}))
		require.Equal(t, replicationLag, time.Since(began))

		f.restart()
		require.Equal(t, ListResponse{}, f.List(t.Context()), "the barrier is skipped when it is loaded")
	})
}

func TestServiceKeepsTermWhenCallerStopsWaitingForCommit(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		ctx, cancel := context.WithTimeout(t.Context(), replicationLag/2)
		defer cancel()
		require.Equal(t, partition.NotCoordinator, f.ResolveTransaction(ctx, txn.ResolveRequest{}).Code)
		require.Equal(t, partition.OK, f.List(t.Context()).Code)
	})
}

func TestServiceStopsWaitingForCommitWhenTermEnds(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		began := time.Now()
		time.AfterFunc(replicationLag/2, f.stop)
		require.Equal(t, partition.NotCoordinator, commitOneOffset(t, f.Service, "g"))
		require.Equal(t, replicationLag/2, time.Since(began))
	})
}
