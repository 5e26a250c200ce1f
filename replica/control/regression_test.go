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
	k := withBrokers(t, 3)
	id := k.create(partition.TopicConfig{Name: "rides"})
	k.events = nil
	k.holdProposals = true
	k.kill(2)
	require.Empty(t, k.events, "the entry is only proposed")
	k.pending = slices.Repeat([]partition.Record{partition.ChangeBroker{ID: 99}}, len(k.pending)) // records that the table will skip
	k.apply()
	require.Empty(t, k.events)
	k.now = k.now.Add(proposalBackoff)
	k.holdProposals = false
	k.step(Tick{})
	require.Equal(t, []Event{
		{Kind: FencedBroken, Broker: 2, Epoch: k.epoch(2)}, {Kind: ISRShrunk, Broker: 1, Partition: id},
	}, k.events)
	k.events = nil
	k.kill(1)
	k.kill(3)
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
			k.mustPropose(k.alterISR(id, 1, 2))
			k.mustPropose(k.alterISR(id, 1, 2, 3))
			k.kill(3)
		},
		want: partition.State{ISR: ids(1, 2), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "KIP-497: a stale ISR proposal does not undo the controller's change",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			late := k.alterISR(id, 1, 2)
			k.kill(2)
			k.start(2)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StalePartitionEpoch}, k.propose(late))
		},
		want: partition.State{ISR: ids(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "KAFKA-14139, KIP-903: a wiped broker does not join the ISR on fetches of its previous incarnation",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			late := k.alterISR(id, 1, 2, 3)
			wiped := broker(3, 1)
			wiped.Directory = uuid(999)
			k.kill(3)
			k.restart(RegisterRequest{Broker: wiped})
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.propose(late))
		},
		want: partition.State{ISR: ids(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "KIP-966: the last ISR member is not preferred after it loses its page cache",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.kill(1, 2, 3)
			k.restart(RegisterRequest{Broker: broker(3, 1), Suspect: []partition.ID{id}})
			require.Equal(t, partition.NoBroker, k.state(id).Leader)
			k.start(2)
			k.elapse(defaultSession)
		},
		want: partition.State{ISR: ids(2), LastKnownELR: ids(3), Leader: 2, Epoch: 4, PartitionEpoch: 5},
	}, {
		name: "Samsa: a late ISR record is skipped after its new member was fenced and restarted",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.mustPropose(k.alterISR(id, 1, 2))
			k.holdProposals = true
			k.propose(k.alterISR(id, 1, 2, 3))
			late := k.pending
			k.pending = nil
			k.step(Dropped{})
			k.holdProposals = false
			k.now = k.now.Add(proposalBackoff)
			k.kill(3)
			k.start(3)
			before := k.state(id)
			k.commit(late)
			require.Equal(t, before, k.state(id), "the record names the member's broker epoch")
		},
		want: partition.State{ISR: ids(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "Samsa: the partition recovers without loss after all brokers stop at once",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.kill(1, 2, 3)
			k.start(3)
			k.start(2)
			k.start(1)
			k.reportLogEnd(id, LogEnd{End: 7}, 2)
			k.reportLogEnd(id, LogEnd{End: 8}, 3)
		},
		want: partition.State{ISR: ids(3), ELR: ids(2), Leader: 3, Epoch: 4, PartitionEpoch: 4},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			id := k.create(partition.TopicConfig{Name: "rides"})
			tt.run(t, k, id)
			tt.want.Replicas = ids(1, 2, 3)
			require.Equal(t, tt.want, k.state(id))
			k.checkQuiescent()
		})
	}
}
