package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

// sleepUntilNextTick advances the clock to the controller's deadline, and ticks.
func (k *cluster) sleepUntilNextTick() time.Duration {
	next := k.controller.NextTick(k.now)
	require.False(k.t, next.IsZero())
	slept := next.Sub(k.now)
	k.now = next
	k.stepController(Tick{})
	return slept
}

func (k *cluster) incarnationOf(id partition.BrokerID) (m partition.Member, fenced bool) {
	b, _ := k.table.Broker(id)
	return partition.Member{ID: id, Epoch: b.Epoch}, b.Fenced
}

func TestParkedSessionLastsUntilItIsResumed(t *testing.T) {
	k := newClusterWithBrokers(t, 1)
	broker, _ := k.incarnationOf(1)
	for range 2 { // a canceled heartbeat may overlap with the next one
		require.True(t, k.controller.ParkSession(broker))
	}
	k.controller.ResumeSession(k.now, broker)
	k.now = k.now.Add(time.Hour)
	k.stepController(Tick{})
	require.Zero(t, k.controller.NextTick(k.now))

	k.controller.ResumeSession(k.now, broker)
	_, fenced := k.incarnationOf(1)
	require.False(t, fenced)
	require.Equal(t, defaultSessionTimeout, k.sleepUntilNextTick())
	_, fenced = k.incarnationOf(1)
	require.True(t, fenced)
	require.Zero(t, k.controller.NextTick(k.now))
}

func TestOnlyLiveSessionCanBeParked(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	first, _ := k.incarnationOf(1)
	second, _ := k.incarnationOf(2)
	require.False(t, k.controller.ParkSession(partition.Member{ID: 1, Epoch: first.Epoch - 1}))

	k.holdProposals = true
	k.stepController(LinkBroken{Broker: 1, Epoch: first.Epoch})
	require.False(t, k.controller.ParkSession(first), "its fencing is in flight")
	require.Equal(t, k.now, k.controller.NextTick(k.now))

	k.stepController(Resign{})
	require.False(t, k.controller.ParkSession(second))
	require.Zero(t, k.controller.NextTick(k.now))
}
