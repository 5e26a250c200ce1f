package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// offsetsTopic returns the offsets topic, which must exist.
func (k *cluster) offsetsTopic() partition.Topic {
	topic, ok := k.table.Topic(OffsetsTopic)
	require.True(k.t, ok)
	return topic
}

// addAllOffsetsReplicasToISR has the leaders of the offsets topic propose all unfenced replicas as
// in sync.
func (k *cluster) addAllOffsetsReplicasToISR() {
	topic := k.offsetsTopic()
	for n, s := range topic.Partitions {
		var isr []partition.BrokerID
		for _, id := range s.Replicas {
			if b, _ := k.table.Broker(id); !b.Fenced {
				isr = append(isr, id)
			}
		}
		at := partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}
		require.Equal(k.t, partition.OK, k.sendAlterISR(k.newAlterISRRequest(at, isr...)).(replica.AlterISRAnswer).Code)
	}
}

// offsetsTopicReplicas checks that all partitions of the offsets topic have the same replicas, and
// returns them in the order of the first partition.
func (k *cluster) offsetsTopicReplicas() []partition.BrokerID {
	first := k.offsetsTopic().Partitions[0]
	for _, s := range k.offsetsTopic().Partitions {
		require.ElementsMatch(k.t, first.Replicas, s.Replicas)
	}
	return first.Replicas
}

func TestOffsetsTopicGrowsWithTheCluster(t *testing.T) {
	k := newClusterWithBrokers(t, 1)
	id := k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
	require.Len(t, k.offsetsTopic().Partitions, 8)
	require.True(t, k.offsetsTopic().Config.Matches(partition.TopicConfig{Replicas: 3, MinISR: 1, Compact: true, Retention: -1, RetentionBytes: -1}))
	require.Equal(t, partition.State{Replicas: brokerIDs(1), ISR: brokerIDs(1), Leader: 1}, k.partitionState(id))

	// Creating the topic again succeeds, even with a different configuration.
	again := k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: OffsetsTopic, Partitions: 3}, Topic: uuid(9)})
	require.Equal(t, partition.OK, again.(partition.CreateTopicResponse).Code)

	k.startBroker(2)
	for _, s := range k.offsetsTopic().Partitions {
		require.Equal(t, partition.State{
			Replicas: brokerIDs(1, 2), Origin: brokerIDs(1), Target: brokerIDs(1, 2), ISR: brokerIDs(1), Leader: 1, PartitionEpoch: 1,
		}, *s, "leader and epoch stay: the groups notice nothing")
	}
	k.addAllOffsetsReplicasToISR()
	require.Equal(t, partition.State{Replicas: brokerIDs(1, 2), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2}, k.partitionState(id))
	require.Equal(t, 1, k.offsetsTopic().Config.MinISR, "groups survive the loss of one of two brokers")

	k.startBroker(3)
	require.Equal(t, 2, k.offsetsTopic().Config.MinISR, "all have two in sync, and a third is coming")
	k.startBroker(4)
	k.addAllOffsetsReplicasToISR()
	require.Equal(t, brokerIDs(1, 2, 3), k.offsetsTopicReplicas())
	require.Empty(t, k.partitionState(id).Target)
	k.checkIdleInvariants()
}

// The three brokers are never all running at once. Any two of them suffice.
func TestOffsetsTopicGainsThirdReplicaWhileBrokerIsDown(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.killBrokers(2)
	k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
	require.Equal(t, brokerIDs(1, 3), brokerIDs(k.offsetsTopic().Partitions[0].ISR...))
	require.Equal(t, 2, k.offsetsTopic().Config.MinISR)

	k.killBrokers(1)
	entries := k.committedEntryCount
	k.stepController(Tick{})
	require.Equal(t, entries, k.committedEntryCount, "there is no broker to add, and nothing to do")

	k.startBroker(2)
	require.ElementsMatch(t, brokerIDs(1, 2, 3), k.offsetsTopicReplicas())
	k.addAllOffsetsReplicasToISR()
	for _, s := range k.offsetsTopic().Partitions {
		require.Equal(t, brokerIDs(2, 3), s.ISR, "as many as MinISR")
		require.Equal(t, partition.BrokerID(3), s.Leader)
	}
	k.checkIdleInvariants()
}

