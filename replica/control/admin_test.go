package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

func (k *cluster) transferLeadership(id partition.ID, to partition.BrokerID) any {
	return k.sendRequest(partition.TransferRequest{ID: id, To: to})
}

func (k *cluster) reassign(id partition.ID, to ...partition.BrokerID) any {
	return k.sendRequest(partition.ReassignRequest{ID: id, Replicas: to})
}

func (k *cluster) alterTopic(id partition.ID, cfg partition.TopicConfig) any {
	return k.sendRequest(partition.AlterTopicRequest{Topic: id.Topic, Config: cfg})
}

func (k *cluster) deleteTopic(req partition.DeleteTopicRequest) any {
	return k.sendRequest(req)
}

func (k *cluster) addPartitions(id partition.ID, total int) any {
	return k.sendRequest(partition.AddPartitionsRequest{Topic: id.Topic, Total: total})
}

// successResponse returns the response to an admin request that has succeeded.
func (k *cluster) successResponse() partition.ChangeResponse {
	return partition.ChangeResponse{Offset: k.metadataOffset}
}

func rejectionResponse(code partition.Code, text string) partition.ChangeResponse {
	return partition.ChangeResponse{Code: code, Text: text}
}

// Each case starts from five active brokers and a partition with replicas 1 2 3,
// MinISR 2, led by broker 1.
func TestAdminRequestsAreValidatedAndApplied(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State // the final state
	}{{
		name: "transfer moves leadership to the named replica in a new epoch",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.transferLeadership(id, 3))
			entries := k.committedEntryCount
			require.Equal(t, k.successResponse(), k.transferLeadership(id, 3), "a repeated request succeeds")
			require.Equal(t, entries, k.committedEntryCount)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 3, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "transfer to broker zero selects the preferred leader",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.transferLeadership(id, 3)
			require.Equal(t, partition.OK, k.transferLeadership(id, 0).(partition.ChangeResponse).Code)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1, Epoch: 2, PartitionEpoch: 2},
	}, {
		name: "restarted preferred leader does not regain leadership automatically",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(1)
			k.startBroker(1)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "transfer rejects an out-of-sync, fenced or non-replica broker",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "broker 3 is not in sync"), k.transferLeadership(id, 3))
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "broker 4 keeps no copy of it"), k.transferLeadership(id, 4))
			k.killBrokers(3)
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "broker 3 is fenced"), k.transferLeadership(id, 3))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "unknown topic or partition is rejected, with NotController if the sender is ahead",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, rejectionResponse(partition.UnknownTopic, ""), k.transferLeadership(partition.ID{Topic: uuid(1)}, 1))
			require.Equal(t, rejectionResponse(partition.UnknownPartition, ""), k.transferLeadership(partition.ID{Topic: id.Topic, Partition: 7}, 1))
			got := k.sendRequest(partition.TransferRequest{Seen: k.metadataOffset + 1, ID: partition.ID{Topic: uuid(1)}})
			require.Equal(t, rejectionResponse(partition.NotController, ""), got)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "reassignment starts with old and new replicas and an unchanged ISR",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.reassign(id, 4, 5, 1))
			entries := k.committedEntryCount
			require.Equal(t, k.successResponse(), k.reassign(id, 4, 5, 1), "a repeated request succeeds")
			require.Equal(t, entries, k.committedEntryCount)
		},
		want: state{Replicas: brokerIDs(4, 5, 1, 2, 3), Origin: brokerIDs(1, 2, 3), Target: brokerIDs(4, 5, 1), ISR: brokerIDs(1, 2, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		// KAFKA-9212: the leader epoch after a reassignment comes from the single record that all
		// brokers read.
		name: "ISR proposal that completes a reassignment and removes the leader gets NewLeaderElected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.reassign(id, 4, 5)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3, 4))
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3, 4, 5)))
		},
		want: state{Replicas: brokerIDs(4, 5), ISR: brokerIDs(4, 5), Leader: 4, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "reassignment completes although a removed replica is fenced",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.reassign(id, 1, 2, 4)
			k.killBrokers(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NewLeaderElected}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 4)))
		},
		want: state{Replicas: brokerIDs(1, 2, 4), ISR: brokerIDs(1, 2, 4), Leader: 1, Epoch: 1, PartitionEpoch: 3},
	}, {
		name: "second reassignment replaces the first",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.reassign(id, 4, 1)
			k.reassign(id, 1, 2, 5)
		},
		want: state{Replicas: brokerIDs(1, 2, 5, 4, 3), Origin: brokerIDs(1, 2, 3), Target: brokerIDs(1, 2, 5), ISR: brokerIDs(1, 2, 3), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "cancelled reassignment restores the original replica order",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.reassign(id, 4, 3, 1)
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.reassign(id))
			require.Equal(t, k.successResponse(), k.reassign(id), "a repeated request succeeds")
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1, Epoch: 1, PartitionEpoch: 2},
	}, {
		name: "cancellation is rejected if too few original replicas are in sync",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.reassign(id, 4, 5, 1)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3, 4))
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 4))
			require.Equal(t, rejectionResponse(partition.NotEnoughReplicas, "of [1 2 3], its replicas before, [1 4] are in sync; MinISR is 2"), k.reassign(id))
		},
		want: state{Replicas: brokerIDs(4, 5, 1, 2, 3), Origin: brokerIDs(1, 2, 3), Target: brokerIDs(4, 5, 1), ISR: brokerIDs(1, 4), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "invalid reassignment targets are rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, rejectionResponse(partition.InvalidReplicas, "broker 1 is named twice"), k.reassign(id, 1, 1))
			require.Equal(t, rejectionResponse(partition.InvalidReplicas, "broker 9 is not registered"), k.reassign(id, 1, 9))
			require.Equal(t, rejectionResponse(partition.InvalidReplicas, "1 replicas cannot keep MinISR, which is 2: lower that first"), k.reassign(id, 1))
			voter := testBroker(9, 1)
			voter.VoterOnly = true
			k.register(RegisterRequest{Broker: voter})
			require.Equal(t, rejectionResponse(partition.InvalidReplicas, "broker 9 keeps no copies"), k.reassign(id, 1, 9))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		// KAFKA-16540: the ELR is valid only under the MinISR with which it was built.
		name: "changing MinISR clears the ELR",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			k.killBrokers(2)
			require.Equal(t, brokerIDs(2), k.partitionState(id).ELR)
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.alterTopic(id, partition.TopicConfig{MinISR: 1}))
			require.Equal(t, k.successResponse(), k.alterTopic(id, partition.TopicConfig{MinISR: 1}), "a repeated request succeeds")
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "MinISR is not raised above the ISR size",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			require.Equal(t, rejectionResponse(partition.NotEnoughReplicas, "MinISR of 3: partition 0 has [1 2] in sync"), k.alterTopic(id, partition.TopicConfig{MinISR: 3}))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "other configuration changes leave partitions alone, and invalid ones are rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.alterTopic(id, partition.TopicConfig{Retention: -1}))
			require.Equal(t, partition.InvalidTopic, k.alterTopic(id, partition.TopicConfig{Durability: partition.Unsynced}).(partition.ChangeResponse).Code)
			require.Equal(t, partition.InvalidTopic, k.alterTopic(id, partition.TopicConfig{MinISR: 4}).(partition.ChangeResponse).Code)
			require.Equal(t, partition.OK, k.alterTopic(id, partition.TopicConfig{Compact: true}).(partition.ChangeResponse).Code)
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "added partitions are balanced with the existing ones",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.addPartitions(id, 5))
			require.Equal(t, k.successResponse(), k.addPartitions(id, 5), "a repeated request succeeds")
			topic, _ := k.table.TopicByID(id.Topic)
			require.Equal(t, 5, topic.Config.Partitions)
			leads, holds := map[partition.BrokerID]int{}, map[partition.BrokerID]int{}
			for _, s := range topic.Partitions {
				leads[s.Leader]++
				for _, b := range s.Replicas {
					holds[b]++
				}
			}
			require.Equal(t, map[partition.BrokerID]int{1: 1, 2: 1, 3: 1, 4: 1, 5: 1}, leads)
			require.Equal(t, map[partition.BrokerID]int{1: 3, 2: 3, 3: 3, 4: 3, 5: 3}, holds)
			require.Equal(t, rejectionResponse(partition.InvalidTopic, "it has 5 partitions, and they cannot be taken away"), k.addPartitions(id, 4))
		},
		want: state{Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(1, 2, 3), Leader: 1},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 5)
			id := k.createTopic(partition.TopicConfig{Name: "rides"})
			if s := k.partitionState(id); s.Leader != 1 {
				require.Equal(t, partition.OK, k.reassign(id, 1, 2, 3).(partition.ChangeResponse).Code)
			}
			tt.run(t, k, id)
			require.Equal(t, tt.want, k.partitionState(id))
			k.checkIdleInvariants()
		})
	}
}

