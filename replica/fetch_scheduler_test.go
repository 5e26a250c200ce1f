package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

func TestFullFetchListsAllPartitions(t *testing.T) {
	h := newSchedulerHarness(t)
	require.Nil(t, h.beginFetch(Full))
	require.Equal(t, startLoopAction(Full), h.addReplica(1))
	require.Equal(t, interruptLoopAction(Full), h.addReplica(2), "the fetch in flight does not list it")
	h.addReplica(3)
	r := h.beginFetch(Full)
	require.Equal(t, FetchRequest{
		From: 2, BrokerEpoch: 7, Sequence: 1, MaxWaitMs: 500, MinBytes: 1, MaxBytes: 800, Partitions: r.Request.Partitions,
	}, r.Request)
	require.Equal(t, int32(100), r.MaxBytes)
	require.Equal(t, []int{2, 3, 1}, requestedReplicas(r))
	h.completeFetch(r, 3)
	require.Equal(t, []int{3, 1, 2}, h.runEmptyFetch(Full), "the order rotates")
	require.Equal(t, []int{1, 2, 3}, h.runEmptyFetch(Full))
	h.replicasDecliningFetch[3] = true
	r = h.beginFetch(Full)
	require.Equal(t, []int{2, 1}, requestedReplicas(r))
	require.Equal(t, int32(20), r.Request.MaxWaitMs, "an omitted replica is polled again soon")
	h.completeFetch(r)
	h.replicasDecliningFetch[1], h.replicasDecliningFetch[2] = true, true
	r = h.beginFetch(Full)
	require.True(t, r.Idle, "every replica declines to fetch")
	h.failFetch(r)
	h.replicasDecliningFetch, h.epoch = map[int]bool{}, 0
	require.True(t, h.beginFetch(Full).Idle, "the broker is not registered")
}

func TestIncrementalFetchListsOnlyNewPartitions(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.runEmptyFetch(Full)
	h.now = h.now.Add(partitionIdleTimeout - 1)
	r := h.beginFetch(Full)
	_, actions := h.completeFetch(r, 2)
	require.Zero(t, actions, "no partition has been idle long enough")
	h.now = h.now.Add(1)
	r = h.beginFetch(Full)
	_, actions = h.completeFetch(r)
	require.Equal(t, startLoopAction(Incremental), actions)
	h.requireReplicaCounts(2, 0, 0)
	require.Equal(t, []int{1}, h.runEmptyFetch(Incremental), "partition 2 had an update")
	h.requireReplicaCounts(1, 1, 1)
	require.Equal(t, []int{2}, h.runEmptyFetch(Full))
	require.Empty(t, h.runEmptyFetch(Incremental))
	h.now = h.now.Add(partitionIdleTimeout)
	h.runEmptyFetch(Full)
	require.Equal(t, []int{2}, h.runEmptyFetch(Incremental), "only the new partition is listed")
	h.requireReplicaCounts(0, 2, 2)
	require.Nil(t, h.beginFetch(Full))
	require.Empty(t, h.runEmptyFetch(Incremental))
}

func TestRemotePartitionStaysInFullFetchesWhileThoseAreFew(t *testing.T) {
	for name, tt := range map[string]struct {
		idle     time.Duration
		requests int
		moved    []int
	}{
		"quiet leader": {remoteIdleTimeout - 1, maxIdleRequests - 2, []int{1}},
		"long idle":    {remoteIdleTimeout, 0, []int{1, 2}},
		"busy leader":  {partitionIdleTimeout, maxIdleRequests - 1, []int{1, 2}},
	} {
		h := newSchedulerHarness(t, 1, 2)
		h.scheduler.cfg.Remote = true
		h.completeFetch(h.beginFetch(Full), 2)
		for range tt.requests {
			h.runEmptyFetch(Full)
		}
		h.now = h.now.Add(tt.idle)
		h.runEmptyFetch(Full)
		require.Equal(t, tt.moved, h.runEmptyFetch(Incremental), name)
	}
}

