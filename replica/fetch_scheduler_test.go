package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestFullFetchListsAllPartitions(t *testing.T) {
	h := newSchedulerHarness(t)
	require.Nil(t, h.begin(Full))
	require.Equal(t, startAction(Full), h.follow(1))
	require.Equal(t, interruptAction(Full), h.follow(2), "the fetch in flight does not list it")
	h.follow(3)
	r := h.begin(Full)
	require.Equal(t, FetchRequest{
		From: 2, BrokerEpoch: 7, Sequence: 1, MaxWaitMs: 500, MinBytes: 1, MaxBytes: 800, Partitions: r.Request.Partitions,
	}, r.Request)
	require.Equal(t, int32(100), r.MaxBytes)
	require.Equal(t, []int{2, 3, 1}, requestedReplicas(r))
	h.respond(r, 3)
	require.Equal(t, []int{3, 1, 2}, h.runRound(Full), "the order rotates")
	require.Equal(t, []int{1, 2, 3}, h.runRound(Full))
	h.declinesFetch[3] = true
	r = h.begin(Full)
	require.Equal(t, []int{2, 1}, requestedReplicas(r))
	require.Equal(t, int32(20), r.Request.MaxWaitMs, "an omitted replica is polled again soon")
	h.respond(r)
	h.declinesFetch[1], h.declinesFetch[2] = true, true
	r = h.begin(Full)
	require.True(t, r.Idle, "every replica declines to fetch")
	h.fail(r)
	h.declinesFetch, h.epoch = map[int]bool{}, 0
	require.True(t, h.begin(Full).Idle, "the broker is not registered")
}

func TestIncrementalFetchListsOnlyNewPartitions(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.runRound(Full)
	h.now = h.now.Add(idleThreshold - 1)
	r := h.begin(Full)
	_, actions := h.respond(r, 2)
	require.Zero(t, actions, "no partition has been idle long enough")
	h.now = h.now.Add(1)
	r = h.begin(Full)
	_, actions = h.respond(r)
	require.Equal(t, startAction(Incremental), actions)
	h.requireCounts(2, 0, 0)
	require.Equal(t, []int{1}, h.runRound(Incremental), "partition 2 had an update")
	h.requireCounts(1, 1, 1)
	require.Equal(t, []int{2}, h.runRound(Full))
	require.Empty(t, h.runRound(Incremental))
	h.now = h.now.Add(idleThreshold)
	h.runRound(Full)
	require.Equal(t, []int{2}, h.runRound(Incremental), "only the new partition is listed")
	h.requireCounts(0, 2, 2)
	require.Nil(t, h.begin(Full))
	require.Empty(t, h.runRound(Incremental))
}

// This test covers rule 1 of FetchScheduler.
func TestSequenceIncreasesAcrossFetchKinds(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	h.makeAllIncremental()
	h.scheduler.ForceFull(h.replicas[1])
	incremental := h.begin(Incremental)
	h.requireCounts(0, 1, 1)
	require.NotContains(t, requestedReplicas(incremental), 1)
	full := h.begin(Full)
	h.requireCounts(1, 0, 0)
	require.Greater(t, full.Request.Sequence, incremental.Request.Sequence)
	require.Equal(t, full.Request.Sequence, full.Asks[0].Sequence)
	h.scheduler.Ack(h.replicas[1], false)
	ack := h.begin(Ack)
	require.Equal(t, full.Request.Sequence+1, ack.Request.Sequence)
	require.Zero(t, ack.MaxBytes)
}