// KIP-516, KAFKA-9539: a topic is identified by its ID. Requests for a deleted topic do not affect
// a new topic of the same name.
func TestDeleteTopicDoesNotAffectNewTopicOfSameName(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	old := k.createTopic(partition.TopicConfig{Name: "rides"})
	late := k.newAlterISRRequest(old, 1, 2)
	require.Equal(t, partition.ChangeResponse{Offset: k.metadataOffset + 1}, k.deleteTopic(partition.DeleteTopicRequest{Name: "rides"}))
	require.Equal(t, rejectionResponse(partition.UnknownTopic, ""), k.deleteTopic(partition.DeleteTopicRequest{Name: "rides"}))
	require.Equal(t, k.successResponse(), k.deleteTopic(partition.DeleteTopicRequest{Name: "rides", Topic: old.Topic}), "a retry by ID succeeds")

	recreated := k.createTopic(partition.TopicConfig{Name: "rides"})
	require.NotEqual(t, old, recreated)
	before := k.partitionState(recreated)
	require.Equal(t, k.successResponse(), k.deleteTopic(partition.DeleteTopicRequest{Name: "rides", Topic: old.Topic}))
	require.Equal(t, replica.AlterISRAnswer{Code: partition.NotController}, k.sendAlterISR(late))
	require.Equal(t, before, k.partitionState(recreated))

	internal := k.createTopic(partition.TopicConfig{Name: OffsetsTopic})
	for _, got := range []any{
		k.deleteTopic(partition.DeleteTopicRequest{Name: OffsetsTopic}), k.addPartitions(internal, 9), k.alterTopic(internal, partition.TopicConfig{MinISR: 1}),
	} {
		require.Equal(t, rejectionResponse(partition.InvalidTopic, internalTopicErrorText), got)
	}
}