// This test covers rule 1 of FetchScheduler.
func TestFullAndIncrementalFetchesShareIncreasingSequenceNumbers(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	h.moveAllToFetchSession()
	h.scheduler.ForceFullFetch(h.replicas[1])
	incremental := h.beginFetch(Incremental)
	h.requireReplicaCounts(0, 1, 1)
	require.NotContains(t, requestedReplicas(incremental), 1)
	full := h.beginFetch(Full)
	h.requireReplicaCounts(1, 0, 0)
	require.Greater(t, full.Request.Sequence, incremental.Request.Sequence)
	require.Equal(t, full.Request.Sequence, full.Asks[0].Sequence)
	h.scheduler.Ack(h.replicas[1], false)
	ack := h.beginFetch(Ack)
	require.Equal(t, full.Request.Sequence+1, ack.Request.Sequence)
	require.Zero(t, ack.MaxBytes)
}

// This test covers rule 2 of FetchScheduler.
func TestSchedulerDropsResponsesToSupersededFetches(t *testing.T) {
	for _, tt := range []struct {
		name  string
		setup func(h *schedulerHarness, full *FetchRound[int])
		want  []int
	}{
		{"no newer request", func(*schedulerHarness, *FetchRound[int]) {}, []int{2, 1}},
		{"superseded by an incremental fetch", func(h *schedulerHarness, full *FetchRound[int]) {
			require.Equal(h.t, []int{1, 2}, requestedReplicas(h.beginFetch(Incremental)))
		}, nil},
		{"one replica was removed", func(h *schedulerHarness, full *FetchRound[int]) { h.removeReplica(1) }, []int{2}},
		{"one replica was added again", func(h *schedulerHarness, full *FetchRound[int]) { h.removeReplica(1); h.addReplica(1) }, []int{2}},
		{"an ack does not supersede a fetch", func(h *schedulerHarness, full *FetchRound[int]) {
			h.scheduler.Ack(h.replicas[1], false)
			h.beginFetch(Ack)
		}, []int{2, 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			h := newSchedulerHarness(t, 1, 2)
			h.runEmptyFetch(Full)
			h.now = h.now.Add(partitionIdleTimeout)
			r := h.beginFetch(Full)
			h.completeFetch(r)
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
		h.moveAllToFetchSession()
		r := h.beginFetch(Incremental)
		h.scheduler.ForceFullFetch(h.replicas[1])
		h.beginFetch(Full)
		accepted, _ := h.completeFetch(r, 1, 2, 9)
		require.Equal(t, []int{2}, accepted, "superseded and unknown partitions are dropped")
	})
}

// This test covers rule 4 of FetchScheduler.
func TestIncrementalFetchCarriesSequenceNumberOfPreviousFetch(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	first := h.moveAllToFetchSession()
	second := h.beginFetch(Incremental)
	require.True(t, second.Request.Cold)
	require.Equal(t, first, second.Request.After)
	require.Empty(t, requestedReplicas(second))
	require.False(t, second.Idle, "an empty request still covers the session")
	h.completeFetch(second)
	third := h.beginFetch(Incremental)
	require.Equal(t, second.Request.Sequence, third.Request.After)
	h.failFetch(third)
	restarted := h.beginFetch(Incremental)
	require.Zero(t, restarted.Request.After, "a failure starts a new session")
	require.Equal(t, []int{1, 2, 3}, requestedReplicas(restarted))
	h.completeFetch(restarted)
	require.Equal(t, restarted.Request.Sequence, h.beginFetch(Incremental).Request.After)

	h = newSchedulerHarness(t, 1)
	h.moveAllToFetchSession()
	require.Equal(t, interruptLoopAction(Incremental), h.removeReplica(1))
	require.Nil(t, h.beginFetch(Incremental))
	h.addReplica(1)
	h.runEmptyFetch(Full)
	h.now = h.now.Add(partitionIdleTimeout)
	h.runEmptyFetch(Full)
	require.Zero(t, h.beginFetch(Incremental).Request.After, "a stopped loop starts a new session")
}

func TestFetchResponseReportsLostSessionOrErrorCodeAsError(t *testing.T) {
	require.NoError(t, (&FetchResponse{}).Err())
	require.Equal(t, errFetchSessionLost, (&FetchResponse{Lost: true}).Err())
	require.Equal(t, partition.StaleBroker, (&FetchResponse{Code: partition.StaleBroker}).Err())
}

// This test covers rule 5 of FetchScheduler.
func TestPartitionLeavesFetchSessionOnceIncludedInResponse(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	h.moveAllToFetchSession()
	r := h.beginFetch(Incremental)
	accepted, actions := h.completeFetch(r, 3, 3)
	require.Equal(t, []int{3}, accepted, "a duplicate entry is ignored")
	require.Zero(t, actions)
	h.requireReplicaCounts(0, 3, 2)
	require.Equal(t, []int{3}, h.runEmptyFetch(Incremental))
	h.requireReplicaCounts(0, 3, 3)
	for i := range minUpdatesForFullFetch {
		r = h.beginFetch(Incremental)
		actions = h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{ID: partitionID(1)}}})
		h.scheduler.EndRound(h.now, r, false)
		require.Equal(t, i == minUpdatesForFullFetch-1, actions.Start[Full], "the full loop starts at the threshold")
	}
	require.Equal(t, []int{1}, requestedReplicas(h.beginFetch(Full)), "the active partition moves to full fetches")
}