// Each case creates the offsets topic, changes the brokers, and checks the resulting replicas.
func TestOffsetsTopicAddsReplicasOnlyOnUsableBrokers(t *testing.T) {
	for _, tt := range []struct {
		name  string
		begin int              // number of brokers when the topic is created
		then  func(k *cluster) // changes the brokers afterwards
		want  []partition.BrokerID
	}{
		{"a replica whose broker is down is not replaced", 3, func(k *cluster) { k.killBrokers(2); k.startBroker(4) }, brokerIDs(1, 2, 3)},
		{"a voter-only broker gets no replica", 2, func(k *cluster) {
			voter := testBroker(3, 77)
			voter.VoterOnly = true
			k.restartBroker(RegisterRequest{Broker: voter})
		}, brokerIDs(1, 2)},
		{"a broker with a full disk gets no replica", 2, func(k *cluster) {
			k.register(RegisterRequest{Broker: testBroker(3, 77)})
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: k.table.Offset(), Full: true})
		}, brokerIDs(1, 2)},
		{"a broker whose disk has space again gets a replica", 2, func(k *cluster) {
			k.register(RegisterRequest{Broker: testBroker(3, 77)})
			k.heartbeat(HeartbeatRequest{Broker: 3, Epoch: k.brokerEpoch(3), Applied: k.table.Offset(), Full: true})
			k.sendCaughtUpHeartbeat(3)
		}, brokerIDs(1, 2, 3)},
		{"a broker that dies before it catches up does not block other additions", 1, func(k *cluster) {
			k.startBroker(2)
			k.killBrokers(2)
			k.startBroker(3)
			k.addAllOffsetsReplicasToISR()
		}, brokerIDs(1, 2, 3)},
	} {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, tt.begin)
			k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
			tt.then(k)
			require.ElementsMatch(t, tt.want, k.offsetsTopicReplicas())
			k.checkIdleInvariants()
		})
	}
}

// With two data brokers and a voter-only broker, either data broker may be lost. An earlier release
// set a MinISR that required both.
func TestOffsetsTopicHasMinISROneWithTwoBrokers(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	id := k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
	require.Equal(t, 1, k.offsetsTopic().Config.MinISR)
	old := k.offsetsTopic().Config
	old.MinISR = 2
	k.commitRecords([]partition.Record{partition.ChangeTopic{Topic: id.Topic, Expect: k.offsetsTopic().Config, Config: old}})
	for len(k.proposedRecords) > 0 {
		k.commitProposal()
	}
	require.Equal(t, 1, k.offsetsTopic().Config.MinISR)
	k.killBrokers(1)
	require.Equal(t, brokerIDs(2), k.partitionState(id).ISR)
	require.Equal(t, 1, k.table.MinISR(id))
	entries := k.committedEntryCount
	k.stepController(Tick{})
	require.Equal(t, entries, k.committedEntryCount, "the controller proposes nothing more")
}

func TestOffsetsTopicSpreadsNewReplicas(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
	k.holdProposals = true
	k.register(RegisterRequest{Broker: testBroker(3, 1)})
	k.register(RegisterRequest{Broker: testBroker(4, 1)})
	for len(k.proposedRecords) > 0 {
		k.commitProposal()
	}
	k.register(RegisterRequest{Broker: testBroker(9, 1)}) // so that both are unfenced in one entry
	k.sendCaughtUpHeartbeat(3)
	k.sendCaughtUpHeartbeat(4)
	k.holdProposals = false
	k.stepController(Tick{})
	load := map[partition.BrokerID]int{}
	for _, s := range k.offsetsTopic().Partitions {
		require.Len(t, s.Replicas, 3)
		for _, b := range s.Replicas {
			load[b]++
		}
	}
	require.Equal(t, map[partition.BrokerID]int{1: 8, 2: 8, 3: 4, 4: 4}, load)
}

func TestAddedReplicasPreferUnusedRacks(t *testing.T) {
	brokers := []partition.Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "a"}, {ID: 3, Rack: "b"}, {ID: 4, Rack: "c"}}
	load := map[partition.BrokerID]int{1: 1, 3: 5, 4: 5}
	require.Equal(t, brokerIDs(1, 3, 4), extendReplicas(brokerIDs(1), 3, brokers, load))
	require.Equal(t, brokerIDs(1, 3, 4, 2), extendReplicas(brokerIDs(1), 9, brokers, load))
}