// This test covers rule 2 of FetchScheduler.
func TestSchedulerDropsSupersededResponses(t *testing.T) {
	for _, tt := range []struct {
		name  string
		setup func(h *schedulerHarness, full *FetchRound[int])
		want  []int
	}{
		{"no newer request", func(*schedulerHarness, *FetchRound[int]) {}, []int{2, 1}},
		{"superseded by an incremental fetch", func(h *schedulerHarness, full *FetchRound[int]) {
			require.Equal(h.t, []int{1, 2}, requestedReplicas(h.begin(Incremental)))
		}, nil},
		{"one replica was removed", func(h *schedulerHarness, full *FetchRound[int]) { h.remove(1) }, []int{2}},
		{"one replica was added again", func(h *schedulerHarness, full *FetchRound[int]) { h.remove(1); h.follow(1) }, []int{2}},
		{"an ack does not supersede a fetch", func(h *schedulerHarness, full *FetchRound[int]) {
			h.scheduler.Ack(h.replicas[1], false)
			h.begin(Ack)
		}, []int{2, 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newSchedulerHarness(t, 1, 2)
			h.runRound(Full)
			h.now = h.now.Add(idleThreshold)
			r := h.begin(Full)
			h.respond(r)
			h.scheduler.Begin(h.now, r) // the incremental loop has been started
			h.buildRequest(r)
			tt.setup(h, r)
			if tt.want != nil {
				require.ElementsMatch(t, tt.want, h.handleResponse(r, partition.OK, 1, 2))
				return
			}
			require.Empty(t, h.handleResponse(r, partition.OK, 1, 2))
		})
	}
	t.Run("incremental response superseded by a full fetch", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.makeAllIncremental()
		r := h.begin(Incremental)
		h.scheduler.ForceFull(h.replicas[1])
		h.begin(Full)
		accepted, _ := h.respond(r, 1, 2, 9)
		require.Equal(t, []int{2}, accepted, "superseded and unknown partitions are dropped")
	})
}

// This test covers rule 4 of FetchScheduler.
func TestIncrementalFetchNamesItsPredecessor(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	first := h.makeAllIncremental()
	second := h.begin(Incremental)
	require.True(t, second.Request.Cold)
	require.Equal(t, first, second.Request.After)
	require.Empty(t, requestedReplicas(second))
	require.False(t, second.Idle, "an empty request still covers the session")
	h.respond(second)
	third := h.begin(Incremental)
	require.Equal(t, second.Request.Sequence, third.Request.After)
	h.fail(third)
	restarted := h.begin(Incremental)
	require.Zero(t, restarted.Request.After, "a failure starts a new session")
	require.Equal(t, []int{1, 2, 3}, requestedReplicas(restarted))
	h.respond(restarted)
	require.Equal(t, restarted.Request.Sequence, h.begin(Incremental).Request.After)

	h = newSchedulerHarness(t, 1)
	h.makeAllIncremental()
	require.Equal(t, interruptAction(Incremental), h.remove(1))
	require.Nil(t, h.begin(Incremental))
	h.follow(1)
	h.runRound(Full)
	h.now = h.now.Add(idleThreshold)
	h.runRound(Full)
	require.Zero(t, h.begin(Incremental).Request.After, "a stopped loop starts a new session")
}

func TestFetchResponseErr(t *testing.T) {
	require.NoError(t, (&FetchResponse{}).Err())
	require.Equal(t, errSessionLost, (&FetchResponse{Lost: true}).Err())
	require.Equal(t, partition.StaleBroker, (&FetchResponse{Code: partition.StaleBroker}).Err())
}

// This test covers rule 5 of FetchScheduler.
func TestReportedPartitionLeavesSession(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	h.makeAllIncremental()
	r := h.begin(Incremental)
	accepted, actions := h.respond(r, 3, 3)
	require.Equal(t, []int{3}, accepted, "a duplicate entry is ignored")
	require.Zero(t, actions)
	h.requireCounts(0, 3, 2)
	require.Equal(t, []int{3}, h.runRound(Incremental))
	h.requireCounts(0, 3, 3)
	for i := range activeThreshold {
		r = h.begin(Incremental)
		actions = h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{ID: partitionID(1)}}})
		h.scheduler.EndRound(h.now, r, false)
		require.Equal(t, i == activeThreshold-1, actions.Start[Full], "the full loop starts at the threshold")
	}
	require.Equal(t, []int{1}, requestedReplicas(h.begin(Full)), "the active partition moves to full fetches")
}