// This test covers rule 6 of FetchScheduler.
func TestNewLeaderEpochStartsWithFullFetches(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.moveAllToFetchSession()
	old := h.replicas[1]
	require.Zero(t, h.removeReplica(1))
	require.Equal(t, startLoopAction(Full), h.addReplica(1))
	h.requireReplicaCounts(1, 1, 1)
	require.Equal(t, FetchActions{}, h.scheduler.Remove(old), "already removed")
	require.Zero(t, h.scheduler.ForceFullFetch(old))
	require.Zero(t, h.scheduler.Ack(old, false))
	h.requireReplicaCounts(1, 1, 1)
	require.Equal(t, []int{1}, h.runEmptyFetch(Full))
}

// This test covers rule 7 of FetchScheduler.
func TestPartitionThatMustKeepFetchingUsesFullFetches(t *testing.T) {
	t.Run("does not become incremental", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2, 3)
		h.replicasNeedingFullFetch[1], h.replicasDecliningFetch[2], h.replicasNeedingFullFetch[3] = true, true, true
		h.runEmptyFetch(Full)
		h.now = h.now.Add(partitionIdleTimeout)
		_, actions := h.completeFetch(h.beginFetch(Full))
		require.Zero(t, actions)
		h.replicasNeedingFullFetch[3] = false
		h.runEmptyFetch(Full)
		require.Equal(t, []int{3}, h.runEmptyFetch(Incremental))
		h.requireReplicaCounts(2, 1, 1)
	})
	t.Run("moves back when it is polled", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2, 3, 4)
		h.moveAllToFetchSession()
		h.failFetch(h.beginFetch(Incremental))
		h.replicasNeedingFullFetch[1], h.replicasDecliningFetch[2] = true, true
		r := &FetchRound[int]{Lane: Incremental}
		h.scheduler.Begin(h.now, r)
		h.removeReplica(3)
		require.Equal(t, startLoopAction(Full), h.buildRequest(r))
		require.Equal(t, []int{4}, requestedReplicas(r))
		h.requireReplicaCounts(2, 1, 1)
		require.Equal(t, []int{1}, h.runEmptyFetch(Full))
		h.completeFetch(r)
		require.Empty(t, h.runEmptyFetch(Incremental))
	})
	t.Run("ForceFullFetch", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.moveAllToFetchSession()
		require.Equal(t, startLoopAction(Full), h.scheduler.ForceFullFetch(h.replicas[1]))
		require.Equal(t, interruptLoopAction(Full), h.scheduler.ForceFullFetch(h.replicas[1]))
		require.Len(t, h.scheduler.full.incoming, 1)
		h.requireReplicaCounts(0, 2, 2)
		require.Equal(t, []int{1}, h.runEmptyFetch(Full))
		h.requireReplicaCounts(1, 1, 1)
		require.Zero(t, h.scheduler.ForceFullFetch(h.replicas[1]), "it already uses full fetches")
	})
	t.Run("ForceFullFetch, then Remove", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.moveAllToFetchSession()
		h.scheduler.ForceFullFetch(h.replicas[1])
		h.removeReplica(1)
		require.Nil(t, h.beginFetch(Full))
		h.requireReplicaCounts(0, 1, 1)
	})
	t.Run("ForceFullFetch after an update", func(t *testing.T) {
		h := newSchedulerHarness(t, 1, 2)
		h.moveAllToFetchSession()
		h.completeFetch(h.beginFetch(Incremental), 1)
		h.scheduler.ForceFullFetch(h.replicas[1])
		require.Equal(t, []int{1}, h.runEmptyFetch(Full))
		require.Empty(t, h.runEmptyFetch(Incremental))
	})
	t.Run("lost or rejected ack", func(t *testing.T) {
		for _, lost := range []func(h *schedulerHarness, r *FetchRound[int]) FetchActions{
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions {
				_, actions := h.failFetch(r)
				return actions
			},
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions {
				return h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{}, {Code: partition.NotLeader}}})
			},
			func(h *schedulerHarness, r *FetchRound[int]) FetchActions {
				return h.scheduler.HandleResponse(h.now, r, &FetchResponse{Partitions: []FetchAnswer{{}, {Diverging: true}}})
			},
		} {
			h := newSchedulerHarness(t, 1, 2, 3)
			h.moveAllToFetchSession()
			h.scheduler.Ack(h.replicas[3], false)
			h.scheduler.Ack(h.replicas[2], false)
			r := h.beginFetch(Ack)
			require.Equal(t, startLoopAction(Full), lost(h, r))
			require.Contains(t, h.runEmptyFetch(Full), 2)
		}
	})
}

