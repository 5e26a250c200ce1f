package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// Each case starts from three active brokers and a topic of one partition with
// three replicas and MinISR 2, led by broker 1.
func TestControllerElectsLeadersAndUpdatesISROnBrokerChanges(t *testing.T) {
	type state = partition.State
	tests := []struct {
		name string
		run  func(t *testing.T, k *cluster, id partition.ID)
		want partition.State // the final state, without Replicas
	}{{
		name: "new partition is led by its first replica, with all in the ISR",
		run:  func(*testing.T, *cluster, partition.ID) {},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "fenced follower leaves the ISR",
		run:  func(_ *testing.T, k *cluster, _ partition.ID) { k.killBrokers(3) },
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "fenced leader is replaced by the next replica in the ISR",
		run:  func(_ *testing.T, k *cluster, _ partition.ID) { k.killBrokers(1) },
		want: state{ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "replica that leaves an ISR below MinISR joins the ELR",
		run:  func(_ *testing.T, k *cluster, _ partition.ID) { k.killBrokers(1, 2) },
		want: state{ISR: brokerIDs(3), ELR: brokerIDs(2), Leader: 3, Epoch: 2, PartitionEpoch: 2},
	}, {
		name: "partition has no leader when all replicas are fenced",
		run:  func(_ *testing.T, k *cluster, _ partition.ID) { k.killBrokers(1, 2, 3) },
		want: state{ELR: brokerIDs(2, 3), Epoch: 3, PartitionEpoch: 3},
	}, {
		name: "replica outside ISR and ELR is not elected",
		run: func(_ *testing.T, k *cluster, _ partition.ID) {
			k.killBrokers(1, 2, 3)
			k.startBroker(1)
		},
		want: state{ELR: brokerIDs(2, 3), Epoch: 3, PartitionEpoch: 3},
	}, {
		name: "member of the ELR is elected when it comes back",
		run: func(_ *testing.T, k *cluster, _ partition.ID) {
			k.killBrokers(1, 2, 3)
			k.startBroker(2)
			k.advanceClock(defaultSessionTimeout)
		},
		want: state{ISR: brokerIDs(2), ELR: brokerIDs(3), Leader: 2, Epoch: 4, PartitionEpoch: 4},
	}, {
		name: "restarted leader loses its leadership",
		run:  func(_ *testing.T, k *cluster, _ partition.ID) { k.startBroker(1) },
		want: state{ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "suspect replica leaves the ELR in the entry of its registration",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(1, 2, 3)
			k.restartBroker(RegisterRequest{Broker: testBroker(2, 1), Suspect: []partition.ID{id}})
		},
		want: state{ELR: brokerIDs(3), LastKnownELR: brokerIDs(2), Epoch: 3, PartitionEpoch: 4},
	}, {
		name: "replica in another directory is suspect",
		run: func(_ *testing.T, k *cluster, _ partition.ID) {
			k.killBrokers(1, 2, 3)
			b := testBroker(2, 1)
			b.Directory = uuid(999)
			k.restartBroker(RegisterRequest{Broker: b, PrevEpoch: k.brokerEpoch(2)})
		},
		want: state{ELR: brokerIDs(3), LastKnownELR: brokerIDs(2), Epoch: 3, PartitionEpoch: 4},
	}, {
		name: "suspect partition is ignored if the broker is not a replica",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			k.restartBroker(RegisterRequest{Broker: testBroker(4, 1), Suspect: []partition.ID{id, {Topic: uuid(1)}}})
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "leader that registers again as suspect is replaced",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			k.restartBroker(RegisterRequest{Broker: testBroker(1, 1), Suspect: []partition.ID{id}})
		},
		want: state{ISR: brokerIDs(2, 3), Leader: 2, Epoch: 2, PartitionEpoch: 2},
	}, {
		name: "leader shrinks the ISR",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 3))
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "ISR expansion to MinISR clears the ELR",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(2, 3)
			k.startBroker(3)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 3))
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "repeated proposal gets the state that the first one produced",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			req := k.newAlterISRRequest(id, 1, 3)
			k.mustAlterISR(req)
			entries := k.committedEntryCount
			require.Equal(t, replica.AlterISRAnswer{State: k.partitionState(id)}, k.sendAlterISR(req))
			require.Equal(t, entries, k.committedEntryCount)
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "equal ISR is a success that changes nothing",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			require.Equal(t, replica.AlterISRAnswer{State: k.partitionState(id)}, k.sendAlterISR(k.newAlterISRRequest(id, 3, 1, 2)))
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "proposal on an older partition epoch is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			req := k.newAlterISRRequest(id, 1, 2)
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 3))
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StalePartitionEpoch}, k.sendAlterISR(req))
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "second proposal waits for the first and is evaluated against its result",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.holdProposals = true
			one, other := k.newAlterISRRequest(id, 1, 3), k.newAlterISRRequest(id, 1, 2)
			k.sendAlterISR(one)
			require.Nil(t, k.sendAlterISR(other))
			k.holdProposals = false
			k.commitProposal()
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StalePartitionEpoch}, k.replies[k.lastRequestID])
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "proposal with a fenced member is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3)))
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "proposal that names a member's dead incarnation is rejected (I10)",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			req := k.newAlterISRRequest(id, 1, 2, 3)
			k.startBroker(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(req))
			req.PartitionEpoch, req.ISR[2].Epoch = 2, partition.UnknownBrokerEpoch
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(req))
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 3},
	}, {
		name: "proposal rejected for an ineligible member stays rejected when the member returns",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			req := k.newAlterISRRequest(id, 1, 2, 3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.sendAlterISR(req))
			k.sendCaughtUpHeartbeat(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StalePartitionEpoch}, k.sendAlterISR(req))
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "current member may be named without its broker epoch",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			req := k.newAlterISRRequest(id, 1, 3)
			req.ISR[1].Epoch = partition.UnknownBrokerEpoch
			k.mustAlterISR(req)
		},
		want: state{ISR: brokerIDs(1, 3), Leader: 1, PartitionEpoch: 1},
	}, {
		name: "member that is fenced while the proposal waits does not join",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.killBrokers(3)
			k.startBroker(3)
			k.holdProposals = true
			k.register(RegisterRequest{Broker: testBroker(9, 1)}) // puts an entry in flight
			k.sendAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
			token := k.lastRequestID
			k.holdProposals = false
			k.killBrokers(3)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.IneligibleReplica}, k.replies[token])
		},
		want: state{ISR: brokerIDs(1, 2), Leader: 1, PartitionEpoch: 2},
	}, {
		name: "proposal of a deposed leader is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			req := k.newAlterISRRequest(id, 1)
			k.killBrokers(1)
			k.sendCaughtUpHeartbeat(1)
			require.Equal(t, replica.AlterISRAnswer{Code: partition.FencedEpoch}, k.sendAlterISR(req))
			req.Epoch++
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NotLeader}, k.sendAlterISR(req))
		},
		want: state{ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1},
	}, {
		name: "proposal of a leader's dead incarnation is rejected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			req := k.newAlterISRRequest(id, 1)
			req.BrokerEpoch--
			require.Equal(t, replica.AlterISRAnswer{Code: partition.StaleBroker}, k.sendAlterISR(req))
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "proposal with newer metadata than the controller gets NotController",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			future := k.newAlterISRRequest(id, 1)
			for _, mutate := range []func(*replica.AlterISR){
				func(a *replica.AlterISR) { a.Epoch++ },
				func(a *replica.AlterISR) { a.PartitionEpoch++ },
				func(a *replica.AlterISR) { a.BrokerEpoch = 1000 },
				func(a *replica.AlterISR) { a.ID.Topic = uuid(1) },
			} {
				req := future
				mutate(&req)
				require.Equal(t, replica.AlterISRAnswer{Code: partition.NotController}, k.sendAlterISR(req))
			}
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "proposal without the leader, with a non-replica or with a duplicate is malformed",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.startBroker(4)
			for _, isr := range [][]partition.BrokerID{nil, brokerIDs(2, 3), brokerIDs(1, 4), brokerIDs(1, 2, 2)} {
				require.Equal(t, replica.AlterISRAnswer{Code: partition.Malformed}, k.sendAlterISR(k.newAlterISRRequest(id, isr...)))
			}
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}, {
		name: "proposal that keeps being skipped fails with NotAttempted",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			k.holdProposals = true
			k.sendAlterISR(k.newAlterISRRequest(id, 1))
			for range maxProposalAttempts {
				require.NotEmpty(t, k.proposedRecords)
				k.proposedRecords = []partition.Record{partition.ChangeBroker{ID: 99}} // a record that the table will skip
				k.commitProposal()
				k.now = k.now.Add(proposalBackoff)
				k.stepController(Tick{})
			}
			require.Equal(t, replica.AlterISRAnswer{Code: partition.NotAttempted}, k.replies[k.lastRequestID])
			require.Empty(t, k.proposedRecords)
		},
		want: state{ISR: brokerIDs(1, 2, 3), Leader: 1},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides"})
			require.Equal(t, brokerIDs(1, 2, 3), k.partitionState(id).Replicas)
			tt.run(t, k, id)
			tt.want.Replicas = brokerIDs(1, 2, 3)
			require.Equal(t, tt.want, k.partitionState(id))
			if !k.holdProposals {
				k.checkIdleInvariants()
			}
		})
	}
}

