package node

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/transport"
)

// standAt moves the group, and waits until no earlier poll is reused.
func (f *holdFixture) standAt(offset log.Offset, err error) {
	f.mu.Lock()
	f.offset = offset
	f.err = err
	f.mu.Unlock()
	time.Sleep(groupPollBackoff)
}

func (f *holdFixture) countHeld(limits partition.Limits) partition.CountHeldResponse {
	return f.node.HandleCountHeld(f.t.Context(), partition.CountHeldRequest{ID: f.ids[0], Limits: limits})
}

func TestCountHeldCountsUnhandledRecordsBeyondTheLimits(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		time.Sleep(2 * time.Hour)
		f.produce(f.ids[0])
		for _, tt := range []struct {
			offset log.Offset
			limits partition.Limits
			want   int64
		}{
			{1, partition.Limits{Retention: 3 * time.Hour}, 0},
			{1, partition.Limits{Retention: time.Hour}, 5},
			{5, partition.Limits{Retention: time.Hour}, 1},
			{6, partition.Limits{Retention: time.Hour}, 0},
			{1, partition.Limits{RetentionBytes: 1 << 20}, 0},
			{1, partition.Limits{RetentionBytes: 1}, 5},
			{1, partition.Limits{RetentionBytes: 1, Retention: 3 * time.Hour}, 5},
			{1, partition.Limits{TombstoneRetention: time.Hour}, 0},
		} {
			f.standAt(tt.offset, nil)
			resp := f.countHeld(tt.limits)
			require.Empty(f.t, resp.Problem)
			require.Equal(f.t, tt.want, resp.Records, "%+v", tt)
			require.True(f.t, tt.want == 0 || resp.Group == "mail")
		}
	})
}

func TestCountHeldNeedsTheGroupsOnlyIfRecordsAreBeyondTheLimits(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		time.Sleep(2 * time.Hour)
		f.standAt(6, errors.New(`group "secret": no coordinator`))
		require.Equal(f.t, partition.CountHeldResponse{}, f.countHeld(partition.Limits{Retention: 3 * time.Hour}))
		require.Equal(f.t, partition.CountHeldResponse{Problem: "a group's coordinator is unavailable"}, f.countHeld(partition.Limits{Retention: time.Hour}))
	})
}

func TestCountHeldFailsIfTheLeaderResignsMeanwhile(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		time.Sleep(2 * time.Hour)
		f.mu.Lock()
		f.delay = time.Second
		f.mu.Unlock()
		result := make(chan partition.CountHeldResponse, 1)
		go func() { result <- f.countHeld(partition.Limits{Retention: time.Hour}) }()
		synctest.Wait()
		require.NoError(f.t, f.cluster.stopBroker(1))
		require.Equal(f.t, partition.CountHeldResponse{Code: partition.NotLeader}, <-result)
	})
}

func TestCountHeldWaitsUntilANewLeaderKnowsItsCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, id, first := newClusterWithThreeRecords(t)
		time.Sleep(100 * time.Millisecond)
		c.interceptFetches(func(_, _ transport.Addr, _ replica.FetchRequest) bool { return true })
		unconfirmed := partition.ProduceRequest{ID: id, Epoch: log.NoEpoch, Acks: partition.AcksLeader}
		require.Equal(t, partition.OK, first.Produce(t.Context(), unconfirmed, newBatch(1, 10)).Code)
		time.Sleep(100 * time.Millisecond)
		c.quorum.setLeader(first.self%3 + 1)
		c.killBroker(first.self)
		c.waitFor("another leader", func() bool { return c.leaderNode(id) != nil })
		require.Equal(t, partition.NotAvailable, c.leaderNode(id).HandleCountHeld(t.Context(), partition.CountHeldRequest{ID: id}).Code)
	})
}

func TestGroupThatHasCaughtUpNeedsNoRecheck(t *testing.T) {
	withHolds(t, 1, func(f *holdFixture) {
		f.standAt(6, nil)
		require.Equal(f.t, need{offset: 6}, newHoldRound(0).firstNeed(f.node.replica(f.ids[0]), 6))
	})
}