func TestSchedulerBatchesAcksWhileOneIsInFlight(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], false))
	r := h.beginFetch(Ack)
	require.Equal(t, []int{1}, requestedReplicas(r))
	require.Equal(t, FetchRequest{From: 2, BrokerEpoch: 7, Sequence: 1, Partitions: r.Request.Partitions}, r.Request)
	require.Zero(t, h.scheduler.Ack(h.replicas[2], false))
	require.Zero(t, h.scheduler.Ack(h.replicas[3], false))
	require.Zero(t, h.scheduler.Ack(h.replicas[2], false))
	accepted, actions := h.completeFetch(r, 1)
	require.Empty(t, accepted, "an ack response is not passed to replicas")
	require.Zero(t, actions)
	require.Equal(t, []int{2, 3}, h.runEmptyFetch(Ack), "each replica is acked once")
	require.Nil(t, h.beginFetch(Ack))
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], false))
}

// An unregistered broker sends no ack. Nothing needs to be retried, because it lists all partitions
// again under its next broker epoch.
func TestUnregisteredBrokerSendsNoAck(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.moveAllToFetchSession()
	h.scheduler.Ack(h.replicas[1], false)
	h.epoch = 0
	r := h.beginFetch(Ack)
	require.True(t, r.Idle)
	wait, actions := h.failFetch(r)
	require.Zero(t, wait)
	require.Zero(t, actions)
}

// If a replica is removed before its pending ack is sent, there is nothing to send.
func TestRemovingReplicaCancelsPendingAck(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.scheduler.Ack(h.replicas[1], false)
	h.removeReplica(1)
	require.Nil(t, h.beginFetch(Ack))
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[2], false))
}

func TestFollowerAckPiggybacksOnImminentFullFetch(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	r := h.beginFetch(Full)
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], true), "the full fetch is already in flight")
	require.Nil(t, func() *FetchRound[int] { h.runEmptyFetch(Ack); return h.beginFetch(Ack) }())
	h.completeFetch(r, 2)
	require.Zero(t, h.scheduler.Ack(h.replicas[1], true))
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], false), "a background flush may miss the next fetch")
	h.runEmptyFetch(Ack)
	require.Nil(t, h.beginFetch(Ack))

	h.beginFetch(Full)
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], true), "the next fetch has already been built")
	h.runEmptyFetch(Ack)
	require.Nil(t, h.beginFetch(Ack))

	r = h.beginFetch(Full)
	h.completeFetch(r)
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], true), "no fetch is imminent after an empty response")

	h = newSchedulerHarness(t, 1, 2)
	h.moveAllToFetchSession()
	h.addReplica(3)
	r = h.beginFetch(Full)
	h.completeFetch(r, 3)
	require.Equal(t, startLoopAction(Ack), h.scheduler.Ack(h.replicas[1], true), "a full fetch does not carry an incremental partition's ack")
}