// Requests that arrive while an entry is in flight are evaluated against that entry's result.
func TestConcurrentChangesToOneTopicAreSerialized(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Partitions: 2})
	k.holdProposals = true
	k.register(RegisterRequest{Broker: testBroker(9, 1)}) // puts an entry in flight
	k.alterTopic(id, partition.TopicConfig{MinISR: 1})
	k.reassign(id, 2, 3, 1)
	k.addPartitions(id, 3)
	k.deleteTopic(partition.DeleteTopicRequest{Name: "rides"})
	last := k.lastRequestID
	for n := 0; len(k.proposedRecords) > 0; n++ {
		require.Less(t, n, 10)
		k.commitProposal()
	}
	for token := last - 3; token <= last; token++ {
		require.Contains(t, k.replies, token)
	}
	_, there := k.table.Topic("rides")
	require.False(t, there)
}

// A topic that was created on one broker grows by reassignments. Its configuration follows, so
// that MinISR can rise and new partitions have as many replicas.
func TestReplicationFactorFollowsReassignments(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Partitions: 2, Replicas: 1})
	config := func() partition.TopicConfig {
		topic, _ := k.table.TopicByID(id.Topic)
		return topic.Config
	}
	second := partition.ID{Topic: id.Topic, Partition: 1}
	for _, at := range []partition.ID{id, second} {
		require.Equal(t, 1, config().Replicas, "the other partition still has one")
		k.reassign(at, 1, 2, 3)
		require.Equal(t, 1, config().Replicas, "the reassignment is not complete yet")
		k.sendAlterISR(k.newAlterISRRequest(at, 1, 2, 3))
	}
	require.Equal(t, 3, config().Replicas)
	require.Equal(t, partition.OK, k.alterTopic(id, partition.TopicConfig{MinISR: 2}).(partition.ChangeResponse).Code)
	require.Equal(t, partition.OK, k.addPartitions(id, 3).(partition.ChangeResponse).Code)
	require.Len(t, k.partitionState(partition.ID{Topic: id.Topic, Partition: 2}).Replicas, 3)

	// A replica count that is too low for the topic's durability is not copied to the
	// configuration.
	id = k.createTopic(partition.TopicConfig{Name: "fast", Durability: partition.Replicated})
	k.reassign(id, 1, 2)
	require.Equal(t, brokerIDs(1, 2), k.partitionState(id).Replicas)
	require.Equal(t, 3, config().Replicas)
}
