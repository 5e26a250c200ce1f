package replica

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// runFullFetchWithLogEnd runs a round in which the leader reports the same for every partition.
func (h *schedulerHarness) runFullFetchWithLogEnd(code partition.Code, end log.Offset) FetchActions {
	r := h.beginFetch(Full)
	var resp FetchResponse
	for _, p := range r.Request.Partitions {
		resp.Partitions = append(resp.Partitions, FetchAnswer{ID: p.ID, Code: code, End: end})
	}
	h.scheduler.HandleResponse(h.now, r, &resp)
	_, actions := h.scheduler.EndRound(h.now, r, false)
	return actions
}

// newHarnessWithCopy returns a harness in which replica 1 copies a backlog.
func newHarnessWithCopy(t *testing.T, inSync ...int) *schedulerHarness {
	h := newSchedulerHarness(t, append([]int{1}, inSync...)...)
	h.replicasNeedingFullFetch[1] = true
	h.runFullFetchWithLogEnd(partition.OK, 100)
	return h
}

func TestFullFetchIsMarkedIfItMayIncludeACopy(t *testing.T) {
	for name, tt := range map[string]struct {
		inSync      bool
		noResponse  bool
		code        partition.Code
		end         log.Offset
		wantsMarked bool
	}{
		"backlog":                   {end: 100, wantsMarked: true},
		"unknown backlog":           {noResponse: true, wantsMarked: true},
		"backlog after a reset":     {code: partition.OutOfRange, end: 100, wantsMarked: true},
		"no backlog":                {},
		"in sync":                   {inSync: true, end: 100},
		"in sync, in a first fetch": {inSync: true, noResponse: true},
	} {
		h := newSchedulerHarness(t, 1)
		h.replicasNeedingFullFetch[1] = !tt.inSync
		if !tt.noResponse {
			h.runFullFetchWithLogEnd(tt.code, tt.end)
		}
		require.Equal(t, tt.wantsMarked, h.beginFetch(Full).Request.MinBytes == 0, name)
	}
}

func TestOnlyTheFirstFetchOutOfSyncReleasesTheHighWatermark(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	require.False(t, h.beginFetch(Full).Request.Partitions[0].Throttled)
	h.runFullFetchWithLogEnd(partition.OK, 100)
	h.replicasNeedingFullFetch[1] = true
	require.True(t, h.beginFetch(Full).Request.Partitions[0].Throttled)
	h.runFullFetchWithLogEnd(partition.OK, 100)
	require.False(t, h.beginFetch(Full).Request.Partitions[0].Throttled, "it could never catch up with fast producers")
}

func TestCaughtUpReplicaMayMissOneResponse(t *testing.T) {
	h := newSchedulerHarness(t, 1)
	h.replicasNeedingFullFetch[1] = true
	h.runFullFetchWithLogEnd(partition.OK, 0)
	h.runFullFetchWithLogEnd(partition.OK, 1)
	require.NotZero(t, h.beginFetch(Full).Request.MinBytes)
	h.runFullFetchWithLogEnd(partition.OK, 1)
	require.Zero(t, h.beginFetch(Full).Request.MinBytes)
}

func TestCopiesAreListedLast(t *testing.T) {
	h := newHarnessWithCopy(t, 2, 3)
	h.replicasNeedingFullFetch[2] = true
	for range 3 {
		require.Equal(t, []int{3, 2, 1}, requestedReplicas(h.beginFetch(Full)), "in sync, unknown backlog, known backlog")
	}
}

func TestActivePartitionsLeaveTheFullLoopDuringACopy(t *testing.T) {
	h := newHarnessWithCopy(t, 2)
	require.Equal(t, startLoopAction(Incremental), h.runFullFetchWithLogEnd(partition.OK, 100))
	for range 2 * minUpdatesForFullFetch {
		h.completeFetch(h.beginFetch(Incremental), 2)
	}
	require.Equal(t, []int{1}, requestedReplicas(h.beginFetch(Full)))

	h.replicasDecliningFetch[1] = true
	h.now = h.now.Add(copyTimeout - 1)
	h.beginFetch(Full)
	h.completeFetch(h.beginFetch(Incremental), 2)
	require.Empty(t, requestedReplicas(h.beginFetch(Full)), "a rate limit has paused the copy")

	h.now = h.now.Add(1)
	h.beginFetch(Full)
	h.completeFetch(h.beginFetch(Incremental), 2)
	require.Equal(t, []int{2}, requestedReplicas(h.beginFetch(Full)), "the copy has stopped")
}

func TestActivePartitionsReturnToTheFullLoopAfterACopyIsRemoved(t *testing.T) {
	h := newHarnessWithCopy(t, 2)
	h.runFullFetchWithLogEnd(partition.OK, 100)
	h.completeFetch(h.beginFetch(Incremental), 2)
	h.removeReplica(1)
	require.Nil(t, h.beginFetch(Full))
	for range minUpdatesForFullFetch {
		h.completeFetch(h.beginFetch(Incremental), 2)
	}
	require.Equal(t, []int{2}, h.runEmptyFetch(Full))
}

func TestActivePartitionsTakeTurnsDuringACopy(t *testing.T) {
	h := newHarnessWithCopy(t, 2, 3, 4)
	h.runFullFetchWithLogEnd(partition.OK, 100)
	var first []int
	for range 3 {
		r := h.beginFetch(Incremental)
		listed := requestedReplicas(r)
		first = append(first, listed[0])
		h.completeFetch(r, listed...)
	}
	require.ElementsMatch(t, []int{2, 3, 4}, first)
}

func TestCopyClosestToItsEndIsListedFirst(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	for n := 1; n <= 3; n++ {
		h.replicasNeedingFullFetch[n] = true
	}
	r := h.beginFetch(Full)
	ends := map[int]log.Offset{1: 1000, 2: 10, 3: 100}
	var resp FetchResponse
	for i, n := range requestedReplicas(r) {
		resp.Partitions = append(resp.Partitions, FetchAnswer{ID: r.Request.Partitions[i].ID, End: ends[n]})
	}
	h.scheduler.HandleResponse(h.now, r, &resp)
	h.scheduler.EndRound(h.now, r, false)
	for range 3 {
		require.Equal(t, []int{2, 3, 1}, requestedReplicas(h.beginFetch(Full)))
	}
}

func TestNewPartitionDoesNotInterruptACopy(t *testing.T) {
	unknownBacklog := newSchedulerHarness(t, 1)
	unknownBacklog.replicasNeedingFullFetch[1] = true
	for name, h := range map[string]*schedulerHarness{"known backlog": newHarnessWithCopy(t), "unknown backlog": unknownBacklog} {
		r := h.beginFetch(Full)
		require.EqualValues(t, maxWaitWithOmittedPartitions.Milliseconds(), r.Request.MaxWaitMs, name)
		require.Zero(t, h.addReplica(2), name)
		backoff, _ := h.failFetch(r)
		require.Zero(t, backoff, name)
		require.Equal(t, interruptLoopAction(Full), h.addReplica(3), "%s: the response has ended", name)
		require.Equal(t, []int{2, 3, 1}, requestedReplicas(h.beginFetch(Full)), name)
	}
}

func TestRemovalOfTheLastCopyInterruptsItsFetch(t *testing.T) {
	h := newHarnessWithCopy(t)
	h.beginFetch(Full)
	require.Equal(t, interruptLoopAction(Full), h.removeReplica(1))
}