func TestIdlePartitionsUseIncrementalFetchesAndBusyOnesFullFetches(t *testing.T) {
	at := func(ms int) time.Time { return time.Unix(100, 0).Add(time.Duration(ms) * time.Millisecond) }
	for _, tt := range []struct {
		name    string
		initial FetchKind
		updates []int // ms after it entered
		checkAt int
		want    FetchKind
	}{
		{"full, just added", Full, nil, 499, Full},
		{"full, never updated", Full, nil, 500, Incremental},
		{"full, recently updated", Full, []int{400, 800}, 1299, Full},
		{"full, updates have stopped", Full, []int{400, 800}, 1300, Incremental},
		{"incremental, idle", Incremental, nil, 9999, Incremental},
		{"incremental, one record", Incremental, []int{10, 11}, 11, Incremental},
		{"incremental, two records close together", Incremental, []int{10, 11, 50, 51}, 51, Full},
		{"incremental, records far apart", Incremental, []int{10, 11, 511, 512, 1100, 1101}, 1101, Incremental},
		{"incremental, burst after a pause", Incremental, []int{0, 1, 2, 600, 601, 602, 603}, 603, Full},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p partitionActivityTracker
			p.switchTo(fetchClock{Time: at(0)}, tt.initial)
			for _, ms := range tt.updates {
				p.recordUpdate(fetchClock{Time: at(ms)})
			}
			require.Equal(t, tt.initial, p.currentFetchKind(), "only switchTo changes the kind")
			require.Equal(t, tt.want, p.preferredFetchKind(fetchClock{Time: at(tt.checkAt)}))
		})
	}
	require.Equal(t, "hot", Full.String())
	require.Equal(t, "cold", Incremental.String())
	require.Equal(t, "beside", Ack.String())
}

func TestOnlyHealthyInSyncFollowerFetchesIncrementally(t *testing.T) {
	now := time.Unix(100, 0)
	for _, tt := range []struct {
		name string
		edit func(*Follower)
		want bool
	}{
		{"in the ISR, and nothing to do", func(*Follower) {}, true},
		{"write is pending", func(f *Follower) { f.writePending = true }, false},
		{"waits for metadata", func(f *Follower) { f.fencedByNewerEpoch = true }, false},
		{"has stopped", func(f *Follower) { f.fetchStoppedErr = partition.Unsupported }, false},
		{"is backing off", func(f *Follower) { f.backoffUntil = now.Add(1) }, false},
		{"backoff has ended", func(f *Follower) { f.backoffUntil = now }, true},
		{"is not in the ISR", func(f *Follower) { f.state.ISR = brokerIDs{1} }, false},
		{"has deleted less than the leader", func(f *Follower) { f.logStart = 2 }, false},
		{"has deleted more than the leader", func(f *Follower) { f.logStart = 4 }, true},
		{"is only in the ELR", func(f *Follower) { f.state.ISR, f.state.ELR = brokerIDs{1}, brokerIDs{2} }, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			f := NewFollower(FollowerConfig{ID: testPartitionID, Self: 2, Start: 3, End: 5, State: partition.State{
				Replicas: brokerIDs{1, 2}, ISR: brokerIDs{1, 2}, Leader: 1, Epoch: 5,
			}})
			tt.edit(f)
			require.Equal(t, tt.want, f.CanFetchIncrementally(now, 3))
		})
	}
}

func TestBackoffAfterFailedOrEmptyFetches(t *testing.T) {
	const ms = time.Millisecond
	type outcome struct {
		failed, hadUpdate bool
		took              time.Duration
		want              time.Duration
	}
	empty := func(want time.Duration) outcome { return outcome{want: want} }
	failed := func(want time.Duration) outcome { return outcome{failed: true, took: time.Second, want: want} }
	for _, tt := range []struct {
		name     string
		outcomes []outcome
	}{
		{"delayed by the leader", []outcome{{took: minFetchLoopBackoff}, {took: 500 * ms}, {took: minFetchLoopBackoff}}},
		{"continuous updates", []outcome{{hadUpdate: true}, {hadUpdate: true}, {hadUpdate: true}}},
		{"immediate empty responses", []outcome{empty(0), empty(1 * ms), empty(2 * ms), empty(4 * ms)}},
		{"alternating empty responses", []outcome{empty(0), {hadUpdate: true}, empty(0), {took: minFetchLoopBackoff}, empty(0)}},
		{"failures", []outcome{failed(1 * ms), failed(2 * ms), failed(4 * ms), failed(8 * ms), failed(16 * ms), failed(32 * ms), failed(64 * ms), failed(100 * ms), failed(100 * ms)}},
		{"success resets the backoff", []outcome{failed(1 * ms), failed(2 * ms), {hadUpdate: true}, failed(1 * ms)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var p backoff
			for i, e := range tt.outcomes {
				require.Equal(t, e.want, p.nextDelay(e.failed, e.hadUpdate, e.took), "response %d", i)
			}
		})
	}
}