// This test covers rule 6 of FetchScheduler.
func TestNewEpochStartsWithFullFetches(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.makeAllIncremental()
	old := h.replicas[1]
	require.Zero(t, h.remove(1))
	require.Equal(t, startAction(Full), h.follow(1))
	h.requireCounts(1, 1, 1)
	require.Equal(t, FetchActions{}, h.scheduler.Remove(old), "already removed")
	require.Zero(t, h.scheduler.ForceFull(old))
	require.Zero(t, h.scheduler.Ack(old, false))
	h.requireCounts(1, 1, 1)
	require.Equal(t, []int{1}, h.runRound(Full))
}

// This test covers rule 7 of FetchScheduler.
func TestPartitionThatMustKeepFetchingUsesFullFetches(t *testing.T) {
	t.Run("does not become incremental", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2, 3)
		h.needsFull[1], h.declinesFetch[2], h.needsFull[3] = true, true, true
		h.runRound(Full)
		h.now = h.now.Add(idleThreshold)
		_, actions := h.respond(h.begin(Full))
		require.Zero(t, actions)
		h.needsFull[3] = false
		h.runRound(Full)
		require.Equal(t, []int{3}, h.runRound(Incremental))
		h.requireCounts(2, 1, 1)
	})
	t.Run("moves back when it is polled", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2, 3, 4)
		h.makeAllIncremental()
		h.fail(h.begin(Incremental))
		h.needsFull[1], h.declinesFetch[2] = true, true
		r := &FetchRound[int]{Lane: Incremental}
		h.scheduler.Begin(h.now, r)
		h.remove(3)
		require.Equal(t, startAction(Full), h.buildRequest(r))
		require.Equal(t, []int{4}, requestedReplicas(r))
		h.requireCounts(2, 1, 1)
		require.Equal(t, []int{1}, h.runRound(Full))
		h.respond(r)
		require.Empty(t, h.runRound(Incremental))
	})
	t.Run("ForceFull", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.makeAllIncremental()
		require.Equal(t, startAction(Full), h.scheduler.ForceFull(h.replicas[1]))
		require.Equal(t, interruptAction(Full), h.scheduler.ForceFull(h.replicas[1]))
		require.Len(t, h.scheduler.movingToFull, 1)
		h.requireCounts(0, 2, 2)
		require.Equal(t, []int{1}, h.runRound(Full))
		h.requireCounts(1, 1, 1)
		require.Zero(t, h.scheduler.ForceFull(h.replicas[1]), "it already uses full fetches")
	})
	t.Run("ForceFull, then Remove", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.makeAllIncremental()
		h.scheduler.ForceFull(h.replicas[1])
		h.remove(1)
		require.Nil(t, h.begin(Full))
		h.requireCounts(0, 1, 1)
	})
	t.Run("ForceFull after an update", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.makeAllIncremental()
		h.respond(h.begin(Incremental), 1)
		h.scheduler.ForceFull(h.replicas[1])
		require.Equal(t, []int{1}, h.runRound(Full))
		require.Empty(t, h.runRound(Incremental))
	})
	t.Run("lost or rejected ack", func(t *testing.T) {
		for _, lost := range []func(h *schedulerHarness, r *FetchRound[int]) FetchActions{
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions { _, actions := h.fail(r); return actions },
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions {
				return h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{}, {Code: partition.NotLeader}}})
			},
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions {
				return h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{}, {Diverging: true}}})
			},
		} {
			h := newSchedulerHarness(t, 1, 2, 3)
			h.makeAllIncremental()
			h.scheduler.Ack(h.replicas[3], false)
			h.scheduler.Ack(h.replicas[2], false)
			r := h.begin(Ack)
			require.Equal(t, startAction(Full), lost(h, r))
			require.Contains(t, h.runRound(Full), 2)
		}
	})
}
