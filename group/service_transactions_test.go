package group

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// commitInTransaction stores a pending offset, which markTransaction decides.
func (f *serviceFixture) commitInTransaction(group string) partition.Code {
	return f.CommitInTransaction(f.t.Context(), txn.CommitRequest{
		Name: "t", Producer: txn.Identity{ID: 7}, Group: group, MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{{ID: partitionID(1, 0)}},
	}).Code
}

func (f *serviceFixture) markTransaction(commit bool) {
	r := txn.MarkRequest{Participant: txn.Participant{Group: "g"}, Marker: log.Marker{ProducerID: 7, Serial: 1, Commit: commit}}
	require.Equal(f.t, partition.OK, f.MarkTransaction(f.t.Context(), r).Code)
}

func TestServiceValidatesTransactionalIDs(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		ctx := t.Context()
		require.Equal(t, partition.Malformed, f.InitTransactions(ctx, txn.InitRequest{}).Code)
		require.Equal(t, partition.Malformed, f.JoinTransaction(ctx, txn.JoinRequest{}).Code)
		require.Equal(t, partition.Malformed, f.EndTransaction(ctx, txn.EndRequest{Commit: true}).Code)
		require.Equal(t, partition.Malformed, f.AbortTransaction(ctx, txn.AbortRequest{}).Code)
		require.Equal(t, partition.Malformed, f.CommitInTransaction(ctx, txn.CommitRequest{Group: "g"}).Code)
	})
}

func TestServiceWithoutPeersIgnoresTransactions(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.openTransaction("g")
		f.stop()
		f.Service = startService(t, &f.store.memStore)
		require.Equal(t, txn.ListResponse{}, f.ListTransactions(t.Context(), txn.ListRequest{}))
		require.Equal(t, partition.NotCoordinator, f.commitInTransaction("g"))
	})
}

func TestServiceDeliversMarkersConcurrentlyAndAwaitsAll(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.peers.delay = time.Second
		f.EndTransaction(t.Context(), f.openTransaction("slow", "fast"))
		advance(f.peers.delay - 1)
		require.Len(t, f.peers.markerTimes, 2)
		require.Equal(t, txn.Decided, f.transactionInfo().Phase)
		advance(1)
		require.Equal(t, txn.Idle, f.transactionInfo().Phase)
	})
}

func TestServiceLeavesUndeliveredMarkersToItsSuccessor(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.peers.err = context.Canceled
		f.EndTransaction(t.Context(), f.openTransaction("g"))
		advance(time.Minute)
		require.Equal(t, txn.Decided, f.transactionInfo().Phase)

		f.peers.err = nil
		f.restart()
		require.Equal(t, txn.Idle, f.transactionInfo().Phase)
	})
}

func TestServiceAbortsTransactionWithoutItsOwner(t *testing.T) {
	for reason, cause := range map[string]func(*serviceFixture){
		"timed out": func(*serviceFixture) { advance(time.Minute) },
		"operator":  func(f *serviceFixture) { f.AbortTransaction(f.t.Context(), txn.AbortRequest{Name: "t", Serial: 1}) },
		"process of its owner": func(f *serviceFixture) {
			f.metadata.brokers = []partition.Broker{{ID: 1, Directory: transactionOwnerHome.Directory, Incarnation: partition.UUID{}.WithStartCount(2)}}
			f.MetadataChanged()
		},
	} {
		t.Run(reason, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				f.openTransaction("g")
				cause(f)
				require.Equal(t, txn.Aborted, f.transactionInfo().Verdict)
				require.Len(t, f.logged.containing(reason), 1)
			})
		})
	}
}

