package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// schedulerHarness drives a FetchScheduler whose replicas are plain integers.
type schedulerHarness struct {
	t             *testing.T
	scheduler     *FetchScheduler[int]
	now           time.Time
	epoch         partition.BrokerEpoch
	replicas      map[int]*ScheduledReplica[int]
	declinesFetch map[int]bool // replicas that decline to fetch when polled
	needsFull     map[int]bool // replicas that cannot use incremental fetches
}

func newSchedulerHarness(t *testing.T, replicas ...int) *schedulerHarness {
	h := &schedulerHarness{
		t: t, now: testStart, epoch: 7, replicas: make(map[int]*ScheduledReplica[int]),
		declinesFetch: make(map[int]bool), needsFull: make(map[int]bool),
		scheduler: NewFetchScheduler[int](FetchSchedulerConfig{Self: 2, Wait: 500 * time.Millisecond, MaxBytes: 800, PartitionBytes: 100}),
	}
	for _, c := range replicas {
		h.follow(c)
	}
	return h
}

func partitionID(c int) partition.ID { return partition.ID{Partition: partition.PartitionID(c)} }

func (h *schedulerHarness) checkInvariants() { require.NoError(h.t, h.scheduler.Check()) }

func (h *schedulerHarness) follow(c int) FetchActions {
	m, actions := h.scheduler.Follow(h.now, partitionID(c), c)
	h.replicas[c] = m
	h.checkInvariants()
	return actions
}

func (h *schedulerHarness) remove(c int) FetchActions {
	defer h.checkInvariants()
	return h.scheduler.Remove(h.replicas[c])
}

// begin starts a round and builds its request. It returns nil if the loop has stopped.
func (h *schedulerHarness) begin(kind FetchKind) *FetchRound[int] {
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
		a.Wants, a.Cools = !h.declinesFetch[a.Copy], !h.needsFull[a.Copy]
	}
	actions := h.scheduler.BuildRequest(r, h.epoch)
	h.checkInvariants()
	return actions
}

// respond completes a round with a response that has updates for the given replicas. It returns the
// replicas that the scheduler accepted the response for.
func (h *schedulerHarness) respond(r *FetchRound[int], updated ...int) (accepted []int, actions FetchActions) {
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

func (h *schedulerHarness) fail(r *FetchRound[int]) (time.Duration, FetchActions) {
	defer h.checkInvariants()
	return h.scheduler.EndRound(h.now, r, true)
}

// runRound runs a whole round without updates, and returns the replicas that the request listed.
func (h *schedulerHarness) runRound(kind FetchKind) (listed []int) {
	r := h.begin(kind)
	require.NotNil(h.t, r)
	listed = requestedReplicas(r)
	h.respond(r)
	return listed
}

// makeAllIncremental moves all replicas into the fetch session, and returns the sequence number of
// the incremental fetch that added them.
func (h *schedulerHarness) makeAllIncremental() int64 {
	h.now = h.now.Add(idleThreshold)
	r := h.begin(Full)
	_, actions := h.respond(r)
	require.True(h.t, actions.Start[Incremental])
	r = h.begin(Incremental)
	h.respond(r)
	require.Nil(h.t, h.begin(Full))
	_, incremental, inSession := h.scheduler.Count()
	require.Equal(h.t, len(h.replicas), incremental)
	require.Equal(h.t, incremental, inSession)
	return r.Request.Sequence
}

func (h *schedulerHarness) requireCounts(full, incremental, inSession int) {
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

func startAction(kind FetchKind) (actions FetchActions) { actions.Start[kind] = true; return actions }

func interruptAction(kind FetchKind) (actions FetchActions) { actions.End[kind] = true; return actions }
