package group

import (
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// If the tick loop drained a task queue that never empties, it would miss all later deadlines.
func TestHoldExpiresWhileTaskQueueStaysBusy(t *testing.T) {
	withService(t, func(t *testing.T, f *serviceFixture) {
		const appendTime = 50 * time.Millisecond
		commit := f.openTransaction("g")
		joinGroup(t, f.Service, "silent")
		f.runTask(func() { f.store.appendDelay = appendTime })
		advance(f.cfg.Session) // a tick is now appending the member's removal

		var load sync.WaitGroup
		defer load.Wait()
		end := time.Now().Add(2 * txn.MaxRenewedHold)
		for _, group := range []string{"a", "b", "c"} {
			load.Go(func() {
				for p := (offsets.PartitionCommit{ID: partitionID(1, 0)}); time.Now().Before(end); p.Offset++ {
					f.Commit(t.Context(), offsets.CommitRequest{Group: group, MemberEpoch: offsets.NoMember, Partitions: []offsets.PartitionCommit{p}})
				}
			})
		}

		require.True(t, f.HoldCommits(t.Context(), txn.HoldRequest{Hold: true}).Settled)
		began := time.Now()
		require.Equal(t, partition.OK, f.EndTransaction(t.Context(), commit).Code)
		require.Less(t, time.Since(began), txn.MaxHold+10*appendTime)
	})
}