// A request that the scheduler itself interrupted is not a failure of the leader.
func TestInterruptedFetchCausesNoBackoff(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	for range 5 {
		r := h.beginFetch(Full)
		h.addReplica(2)
		wait, _ := h.failFetch(r)
		require.Zero(t, wait)
		require.True(t, r.Cut)
	}
	r := h.beginFetch(Full)
	wait, _ := h.failFetch(r)
	require.Equal(t, minFetchLoopBackoff, wait, "first real failure")
	require.False(t, r.Cut)
	r = h.beginFetch(Full)
	h.handleResponse(r, partition.NotLeader, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Zero(t, wait, "an error counts as an empty response, and the first is tolerated")
	r = h.beginFetch(Full)
	h.handleResponse(r, partition.NotLeader, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Equal(t, 2*minFetchLoopBackoff, wait)
	r = h.beginFetch(Full)
	h.handleResponse(r, partition.OK, 1)
	wait, _ = h.scheduler.EndRound(h.now, r, false)
	require.Zero(t, wait)
}

func TestFetchResponseCountsAsUpdateOnRecordsErrorOrOffsetChange(t *testing.T) {
	same := FetchAnswer{HighWatermark: 5, Start: 2}
	for name, tt := range map[string]struct {
		answer FetchAnswer
		data   []byte
		want   bool
	}{
		"nothing new":            {answer: same},
		"records":                {answer: same, data: []byte{1}, want: true},
		"another high watermark": {answer: modifiedCopy(same, func(a *FetchAnswer) { a.HighWatermark = 4 }), want: true},
		"a higher log start":     {answer: modifiedCopy(same, func(a *FetchAnswer) { a.Start = 3 }), want: true},
		"a lower log start":      {answer: modifiedCopy(same, func(a *FetchAnswer) { a.Start = 1 })},
		"a divergence":           {answer: modifiedCopy(same, func(a *FetchAnswer) { a.Diverging = true }), want: true},
		"an error":               {answer: modifiedCopy(same, func(a *FetchAnswer) { a.Code = partition.NotLeader }), want: true},
	} {
		require.Equal(t, tt.want, tt.answer.HasUpdate(tt.data, 5, 2), name)
	}
}

// schedulerHarness drives a FetchScheduler whose replicas are plain integers.
type schedulerHarness struct {
	t                        *testing.T
	scheduler                *FetchScheduler[int]
	now                      time.Time
	epoch                    partition.BrokerEpoch
	replicas                 map[int]*ScheduledReplica[int]
	replicasDecliningFetch   map[int]bool // replicas that decline to fetch when polled
	replicasNeedingFullFetch map[int]bool // replicas that cannot use incremental fetches
}

func newSchedulerHarness(t *testing.T, replicas ...int) *schedulerHarness {
	h := &schedulerHarness{
		t: t, now: testStartTime, epoch: 7, replicas: make(map[int]*ScheduledReplica[int]),
		replicasDecliningFetch: make(map[int]bool), replicasNeedingFullFetch: make(map[int]bool),
		scheduler: NewFetchScheduler[int](FetchSchedulerConfig{Self: 2, Wait: 500 * time.Millisecond, MaxBytes: 800, PartitionBytes: 100}),
	}
	for _, c := range replicas {
		h.addReplica(c)
	}
	return h
}

func partitionID(c int) partition.ID { return partition.ID{Partition: partition.PartitionID(c)} }

func (h *schedulerHarness) checkInvariants() { require.NoError(h.t, h.scheduler.Check()) }

func (h *schedulerHarness) addReplica(c int) FetchActions {
	m, actions := h.scheduler.Follow(h.now, partitionID(c), c)
	h.replicas[c] = m
	h.checkInvariants()
	return actions
}

func (h *schedulerHarness) removeReplica(c int) FetchActions {
	defer h.checkInvariants()
	return h.scheduler.Remove(h.replicas[c])
}

// beginFetch starts a round and builds its request. It returns nil if the loop has stopped.
func (h *schedulerHarness) beginFetch(kind FetchKind) *FetchRound[int] {
	r := &FetchRound[int]{Lane: kind}
	if !h.scheduler.Begin(h.now, r) {
		h.checkInvariants()
		return nil
	}
	h.buildRequest(r)
	return r
}

func (h *schedulerHarness) buildRequest(r *FetchRound[int]) FetchActions {
	for i := range r.Asks {
		a := &r.Asks[i]
		a.Part = FetchPartition{ID: partitionID(a.Copy), Ack: log.Offset(a.Sequence)}
		a.Wants, a.Cools = !h.replicasDecliningFetch[a.Copy], !h.replicasNeedingFullFetch[a.Copy]
	}
	actions := h.scheduler.BuildRequest(r, h.epoch)
	h.checkInvariants()
	return actions
}

// completeFetch completes a round with a response that has updates for the given replicas. It
// returns the replicas that the scheduler accepted the response for.
func (h *schedulerHarness) completeFetch(r *FetchRound[int], updated ...int) (accepted []int, actions FetchActions) {
	accepted = h.handleResponse(r, partition.OK, updated...)
	_, actions = h.scheduler.EndRound(h.now, r, false)
	h.checkInvariants()
	return accepted, actions
}

func (h *schedulerHarness) handleResponse(r *FetchRound[int], code partition.Code, updated ...int) (accepted []int) {
	isUpdated := make(map[int]bool)
	var resp FetchResponse
	for _, c := range updated {
		isUpdated[c] = true
		if r.Lane == Incremental {
			resp.Partitions = append(resp.Partitions, FetchAnswer{ID: partitionID(c), Code: code})
		}
	}
	if r.Lane != Incremental {
		for _, p := range r.Request.Partitions {
			a := FetchAnswer{ID: p.ID}
			if isUpdated[int(p.ID.Partition)] {
				a.Code = code
			}
			resp.Partitions = append(resp.Partitions, a)
		}
	}
	h.scheduler.HandleResponse(h.now, r, &resp)
	for i := range r.Asks {
		a := &r.Asks[i]
		require.Equal(h.t, partitionID(a.Copy), resp.Partitions[a.At].ID)
		require.Equal(h.t, log.Offset(a.Sequence), a.Part.Ack, "the response is paired with its own request")
		a.News = isUpdated[a.Copy]
		accepted = append(accepted, a.Copy)
	}
	h.scheduler.RecordUpdates(h.now, r)
	h.checkInvariants()
	return accepted
}

func (h *schedulerHarness) failFetch(r *FetchRound[int]) (time.Duration, FetchActions) {
	defer h.checkInvariants()
	return h.scheduler.EndRound(h.now, r, true)
}

// runEmptyFetch runs a whole round without updates, and returns the replicas that the request
// listed.
func (h *schedulerHarness) runEmptyFetch(kind FetchKind) (listed []int) {
	r := h.beginFetch(kind)
	require.NotNil(h.t, r)
	listed = requestedReplicas(r)
	h.completeFetch(r)
	return listed
}

// moveAllToFetchSession moves all replicas into the fetch session, and returns the sequence number
// of the incremental fetch that added them.
func (h *schedulerHarness) moveAllToFetchSession() int64 {
	h.now = h.now.Add(partitionIdleTimeout)
	r := h.beginFetch(Full)
	_, actions := h.completeFetch(r)
	require.True(h.t, actions.Start[Incremental])
	r = h.beginFetch(Incremental)
	h.completeFetch(r)
	require.Nil(h.t, h.beginFetch(Full))
	_, incremental, inSession := h.scheduler.Count()
	require.Equal(h.t, len(h.replicas), incremental)
	require.Equal(h.t, incremental, inSession)
	return r.Request.Sequence
}

func (h *schedulerHarness) requireReplicaCounts(full, incremental, inSession int) {
	h.t.Helper()
	gotFull, gotIncremental, gotInSession := h.scheduler.Count()
	require.Equal(h.t, []int{full, incremental, inSession}, []int{gotFull, gotIncremental, gotInSession}, "full, incremental, in session")
}

func requestedReplicas(r *FetchRound[int]) (replicas []int) {
	for _, p := range r.Request.Partitions {
		replicas = append(replicas, int(p.ID.Partition))
	}
	return replicas
}

func startLoopAction(kind FetchKind) (actions FetchActions) {
	actions.Start[kind] = true
	return actions
}

func interruptLoopAction(kind FetchKind) (actions FetchActions) {
	actions.End[kind] = true
	return actions
}
