package control

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
)

func TestCreateTopicAppliesDefaultsAndRejectsInvalidConfig(t *testing.T) {
	type config = partition.TopicConfig
	type resp = partition.CreateTopicResponse
	taken := uuid(1)
	tests := []struct {
		name   string
		config config
		fenced []partition.BrokerID
		want   resp   // the expected response if no topic is created
		made   config // the expected settings of the new topic; zero fields match anything
	}{{
		name:   "zero fields get their defaults",
		config: config{Name: "rides"},
		made:   config{Name: "rides", Partitions: 1, Replicas: 3, MinISR: 2, RetentionBytes: -1},
	}, {
		name:   "explicit settings are kept",
		config: config{Name: "rides", Partitions: 7, Replicas: 2, MinISR: 1, Durability: partition.Unsynced},
		made:   config{Name: "rides", Partitions: 7, Replicas: 2, MinISR: 1, Durability: partition.Unsynced},
	}, {
		name:   "same configuration again is a success",
		config: config{Name: "taken", Partitions: 2},
		want:   resp{Topic: taken, Offset: 10},
	}, {
		name:   "zero fields match anything",
		config: config{Name: "taken"},
		want:   resp{Topic: taken, Offset: 10},
	}, {
		name:   "different configuration is rejected",
		config: config{Name: "taken", Partitions: 3},
		want: resp{Code: partition.TopicExists, Topic: taken, Offset: 10,
			Text: "Partitions is 2, not 3 (add partitions with Client.AddPartitions)"},
	}, {
		name:   "name that differs only by case is rejected",
		config: config{Name: "Taken"},
		want:   resp{Code: partition.InvalidTopic, Text: `name "Taken" differs from topic "taken" by case alone`},
	}, {
		name:   "more replicas than brokers are rejected",
		config: config{Name: "rides", Replicas: 5},
		want:   resp{Code: partition.InvalidReplicas, Text: "5 replicas wanted; registered brokers: 4"},
	}, {
		name:   "invalid configuration is rejected",
		config: config{Name: "rides", Partitions: -1},
		want:   resp{Code: partition.InvalidTopic, Text: "Partitions is -1; it may be 1 to 10000"},
	}, {
		name:   "fenced brokers count as registered, and replicas on them are out of the ISR",
		config: config{Name: "rides", Replicas: 3},
		fenced: brokerIDs(2, 3),
		made:   config{Name: "rides", Replicas: 3, MinISR: 2},
	}, {
		name:   "partition without an active replica is rejected",
		config: config{Name: "rides", Partitions: 12, Replicas: 2},
		fenced: brokerIDs(1, 2, 3, 4),
		want:   resp{Code: partition.InvalidReplicas, Text: "no active broker for one of the partitions"},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 4)
			k.sendRequest(CreateTopic{Config: config{Name: "taken", Partitions: 2}, Topic: taken})
			k.killBrokers(tt.fenced...)
			topic := uuid(2)
			got := k.sendRequest(CreateTopic{Config: tt.config, Topic: topic})
			if tt.made.Name == "" {
				require.Equal(t, tt.want, got)
				return
			}
			require.Equal(t, resp{Topic: topic, Offset: k.metadataOffset}, got)
			made, ok := k.table.TopicByID(topic)
			require.True(t, ok)
			require.True(t, made.Config.Matches(tt.made), "%+v", made.Config)
			require.Len(t, made.Partitions, made.Config.Partitions)
			for _, s := range made.Partitions {
				require.Len(t, s.Replicas, made.Config.Replicas)
				require.Contains(t, s.ISR, s.Leader)
			}
			k.checkIdleInvariants()
		})
	}
}

func TestConcurrentCreatesOfSameNameYieldOneTopic(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	k.holdProposals = true
	k.register(RegisterRequest{Broker: testBroker(9, 1)}) // puts an entry in flight
	for i, name := range []string{"rides", "rides", "Rides", "other"} {
		k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: name}, Topic: uuid(i + 1)})
	}
	k.commitProposal()
	require.Len(t, k.proposedRecords, 2) // rides and other
	k.commitProposal()
	require.Empty(t, k.proposedRecords)
	at := k.metadataOffset
	require.Equal(t, partition.CreateTopicResponse{Topic: uuid(1), Offset: at}, k.replies[k.lastRequestID-3])
	require.Equal(t, partition.CreateTopicResponse{Topic: uuid(1), Offset: at}, k.replies[k.lastRequestID-2])
	require.Equal(t, partition.InvalidTopic, k.replies[k.lastRequestID-1].(partition.CreateTopicResponse).Code)
	require.Equal(t, partition.CreateTopicResponse{Topic: uuid(4), Offset: at}, k.replies[k.lastRequestID])
}

func TestDefaultReplicationFactorCountsUnregisteredVoters(t *testing.T) {
	k := newCluster(t)
	k.controller = New(Config{Voters: 3}, k.table)
	k.stepController(Lead{})
	k.startBroker(1)
	got := k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "rides"}, Topic: uuid(1)})
	require.Equal(t, partition.InvalidReplicas, got.(partition.CreateTopicResponse).Code)
	k.startBroker(2)
	k.startBroker(3)
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	require.Len(t, k.partitionState(id).Replicas, 3)
}

// The changes to ten thousand partitions are split into entries of bounded size.
func TestMetadataLogEntrySizeIsBounded(t *testing.T) {
	sample.Heavy(t)
	k := newClusterWithBrokers(t, 3)
	for i := range 4 {
		k.createTopic(partition.TopicConfig{Name: fmt.Sprint("topic", i), Partitions: 2500})
	}
	k.holdProposals = true
	k.killBrokers(1)
	entries := 0
	for ; len(k.proposedRecords) > 0; entries++ {
		require.Less(t, len(partition.EncodeRecords(k.proposedRecords)), 2*maxMetadataEntryBytes)
		k.commitProposal()
	}
	require.Greater(t, entries, 1)
	k.checkIdleInvariants()
}
