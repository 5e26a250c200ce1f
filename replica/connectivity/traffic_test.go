package connectivity

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// failFetch lets a full fetch from broker 2 time out.
func (h *harness) failFetch(after time.Duration) {
	sent := h.now
	h.run(after)
	h.RecordFetchFailure(h.now, 2, Fetch{Sent: sent, TimedOut: true})
}

func (h *harness) completeFetch() { h.RecordTransfer(h.now, 2, 0) }

func (h *harness) isStalled() bool { return slices.Contains(h.Report(h.now, 3).Stalled, 2) }

func TestLinkIsStalledUntilAFetchSucceeds(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	require.False(t, h.isStalled())

	for range 2 { // outages that are far apart are unrelated
		h.run(time.Minute)
		h.failFetch(timeout)
		h.failFetch(timeout)
		require.True(t, h.isStalled())
		h.completeFetch()
		require.False(t, h.isStalled())
	}

	h.RecordFetchFailure(h.now, 2, Fetch{Sent: h.now.Add(-timeout), IsIncremental: true})
	h.completeFetch()
	require.False(t, h.isStalled(), "a fetch of the other kind is no retry")

	h.failFetch(timeout)
	h.brokers[1].Epoch++
	h.run(time.Hour)
	require.True(t, h.isStalled())
	h.completeFetch()
	require.False(t, h.isStalled())
}

func TestLinkThatLosesSomeFetchesStaysStalledBetweenTheirRetries(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	h.failFetch(timeout)
	h.completeFetch()
	h.failFetch(timeout)
	h.failFetch(2 * timeout)
	h.completeFetch()
	h.run(4 * timeout)
	require.True(t, h.isStalled())
	h.run(timeout)
	require.False(t, h.isStalled())
}

func TestComplaintOutweighsSuccessfulFetchesUntilItExpires(t *testing.T) {
	h := newHarness()
	h.paths[2] = silent
	h.RecordComplaint(h.now, 2)
	h.step()
	require.False(t, h.isStalled(), "the fault may be the client's")
	h.run((complaintTimeouts - 1) * timeout)
	h.completeFetch()
	require.True(t, h.isStalled())
	h.run(timeout)
	require.False(t, h.isStalled())
}

func TestSuccessfulProbeClearsEarlierFailures(t *testing.T) {
	h := newHarness()
	h.failFetch(timeout)
	h.RecordComplaint(h.now, 2)
	h.run(timeout)
	h.breakLink(2)
	require.False(t, h.isStalled())
}

func TestMissingMetadataStallsOnlyTheLinkToTheController(t *testing.T) {
	h := newHarness()
	h.breakLink(2)
	h.RecordMetadataProgress(h.now, MetadataProgress{Controller: 3, Applied: 5, Committed: 9})
	h.breakLink(3)
	require.Equal(t, ids{3}, h.Report(h.now, 3).Stalled)
}

func TestFailureAfterASlowProbeCountsOnlyIfItLasts(t *testing.T) {
	failAfterSlowProbe := func() *harness {
		h := newHarness()
		h.paths[2] = func(Probe) (time.Duration, bool) { return time.Second, true }
		h.suspect(h.now, 2)
		h.failFetch(2 * time.Second)
		h.run(timeout)
		require.Nil(t, h.Report(h.now, 3))
		return h
	}
	h := failAfterSlowProbe()
	h.completeFetch()
	h.run(time.Minute)
	require.Len(t, h.sent, 1)

	h = failAfterSlowProbe()
	h.paths[2] = silent
	h.run(4 * timeout)
	require.True(t, h.isStalled())
}

func TestSpareReplicaKeepsPausingOnlyAfterARetryHasTimedOut(t *testing.T) {
	spare := &partition.State{Leader: 2, ISR: ids{2, 3}}
	h := newHarness()
	h.breakLink(2)
	h.failFetch(timeout)
	h.RecordFetchFailure(h.now, 2, Fetch{Sent: h.now}) // refused
	require.False(t, h.PausesFetching(spare, time.Hour))

	h.failFetch(timeout)
	h.completeFetch()
	h.run(time.Hour)
	require.True(t, h.PausesFetching(spare, time.Hour))
	require.False(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{2}, ELR: ids{3}}, time.Hour))
	require.False(t, h.PausesFetching(&partition.State{Leader: 2, ISR: ids{2}, LastKnownELR: ids{3}}, time.Hour))
}
