package control

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
)

const testBalanceDelay = 30 * time.Second

// newBalancingCluster returns three brokers that balance leaders, and a partition with the replicas
// 1, 2 and 3.
func newBalancingCluster(t *testing.T) (*cluster, partition.ID) {
	k := newClusterWithBrokers(t, 3)
	k.controller.cfg.BalanceDelay = testBalanceDelay
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	require.Equal(t, brokerIDs(1, 2, 3), k.partitionState(id).Replicas)
	return k, id
}

// runBalancer lets time pass while all unfenced brokers send heartbeats. They respond to the
// controller's requests too, except for the unreachable ones.
func (k *cluster) runBalancer(d time.Duration, unreachable ...partition.BrokerID) {
	for end := k.now.Add(d); k.now.Before(end); {
		k.now = k.now.Add(time.Second)
		for _, b := range k.table.Brokers() {
			if !b.Fenced {
				k.heartbeat(HeartbeatRequest{Broker: b.ID, Epoch: b.Epoch, Applied: k.table.Offset(), Full: b.Full})
			}
		}
		k.stepController(Tick{})
		requests := k.logEndRequests
		k.logEndRequests = nil
		for _, r := range requests {
			if !slices.Contains(unreachable, r.Broker) {
				k.stepController(LogEnds{LogEndsResponse{Broker: r.Broker, Epoch: r.Epoch}})
			}
		}
	}
}

// restartAndResync restarts a broker and returns it to the partition's ISR.
func (k *cluster) restartAndResync(broker partition.BrokerID, id partition.ID) {
	k.killBrokers(broker)
	k.startBroker(broker)
	k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
}

func (k *cluster) mustTransfer(id partition.ID, to partition.BrokerID) {
	resp := k.sendRequest(partition.TransferRequest{ID: id, To: to})
	require.Equal(k.t, partition.ChangeResponse{Offset: k.table.Offset()}, resp)
}

func TestBalancerReturnsLeadershipAfterDelay(t *testing.T) {
	k, id := newBalancingCluster(t)
	k.restartAndResync(1, id)
	k.runBalancer(testBalanceDelay - time.Second)
	require.EqualValues(t, 2, k.partitionState(id).Leader)
	k.runBalancer(time.Second)
	require.EqualValues(t, 1, k.partitionState(id).Leader)

	entries := k.committedEntryCount
	k.runBalancer(time.Hour)
	require.Equal(t, entries, k.committedEntryCount, "a balanced cluster writes no metadata")
}

func TestBalancerRestartsDelayWhenReplicaLeavesISR(t *testing.T) {
	k, id := newBalancingCluster(t)
	for range 5 {
		k.restartAndResync(1, id)
		k.runBalancer(testBalanceDelay - time.Second)
		require.EqualValues(t, 2, k.partitionState(id).Leader)
	}
}

func TestBalancerWaitsUntilBrokerIsReachable(t *testing.T) {
	k, id := newBalancingCluster(t)
	k.restartAndResync(1, id)
	k.runBalancer(time.Hour, 1)
	require.EqualValues(t, 2, k.partitionState(id).Leader)
	k.runBalancer(defaultSessionTimeout)
	require.EqualValues(t, 1, k.partitionState(id).Leader)
}

func TestBalancerLeavesLeaderInPlace(t *testing.T) {
	for name, prepare := range map[string]func(*cluster, partition.ID){
		"disabled":    func(k *cluster, _ partition.ID) { k.controller.cfg.BalanceDelay = 0 },
		"out of sync": func(k *cluster, id partition.ID) { k.mustAlterISR(k.newAlterISRRequest(id, 2, 3)) },
		"disk full": func(k *cluster, _ partition.ID) {
			k.heartbeat(HeartbeatRequest{Broker: 1, Epoch: k.brokerEpoch(1), Applied: k.table.Offset(), Full: true})
		},
		"confirmed by an operator": func(k *cluster, id partition.ID) { k.mustTransfer(id, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			k, id := newBalancingCluster(t)
			k.restartAndResync(1, id)
			prepare(k, id)
			k.stepController(Lead{Term: 1})
			k.runBalancer(2 * testBalanceDelay)
			require.EqualValues(t, 2, k.partitionState(id).Leader)
		})
	}
}

func TestTransferOutlastsControllerAndRestart(t *testing.T) {
	k, id := newBalancingCluster(t)
	k.mustTransfer(id, 3)
	k.stepController(Lead{Term: 1})
	k.runBalancer(2 * testBalanceDelay)
	require.EqualValues(t, 3, k.partitionState(id).Leader)

	k.restartAndResync(3, id)
	require.EqualValues(t, 1, k.partitionState(id).Leader)
	k.runBalancer(testBalanceDelay)
	require.EqualValues(t, 3, k.partitionState(id).Leader)

	k.mustTransfer(id, partition.NoBroker)
	require.Equal(t, partition.NoBroker, k.table.PinnedLeader(id))
	k.runBalancer(2 * testBalanceDelay)
	require.EqualValues(t, 1, k.partitionState(id).Leader)
}

func TestAbsentBrokerGetsItsShareOfPreferredLeaderships(t *testing.T) {
	for _, partitionsPerTopic := range []int{1, 6, 30} {
		k := newClusterWithBrokers(t, 3)
		k.killBrokers(3)
		for n := range 30 / partitionsPerTopic {
			k.createTopic(partition.TopicConfig{Name: fmt.Sprint("topic", n), Partitions: partitionsPerTopic})
		}
		preferred := make(map[partition.BrokerID]int)
		for _, s := range k.table.All() {
			require.NotEqualValues(t, 3, s.Leader)
			preferred[s.Replicas[0]]++
		}
		for id := range partition.BrokerID(3) {
			require.InDelta(t, 10, preferred[id+1], 1, "%d partitions per topic: %v", partitionsPerTopic, preferred)
		}
	}
}
