package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// reportLogEnd has brokers report the same log end of a partition.
func (k *cluster) reportLogEnd(id partition.ID, end LogEnd, brokers ...partition.BrokerID) {
	end.ID = id
	for _, b := range brokers {
		k.stepController(LogEnds{LogEndsResponse{Broker: b, Epoch: k.brokerEpoch(b), Ends: []LogEnd{end}}})
	}
}

// advanceClock advances the clock while the active brokers keep their sessions.
func (k *cluster) advanceClock(d time.Duration) {
	k.now = k.now.Add(d)
	for _, b := range k.table.Brokers() {
		if !b.Fenced {
			k.sendCaughtUpHeartbeat(b.ID)
		}
	}
	k.stepController(Tick{})
}

// newClusterWithAllBrokersDown returns a cluster and a partition with three replicas whose brokers
// have died in ascending order.
func newClusterWithAllBrokersDown(t *testing.T, minISR int) (*cluster, partition.ID) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides", MinISR: minISR})
	k.killBrokers(1, 2, 3)
	require.Equal(t, brokerIDs(1, 2, 3)[3-minISR:], k.partitionState(id).ELR)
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
			k, id := newClusterWithAllBrokersDown(t, 2)
			k.startBroker(2)
			k.reportLogEnd(id, tt.second, 2)
			k.startBroker(3)
			require.Equal(t, partition.NoBroker, k.partitionState(id).Leader)
			k.reportLogEnd(id, tt.third, 3)
			require.Equal(t, tt.leader, k.partitionState(id).Leader)
			require.Zero(t, k.partitionState(id).LossyEpoch)
			require.Empty(t, k.controller.uncleanRecoveries)
		})
	}
}

func TestELRElectionWaitsOneSessionTimeoutAfterFirstMemberReturns(t *testing.T) {
	k, id := newClusterWithAllBrokersDown(t, 2)
	k.advanceClock(time.Hour)
	require.Empty(t, k.controller.uncleanRecoveries, "an offline partition costs nothing")
	k.startBroker(2)
	k.reportLogEnd(id, LogEnd{End: 10}, 2)
	k.advanceClock(defaultSessionTimeout - 1)
	require.Equal(t, partition.NoBroker, k.partitionState(id).Leader)
	require.Len(t, k.logEndRequests, 1, "absent brokers are not queried")
	k.advanceClock(1)
	require.EqualValues(t, 2, k.partitionState(id).Leader)
}

func TestELRElectionIgnoresResponseOfEarlierIncarnation(t *testing.T) {
	k, id := newClusterWithAllBrokersDown(t, 3)
	k.startBroker(1)
	k.startBroker(2)
	k.reportLogEnd(id, LogEnd{End: 20}, 1, 2)
	k.startBroker(1)
	k.startBroker(3)
	k.reportLogEnd(id, LogEnd{End: 20}, 3)
	k.reportLogEnd(id, LogEnd{End: 10}, 1)
	require.EqualValues(t, 2, k.partitionState(id).Leader)
}

func TestSoleReplicaIsElectedWithoutLogEndRequest(t *testing.T) {
	k := newClusterWithBrokers(t, 1)
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	k.startBroker(1)
	require.EqualValues(t, 1, k.partitionState(id).Leader)
	require.Empty(t, k.logEndRequests)
}

