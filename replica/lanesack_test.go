package replica

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSchedulerBatchesAcksWhileOneIsInFlight(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2, 3)
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], false))
	r := h.begin(Ack)
	require.Equal(t, []int{1}, requestedReplicas(r))
	require.Equal(t, FetchRequest{From: 2, BrokerEpoch: 7, Sequence: 1, Partitions: r.Request.Partitions}, r.Request)
	require.Zero(t, h.scheduler.Ack(h.replicas[2], false))
	require.Zero(t, h.scheduler.Ack(h.replicas[3], false))
	require.Zero(t, h.scheduler.Ack(h.replicas[2], false))
	accepted, actions := h.respond(r, 1)
	require.Empty(t, accepted, "an ack response is not passed to replicas")
	require.Zero(t, actions)
	require.Equal(t, []int{2, 3}, h.runRound(Ack), "each replica is acked once")
	require.Nil(t, h.begin(Ack))
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], false))
}

// An unregistered broker sends no ack. Nothing needs to be retried, because it lists all partitions
// again under its next broker epoch.
func TestUnregisteredBrokerSendsNoAck(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.makeAllIncremental()
	h.scheduler.Ack(h.replicas[1], false)
	h.epoch = 0
	r := h.begin(Ack)
	require.True(t, r.Idle)
	wait, actions := h.fail(r)
	require.Zero(t, wait)
	require.Zero(t, actions)
}

// If a replica is removed before its pending ack is sent, there is nothing to send.
func TestRemovingReplicaCancelsPendingAck(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	h.scheduler.Ack(h.replicas[1], false)
	h.remove(1)
	require.Nil(t, h.begin(Ack))
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[2], false))
}

func TestAckPiggybacksOnImminentFullFetch(t *testing.T) {
	h := newSchedulerHarness(t, 1, 2)
	r := h.begin(Full)
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], true), "the full fetch is already in flight")
	require.Nil(t, func() *FetchRound[int] { h.runRound(Ack); return h.begin(Ack) }())
	h.respond(r, 2)
	require.Zero(t, h.scheduler.Ack(h.replicas[1], true))
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], false), "a background flush may miss the next fetch")
	h.runRound(Ack)
	require.Nil(t, h.begin(Ack))

	h.begin(Full)
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], true), "the next fetch has already been built")
	h.runRound(Ack)
	require.Nil(t, h.begin(Ack))

	r = h.begin(Full)
	h.respond(r)
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], true), "no fetch is imminent after an empty response")

	h = newSchedulerHarness(t, 1, 2)
	h.makeAllIncremental()
	h.follow(3)
	r = h.begin(Full)
	h.respond(r, 3)
	require.Equal(t, startAction(Ack), h.scheduler.Ack(h.replicas[1], true), "a full fetch does not carry an incremental partition's ack")
}
