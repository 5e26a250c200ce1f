package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Each case starts from a partition with three replicas whose brokers have all died, leaving 2 and
// 3 in the ELR. The brokers then restart with suspect logs, which leaves both ISR and ELR empty.
func TestUncleanRecoveryElectsMostCompleteLogOnceAllCandidatesRespond(t *testing.T) {
	restartSuspect := func(k *cluster, id partition.ID, brokers ...partition.BrokerID) {
		for _, b := range brokers {
			k.restartBroker(RegisterRequest{Broker: testBroker(b, 2000+int(k.metadataOffset)), Suspect: []partition.ID{id}})
		}
	}
	resp := func(k *cluster, b partition.BrokerID, end LogEnd) {
		k.stepController(LogEnds{LogEndsResponse{Broker: b, Epoch: k.brokerEpoch(b), Ends: []LogEnd{end}}})
	}
	elect := func(k *cluster, id partition.ID, to partition.BrokerID) partition.ChangeResponse {
		resp, _ := k.sendRequest(partition.ElectRequest{ID: id, To: to}).(partition.ChangeResponse)
		return resp
	}
	tests := []struct {
		name   string
		run    func(t *testing.T, k *cluster, id partition.ID)
		leader partition.BrokerID
	}{{
		name: "no replica is queried until all candidates are back",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 1, 2)
			require.Empty(t, k.logEndRequests)
		},
	}, {
		name: "all of LastKnownELR is queried once it is back",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			want := []LogEndsRequest{
				{Broker: 2, Epoch: k.brokerEpoch(2), IDs: []partition.ID{id}},
				{Broker: 3, Epoch: k.brokerEpoch(3), IDs: []partition.ID{id}},
			}
			require.Equal(t, want, k.logEndRequests)
			k.stepController(Tick{})
			k.now = k.now.Add(logEndRetryInterval - 1)
			k.stepController(Tick{})
			require.Equal(t, want, k.logEndRequests)
			k.now = k.now.Add(1)
			k.stepController(Tick{})
			require.Equal(t, append(want, want...), k.logEndRequests)
		},
	}, {
		name: "one response of two elects no leader",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 9, End: 9})
		},
	}, {
		name: "the highest end offset wins",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			require.Equal(t, Event{Kind: BalancedElection, Broker: 3, Partition: id}, k.events[len(k.events)-1])
		},
		leader: 3,
	}, {
		name: "a higher epoch wins over a higher end offset",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 1, End: 9})
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
		},
		leader: 2,
	}, {
		name: "a tie goes to the preferred replica",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 8})
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
		},
		leader: 2,
	}, {
		name: "a damaged replica blocks the election",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			resp(k, 2, LogEnd{ID: id, Damaged: true})
		},
	}, {
		name: "a replica is elected once it is no longer damaged",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 8})
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 9, Damaged: true})
			k.logEndRequests = nil
			for range 2 {
				require.Empty(t, k.logEndRequests)
				k.now = k.now.Add(damagedReplicaRetryInterval / 2)
				k.sendCaughtUpHeartbeat(2)
				k.sendCaughtUpHeartbeat(3)
			}
			require.Equal(t, []LogEndsRequest{{Broker: 2, Epoch: k.brokerEpoch(2), IDs: []partition.ID{id}}}, k.logEndRequests)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
		leader: 2,
	}, {
		name: "the response of a dead incarnation is ignored",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			dead := k.brokerEpoch(2)
			restartSuspect(k, id, 2)
			k.stepController(LogEnds{LogEndsResponse{Broker: 2, Epoch: dead, Ends: []LogEnd{{ID: id, LastEpoch: 3, End: 10}}}})
		},
	}, {
		name: "a new incarnation is queried again",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 10})
			answerLater := func() { resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9}) }
			restartSuspect(k, id, 2)
			answerLater()
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 5})
		},
		leader: 3,
	}, {
		name: "the election waits for a candidate that is fenced after responding",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			k.killBrokers(2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
	}, {
		name: "the response of a dead incarnation is dropped when the new one is unfenced",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 10})
			k.killBrokers(2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			restartSuspect(k, id, 2)
			require.Equal(t, partition.NoBroker, k.partitionState(id).Leader)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 5})
		},
		leader: 3,
	}, {
		name: "a new controller term queries again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			k.stepController(Resign{})
			k.logEndRequests = nil
			k.stepController(Lead{})
			require.Len(t, k.logEndRequests, 2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
	}, {
		name: "a rejected unclean election does not end the recovery",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			require.Equal(t, partition.IneligibleReplica, elect(k, id, 1).Code)
			require.Equal(t, partition.IneligibleReplica, elect(k, id, 9).Code)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
		leader: 3,
	}, {
		name: "recovery resumes after an unclean election fails",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 1, 2, 3)
			elect(k, id, 1)
			token := k.lastRequestID
			resp(k, 1, LogEnd{ID: id, Damaged: true, Unusable: true})
			require.Equal(t, partition.IneligibleReplica, k.replies[token].(partition.ChangeResponse).Code)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
		leader: 3,
	}, {
		name: "recovery resumes when the operator's candidate is fenced",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 1, 2, 3)
			elect(k, id, 1)
			token := k.lastRequestID
			k.killBrokers(1)
			require.Equal(t, partition.IneligibleReplica, k.replies[token].(partition.ChangeResponse).Code)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
		leader: 3,
	}, {
		name: "an error response is ignored",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			k.stepController(LogEnds{LogEndsResponse{Code: partition.StaleBroker, Broker: 3, Epoch: k.brokerEpoch(3), Ends: []LogEnd{{ID: id}}}})
		},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides"})
			k.killBrokers(1, 2, 3)
			require.Equal(t, brokerIDs(2, 3), k.partitionState(id).ELR)
			before := k.partitionState(id)
			tt.run(t, k, id)
			s := k.partitionState(id)
			require.Equal(t, tt.leader, s.Leader)
			if tt.leader != partition.NoBroker {
				require.Equal(t, partition.State{
					Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(tt.leader), Leader: tt.leader,
					Epoch: before.Epoch + 1, PartitionEpoch: s.PartitionEpoch, LossyEpoch: before.Epoch + 1,
				}, s)
			}
			k.checkIdleInvariants()
		})
	}
}

func TestSoleReplicaIsReelectedAfterRestart(t *testing.T) {
	k := newClusterWithBrokers(t, 1)
	id := k.createTopic(partition.TopicConfig{Name: "rides"})
	k.killBrokers(1)
	require.Equal(t, partition.State{Replicas: brokerIDs(1), ELR: brokerIDs(1), Epoch: 1, PartitionEpoch: 1}, k.partitionState(id))
	k.startBroker(1)
	require.Equal(t, partition.State{Replicas: brokerIDs(1), ISR: brokerIDs(1), Leader: 1, Epoch: 2, PartitionEpoch: 2}, k.partitionState(id))
}