func TestCommitInTransactionStoresNothingUnlessGroupHasJoined(t *testing.T) {
	for name, tt := range map[string]struct {
		prepare func(*serviceFixture)
		want    partition.Code
	}{
		"coordinator unreachable": {func(f *serviceFixture) { f.peers.err = partition.TimedOut }, partition.CoordinatorLoading},
		"coordinator moved":       {func(f *serviceFixture) { f.peers.joined.Code = partition.NotCoordinator }, partition.CoordinatorLoading},
		"producer fenced":         {func(f *serviceFixture) { f.peers.joined.Code = partition.FencedProducer }, partition.FencedProducer},
		"topic being restored":    {func(f *serviceFixture) { f.metadata.marks[partition.UUID{1}] = "m" }, partition.CoordinatorLoading},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				tt.prepare(f)
				require.Equal(t, tt.want, f.commitInTransaction("g"))
				require.Empty(t, f.store.records)
			})
		})
	}
}

func TestServiceRemembersMarkerOfUnknownGroup(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		f.markTransaction(false)
		require.Equal(t, partition.TransactionCompleting, f.commitInTransaction("g"), "the marker has overtaken it")
		require.Equal(t, partition.UnknownGroup, f.Describe(t.Context(), "g").Code)
	})
}

func TestServiceDropsPendingOffsetsOnlyOfConfirmedOrphan(t *testing.T) {
	for name, tt := range map[string]struct {
		peers   fakePeers
		dropped int
	}{
		"no marker owed":          {fakePeers{}, 1},
		"marker owed":             {fakePeers{resolved: txn.ResolveResponse{Owed: true}}, 0},
		"coordinator moved":       {fakePeers{resolved: txn.ResolveResponse{Code: partition.NotCoordinator}}, 0},
		"coordinator unreachable": {fakePeers{err: partition.TimedOut}, 0},
		"marker arrives first":    {fakePeers{delay: time.Second}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			withService(t, func(t *testing.T, f *serviceFixture) {
				require.Equal(t, partition.OK, f.commitInTransaction("g"))
				f.runTask(func() { f.peers = tt.peers })
				advance(txn.OrphanCheckInterval)
				f.markTransaction(true)
				advance(time.Second)
				require.Len(t, f.committedOffsets(), 1-tt.dropped)
				require.Len(t, f.logged.containing("pending offsets dropped"), tt.dropped)
			})
		})
	}
}

func TestServiceChecksAllOrphansOfLoadedGroup(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		for _, id := range []int64{7, 8} {
			f.CommitInTransaction(t.Context(), txn.CommitRequest{Name: "t", Producer: txn.Identity{ID: id}, Group: "g", MemberEpoch: offsets.NoMember})
		}
		f.restart()
		advance(txn.OrphanCheckInterval)
		require.Len(t, f.logged.containing("pending offsets dropped"), 2)
	})
}

func TestHoldVersionDiffersBetweenTerms(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		before := f.HoldCommits(t.Context(), txn.HoldRequest{})
		f.restart()
		require.NotEqual(t, before.Version, f.HoldCommits(t.Context(), txn.HoldRequest{}).Version)
	})
}

func TestHoldWaitsForMarkersOfEarlierCommits(t *testing.T) {
	for _, delay := range []time.Duration{txn.MaxHold / 2, 2 * txn.MaxHold} {
		withService(t, func(t *testing.T, f *serviceFixture) {
			f.peers.delay = delay
			require.Equal(t, partition.OK, f.EndTransaction(t.Context(), f.openTransaction("slow")).Code)
			began := time.Now()
			require.False(t, f.HoldCommits(t.Context(), txn.HoldRequest{}).Settled)
			require.Equal(t, delay < txn.MaxHold, f.HoldCommits(t.Context(), txn.HoldRequest{Hold: true}).Settled)
			require.Equal(t, min(delay, txn.MaxHold), time.Since(began))
		})
	}
}

func TestHoldDropsCommitWhoseSenderHasGone(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		commit := f.openTransaction("g")
		before := f.HoldCommits(t.Context(), txn.HoldRequest{Hold: true})
		ctx, cancel := context.WithTimeout(t.Context(), txn.MaxHold/2)
		defer cancel()
		require.Equal(t, partition.NotCoordinator, f.EndTransaction(ctx, commit).Code)
		advance(txn.MaxHold)
		require.Equal(t, before, f.HoldCommits(t.Context(), txn.HoldRequest{}))
	})
}
