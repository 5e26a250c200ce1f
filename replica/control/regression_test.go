package control

import (
	"slices"
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// A record that is proposed but then skipped, because its precondition fails, produces no event.
func TestEventsAreReportedOnlyForAppliedRecords(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	k.events = nil
	k.holdProposals = true
	k.killBrokers(2)
	require.Empty(t, k.events, "the entry is only proposed")
	k.proposedRecords = slices.Repeat([]partition.Record{partition.ChangeBroker{ID: 99}}, len(k.proposedRecords)) // records that the table will skip
	k.commitProposal()
	require.Empty(t, k.events)
	k.now = k.now.Add(proposalBackoff)
	k.holdProposals = false
	k.stepController(Tick{})
	require.Equal(t, []Event{
		{Kind: FencedBroken, Broker: 2, Epoch: k.brokerEpoch(2)}, {Kind: ISRShrunk, Broker: 1, Partition: id},
	}, k.events)
	k.events = nil
	k.killBrokers(1)
	k.killBrokers(3)
	var kinds []EventKind
	for _, e := range k.events {
		kinds = append(kinds, e.Kind)
	}
	require.Equal(t, []EventKind{FencedBroken, ISRShrunk, LeaderChanged, FencedBroken, ISRShrunk, PartitionOffline}, kinds)
}

// These are known replication bugs that the controller must prevent and that no other test covers.
func TestKnownReplicationBugsArePrevented(t *testing.T) {
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State // the final state, without Replicas
	}{{
		name: "KAFKA-15021: an ISR change alone does not raise the leader epoch",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
			k.killBrokers(3)
		},
		want: partition.State{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "KIP-497: a stale ISR proposal does not undo the controller's change",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			late := k.newAlterISRRequest(id, 1, 2)
			k.killBrokers(2)
			k.startBroker(2)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StalePartitionEpoch}, k.sendAlterISR(late))
		},
		want: partition.State{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "KAFKA-14139, KIP-903: a wiped broker does not join the ISR on fetches of its previous incarnation",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			late := k.newAlterISRRequest(id, 1, 2, 3)
			wiped := testBroker(3, 1)
			wiped.Directory = uuid(999)
			k.killBrokers(3)
			k.restartBroker(RegisterRequest{Broker: wiped})
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(late))
		},
		want: partition.State{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "KIP-966: the last ISR member is not preferred after it loses its page cache",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(1, 2, 3)
			k.restartBroker(RegisterRequest{Broker: testBroker(3, 1), Suspect: []partition.ID{id}})
			require.Equal(t, partition.NoBroker, k.partitionState(id).Leader)
			k.startBroker(2)
			k.advanceClock(defaultSessionTimeout)
		},
		want: partition.State{ISR: brokerIDs(2), LastKnownELR: brokerIDs(3), Leader: 2, Epoch: 4, PartitionEpoch: 5},
	}, {
		name: "Samsa: a late ISR record is skipped after its new member was fenced and restarted",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.holdProposals = true
			k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
			late := k.proposedRecords
			k.proposedRecords = nil
			k.stepController(Dropped{})
			k.holdProposals = false
			k.now = k.now.Add(proposalBackoff)
			k.killBrokers(3)
			k.startBroker(3)
			before := k.partitionState(id)
			k.commitRecords(late)
			require.Equal(t, before, k.partitionState(id), "the record names the member's broker epoch")
		},
		want: partition.State{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "Samsa: the partition recovers without loss after all brokers stop at once",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(1, 2, 3)
			k.startBroker(3)
			k.startBroker(2)
			k.startBroker(1)
			k.reportLogEnd(id, LogEnd{End: 7}, 2)
			k.reportLogEnd(id, LogEnd{End: 8}, 3)
		},
		want: partition.State{ISR: brokerIDs(3), ELR: brokerIDs(2), Leader: 3, Epoch: 4, PartitionEpoch: 4},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides"})
			tt.run(t, k, id)
			tt.want.Replicas = brokerIDs(1, 2, 3)
			require.Equal(t, tt.want, k.partitionState(id))
			k.checkIdleInvariants()
		})
	}
}
