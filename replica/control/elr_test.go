package control

import (
	"testing"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// reportLogEnd has brokers report the same log end of a partition.
func (k *cluster) reportLogEnd(id partition.ID, end LogEnd, brokers ...partition.BrokerID) {
	end.ID = id
	for _, b := range brokers {
		k.step(LogEnds{LogEndsResponse{Broker: b, Epoch: k.epoch(b), Ends: []LogEnd{end}}})
	}
}

// elapse advances the clock while the active brokers keep their sessions.
func (k *cluster) elapse(d time.Duration) {
	k.now = k.now.Add(d)
	for _, b := range k.table.Brokers() {
		if !b.Fenced {
			k.caughtUpHeartbeat(b.ID)
		}
	}
	k.step(Tick{})
}

// allDown returns a partition with three replicas whose brokers have died in ascending order.
func allDown(t *testing.T, minISR int) (*cluster, partition.ID) {
	k := withBrokers(t, 3)
	id := k.create(partition.TopicConfig{Name: "rides", MinISR: minISR})
	k.kill(1, 2, 3)
	require.Equal(t, ids(1, 2, 3)[3-minISR:], k.state(id).ELR)
	return k, id
}

func TestELRElectionPicksMostCompleteLog(t *testing.T) {
	for name, tt := range map[string]struct {
		second, third LogEnd
		leader        partition.BrokerID
	}{
		"longer log":            {LogEnd{End: 10}, LogEnd{End: 20}, 3},
		"later epoch":           {LogEnd{End: 30}, LogEnd{LastEpoch: 1, End: 20}, 3},
		"equal logs":            {LogEnd{End: 20}, LogEnd{End: 20}, 2},
		"all records expired":   {LogEnd{End: 10}, LogEnd{LastEpoch: log.NoEpoch, End: 20}, 3},
		"new empty log":         {LogEnd{LastEpoch: log.NoEpoch}, LogEnd{End: 1}, 3},
		"equal but one damaged": {LogEnd{End: 20, Damaged: true}, LogEnd{End: 20}, 3},
		"one does not open":     {LogEnd{Damaged: true, Unusable: true}, LogEnd{LastEpoch: log.NoEpoch}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			k, id := allDown(t, 2)
			k.start(2)
			k.reportLogEnd(id, tt.second, 2)
			k.start(3)
			require.Equal(t, partition.NoBroker, k.state(id).Leader)
			k.reportLogEnd(id, tt.third, 3)
			require.Equal(t, tt.leader, k.state(id).Leader)
			require.Zero(t, k.state(id).LossyEpoch)
			require.Empty(t, k.c.recoveries)
		})
	}
}

func TestELRElectionWaitsOneSessionAfterFirstMemberReturns(t *testing.T) {
	k, id := allDown(t, 2)
	k.elapse(time.Hour)
	require.Empty(t, k.c.recoveries, "an offline partition costs nothing")
	k.start(2)
	k.reportLogEnd(id, LogEnd{End: 10}, 2)
	k.elapse(defaultSession - 1)
	require.Equal(t, partition.NoBroker, k.state(id).Leader)
	require.Len(t, k.logEndRequests, 1, "absent brokers are not queried")
	k.elapse(1)
	require.EqualValues(t, 2, k.state(id).Leader)
}

func TestELRElectionIgnoresResponseOfEarlierIncarnation(t *testing.T) {
	k, id := allDown(t, 3)
	k.start(1)
	k.start(2)
	k.reportLogEnd(id, LogEnd{End: 20}, 1, 2)
	k.start(1)
	k.start(3)
	k.reportLogEnd(id, LogEnd{End: 20}, 3)
	k.reportLogEnd(id, LogEnd{End: 10}, 1)
	require.EqualValues(t, 2, k.state(id).Leader)
}

func TestSoleReplicaIsElectedWithoutLogEndRequest(t *testing.T) {
	k := withBrokers(t, 1)
	id := k.create(partition.TopicConfig{Name: "rides"})
	k.start(1)
	require.EqualValues(t, 1, k.state(id).Leader)
	require.Empty(t, k.logEndRequests)
}

func TestIncompleteReplicaLeavesTheELR(t *testing.T) {
	witness := LogEnd{End: 20, Committed: 20}
	t.Run("the partition waits for the other member", func(t *testing.T) {
		k, id := allDown(t, 2)
		k.start(1)
		k.start(2)
		k.reportLogEnd(id, witness, 1)
		k.reportLogEnd(id, LogEnd{End: 19, RoleEpoch: k.state(id).Epoch}, 2)
		require.Contains(t, k.events, Event{Kind: ReplicaIncomplete, Broker: 2, Partition: id})
		k.elapse(time.Hour)
		require.Equal(t, ids(3), k.state(id).ELR)
		require.Equal(t, partition.NoBroker, k.state(id).Leader)
	})
	onlyMember := func(t *testing.T) (*cluster, partition.ID) {
		k, id := allDown(t, 1)
		k.start(3)
		k.start(2)
		k.start(1)
		return k, id
	}
	t.Run("after the last member all replicas are compared", func(t *testing.T) {
		k, id := onlyMember(t)
		k.reportLogEnd(id, LogEnd{End: 10, RoleEpoch: k.state(id).Epoch}, 3)
		k.reportLogEnd(id, witness, 1)
		require.Equal(t, ids(1, 2, 3), k.state(id).LastKnownELR)
		k.reportLogEnd(id, witness, 1)
		k.reportLogEnd(id, LogEnd{End: 10}, 3)
		k.reportLogEnd(id, LogEnd{End: 21}, 2)
		require.EqualValues(t, 2, k.state(id).Leader)
	})
	t.Run("a member stays while its log may still grow", func(t *testing.T) {
		k, id := onlyMember(t)
		k.reportLogEnd(id, LogEnd{End: 10}, 3)
		k.reportLogEnd(id, witness, 1, 2)
		k.elapse(logEndRetryInterval)
		k.reportLogEnd(id, LogEnd{End: 20, RoleEpoch: k.state(id).Epoch}, 3)
		require.EqualValues(t, 3, k.state(id).Leader)
	})
	t.Run("a member stays if a lossy election gave up the missing records", func(t *testing.T) {
		k, id := onlyMember(t)
		s := k.state(id)
		s.LossyEpoch, s.PartitionEpoch = 1, s.PartitionEpoch+1
		k.commit([]partition.Record{partition.ChangePartition{ID: id, State: s}})
		k.reportLogEnd(id, LogEnd{End: 10, RoleEpoch: s.Epoch}, 3)
		k.reportLogEnd(id, witness, 1, 2)
		require.EqualValues(t, 3, k.state(id).Leader)
	})
}
