package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

func TestActivePartitionCounterCountsDistinctPartitionsPerWindow(t *testing.T) {
	const window = partitionIdleTimeout
	type update struct {
		at        time.Duration
		partition int
	}
	for name, tt := range map[string]struct {
		threshold int
		updates   []update
		at        time.Duration
		want      bool
	}{
		"below the threshold":  {3, []update{{0, 0}, {0, 1}}, 0, false},
		"at the threshold":     {2, []update{{0, 0}, {window - 1, 1}}, window, true},
		"one busy partition":   {2, []update{{0, 0}, {1, 0}, {2, 0}}, 2, false},
		"in different windows": {2, []update{{0, 0}, {window, 1}}, window, false},
		"after a stall":        {2, []update{{0, 0}, {0, 1}}, manyActiveTimeout - 1, true},
		"after the timeout":    {2, []update{{0, 0}, {0, 1}}, manyActiveTimeout, false},
		"still active":         {2, []update{{0, 0}, {0, 1}, {window, 0}, {window, 1}}, manyActiveTimeout, true},
		"no threshold":         {0, []update{{0, 0}, {0, 1}}, 0, false},
	} {
		var counter activePartitionCounter
		var countedIn [2]time.Time
		for _, u := range tt.updates {
			counter.record(testStartTime.Add(u.at), &countedIn[u.partition], tt.threshold)
		}
		require.Equal(t, tt.want, counter.hasMany(testStartTime.Add(tt.at)), name)
	}
}

// newActiveSessionHarness returns a scheduler whose three active partitions are in the session.
func newActiveSessionHarness(t *testing.T) *schedulerHarness {
	h := newSchedulerHarness(t, 1, 2, 3)
	h.scheduler.cfg.ManyPartitions = 3
	r := h.beginFetch(Full)
	require.False(t, r.Request.DeferInSession)
	_, actions := h.completeFetch(r, 1, 2, 3)
	require.Equal(t, startLoopAction(Incremental), actions)
	require.ElementsMatch(t, []int{1, 2, 3}, h.runEmptyFetch(Incremental))
	require.Nil(t, h.beginFetch(Full))
	return h
}

// This test covers rule 9 of FetchScheduler.
func TestManyActivePartitionsStayInTheSession(t *testing.T) {
	h := newActiveSessionHarness(t)
	h.completeFetch(h.beginFetch(Incremental), 2)
	for range 2 * minUpdatesForFullFetch {
		r := h.beginFetch(Incremental)
		require.True(t, r.Request.DeferInSession)
		require.Equal(t, []int{2}, requestedReplicas(r))
		_, actions := h.completeFetch(r, 2)
		require.Zero(t, actions)
	}
}

func TestActivePartitionReturnsToFullFetches(t *testing.T) {
	for name, change := range map[string]func(*schedulerHarness){
		"few are active": func(h *schedulerHarness) { h.now = h.now.Add(manyActiveTimeout) },
		"left the ISR":   func(h *schedulerHarness) { h.replicasNeedingFullFetch[2] = true },
	} {
		t.Run(name, func(t *testing.T) {
			h := newActiveSessionHarness(t)
			change(h)
			for range minUpdatesForFullFetch {
				h.completeFetch(h.beginFetch(Incremental), 2)
			}
			require.Equal(t, []int{2}, h.runEmptyFetch(Full))
		})
	}
}

func TestPartitionsWithErrorsAreNotActive(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.scheduler.cfg.ManyPartitions = 2
	h.handleResponse(h.beginFetch(Full), partition.NotLeader, 1, 2)
	require.False(t, h.beginFetch(Full).Request.DeferInSession)
}

// The last partitions get no records if a response reaches its size limit.
func TestManyActivePartitionsTakeTurnsInIncrementalFetches(t *testing.T) {
	h := newActiveSessionHarness(t)
	h.completeFetch(h.beginFetch(Incremental), 1, 2, 3)
	require.Equal(t, []int{2, 3, 1}, h.runEmptyFetch(Incremental))
}

func TestIncrementalFetchCarriesOnlyTheAcksThatItWillPoll(t *testing.T) {
	for name, tt := range map[string]struct {
		replica       int
		flushedInline bool
		polled        bool // the next round has polled the replica, and has yet to build its request
		want          FetchActions
	}{
		"about to be listed": {replica: 1, flushedInline: true},
		"flushed later":      {replica: 1, want: startLoopAction(Ack)},
		"in the session":     {replica: 2, flushedInline: true, want: startLoopAction(Ack)},
		"already polled":     {replica: 1, flushedInline: true, polled: true, want: startLoopAction(Ack)},
	} {
		h := newActiveSessionHarness(t)
		h.completeFetch(h.beginFetch(Incremental), 1)
		if tt.polled {
			h.scheduler.Begin(h.now, &FetchRound[int]{Lane: Incremental})
		}
		require.Equal(t, tt.want, h.scheduler.Ack(h.replicas[tt.replica], tt.flushedInline), name)
	}
}

func TestFetchMessagesCarryDeferInSessionAsOptionalField(t *testing.T) {
	req := FetchRequest{Partitions: []FetchPartition{{}}}
	plain := encode(&req)
	req.DeferInSession = true
	gotRequest, err := decodeFetchRequest(encode(&req))
	require.NoError(t, err)
	require.Equal(t, req, gotRequest)
	require.Equal(t, plain, encode(&req)[:len(plain)])

	resp := FetchResponse{Partitions: []FetchAnswer{{}}}
	plain = encode(&resp)
	resp.DeferInSession = true
	gotResponse, err := decodeFetchResponse(encode(&resp))
	require.NoError(t, err)
	require.Equal(t, resp, gotResponse)
	require.Equal(t, plain, encode(&resp)[:len(plain)])
}