// The previous controller fenced a partition's leader and died before it elected another.
func TestNewControllerCompletesInterruptedFailover(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	k.stepController(Resign{})
	k.commitRecords([]partition.Record{partition.ChangeBroker{ID: 1, Epoch: k.brokerEpoch(1), Fenced: true}})
	k.holdProposals = true
	k.stepController(Lead{})
	require.Len(t, k.proposedRecords, 1)
	k.proposedRecords = nil
	k.stepController(Dropped{})
	k.holdProposals = false
	k.now = k.now.Add(proposalBackoff)
	k.stepController(Tick{})
	require.Equal(t, partition.State{
		Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(2, 3), Leader: 2, Epoch: 1, PartitionEpoch: 1,
	}, k.partitionState(id))
	k.checkIdleInvariants()
}

// An unclean shutdown may lose the page cache.
func TestUncleanShutdownRemovesUnsyncedReplicaFromELR(t *testing.T) {
	tests := []struct {
		name       string
		durability partition.Durability
		clean      bool
		want       []partition.BrokerID // the expected ELR
	}{
		{"Synced replica keeps its place", partition.Synced, false, brokerIDs(2, 3)},
		{"Replicated replica is suspect", partition.Replicated, false, brokerIDs(3)},
		{"Unsynced replica is suspect", partition.Unsynced, false, brokerIDs(3)},
		{"Replicated replica keeps its place after a clean stop", partition.Replicated, true, brokerIDs(2, 3)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides", Durability: tt.durability})
			k.killBrokers(1, 2, 3)
			req := RegisterRequest{Broker: testBroker(2, 1), PrevEpoch: k.brokerEpoch(2)}
			if !tt.clean {
				req.PrevEpoch--
			}
			k.register(req)
			require.Equal(t, tt.want, k.partitionState(id).ELR)
			k.checkIdleInvariants()
		})
	}
}