func TestIncompleteReplicaLeavesTheELR(t *testing.T) {
	witness := LogEnd{End: 20, Committed: 20}
	t.Run("the partition waits for the other member", func(t *testing.T) {
		k, id := newClusterWithAllBrokersDown(t, 2)
		k.startBroker(1)
		k.startBroker(2)
		k.reportLogEnd(id, witness, 1)
		k.reportLogEnd(id, LogEnd{End: 19, CurrentLeaderEpoch: k.partitionState(id).Epoch}, 2)
		require.Contains(t, k.events, Event{Kind: ReplicaIncomplete, Broker: 2, Partition: id})
		k.advanceClock(time.Hour)
		require.Equal(t, brokerIDs(3), k.partitionState(id).ELR)
		require.Equal(t, partition.NoBroker, k.partitionState(id).Leader)
	})
	onlyMember := func(t *testing.T) (*cluster, partition.ID) {
		k, id := newClusterWithAllBrokersDown(t, 1)
		k.startBroker(3)
		k.startBroker(2)
		k.startBroker(1)
		return k, id
	}
	t.Run("after the last member all replicas are compared", func(t *testing.T) {
		k, id := onlyMember(t)
		k.reportLogEnd(id, LogEnd{End: 10, CurrentLeaderEpoch: k.partitionState(id).Epoch}, 3)
		k.reportLogEnd(id, witness, 1)
		require.Equal(t, brokerIDs(1, 2, 3), k.partitionState(id).LastKnownELR)
		k.reportLogEnd(id, witness, 1)
		k.reportLogEnd(id, LogEnd{End: 10}, 3)
		k.reportLogEnd(id, LogEnd{End: 21}, 2)
		require.EqualValues(t, 2, k.partitionState(id).Leader)
	})
	t.Run("a member stays while its log may still grow", func(t *testing.T) {
		k, id := onlyMember(t)
		k.reportLogEnd(id, LogEnd{End: 10}, 3)
		k.reportLogEnd(id, witness, 1, 2)
		k.advanceClock(logEndRetryInterval)
		k.reportLogEnd(id, LogEnd{End: 20, CurrentLeaderEpoch: k.partitionState(id).Epoch}, 3)
		require.EqualValues(t, 3, k.partitionState(id).Leader)
	})
	t.Run("a member stays if a lossy election gave up the missing records", func(t *testing.T) {
		k, id := onlyMember(t)
		s := k.partitionState(id)
		s.LossyEpoch, s.PartitionEpoch = 1, s.PartitionEpoch+1
		k.commitRecords([]partition.Record{partition.ChangePartition{ID: id, State: s}})
		k.reportLogEnd(id, LogEnd{End: 10, CurrentLeaderEpoch: s.Epoch}, 3)
		k.reportLogEnd(id, witness, 1, 2)
		require.EqualValues(t, 3, k.partitionState(id).Leader)
	})
}

func TestPartitionCreatedBelowMinISRSurvivesItsFirstLeader(t *testing.T) {
	for name, create := range map[string]func(k *cluster, existing partition.ID) partition.ID{
		"new topic": func(k *cluster, _ partition.ID) partition.ID {
			return k.createTopic(partition.TopicConfig{Name: "rides"})
		},
		"added partition": func(k *cluster, existing partition.ID) partition.ID {
			k.addPartitions(existing, 2)
			return partition.ID{Topic: existing.Topic, Partition: 1}
		},
		"restored topic": func(k *cluster, _ partition.ID) partition.ID {
			cfg := partition.TopicConfig{Name: "rides"}
			k.restoreTopic(partition.RestoreTopicRequest{Config: cfg, Topic: uuid(50), Mark: "m"})
			return partition.ID{Topic: uuid(50)}
		},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			existing := k.createTopic(partition.TopicConfig{Name: "existing"})
			k.killBrokers(2, 3)
			id := create(k, existing)
			require.Equal(t, brokerIDs(2, 3), k.partitionState(id).ELR)

			k.killBrokers(1)
			k.startBroker(2)
			k.startBroker(3)
			k.reportLogEnd(id, LogEnd{LastEpoch: log.NoEpoch}, 2, 3)
			k.advanceClock(time.Minute)
			require.Contains(t, brokerIDs(2, 3), k.partitionState(id).Leader)
			require.Zero(t, k.partitionState(id).LossyEpoch)
		})
	}
}

func TestNewPartitionHasNoELRIfItCanCommit(t *testing.T) {
	t.Run("MinISR replicas are active", func(t *testing.T) {
		k := newClusterWithBrokers(t, 3)
		k.killBrokers(3)
		require.Empty(t, k.partitionState(k.createTopic(partition.TopicConfig{Name: "rides"})).ELR)
	})
	t.Run("MinISR is waived", func(t *testing.T) {
		k := newClusterWithBrokers(t, 3)
		k.killBrokers(1, 2, 3)
		k.metadataOffset++
		k.table.Recover(k.metadataOffset, k.table.Brokers(), nil)
		k.startBroker(1)
		k.startBroker(2)
		k.killBrokers(2)

		waived := k.createTopic(partition.TopicConfig{Name: "waived", MinISR: 3})
		require.True(t, k.table.MinISRWaived(waived))
		require.Empty(t, k.partitionState(waived).ELR)

		frozen := k.createTopic(partition.TopicConfig{Name: "frozen", MinISR: 2})
		require.False(t, k.table.MinISRWaived(frozen))
		require.Equal(t, brokerIDs(2), k.partitionState(frozen).ELR)
	})
}
