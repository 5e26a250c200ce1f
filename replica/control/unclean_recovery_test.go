package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// Each case starts from a partition with three replicas whose brokers have all died, leaving 2 and
// 3 in the ELR. The brokers then restart with suspect logs, which leaves both ISR and ELR empty.
func TestBalancedUncleanRecovery(t *testing.T) {
	restartSuspect := func(k *cluster, id partition.ID, brokers ...partition.BrokerID) {
		for _, b := range brokers {
			k.restart(RegisterRequest{Broker: broker(b, 2000+int(k.offset)), Suspect: []partition.ID{id}})
		}
	}
	resp := func(k *cluster, b partition.BrokerID, end LogEnd) {
		k.step(LogEnds{LogEndsResponse{Broker: b, Epoch: k.epoch(b), Ends: []LogEnd{end}}})
	}
	elect := func(k *cluster, id partition.ID, to partition.BrokerID) partition.ChangeResponse {
		resp, _ := k.call(partition.ElectRequest{ID: id, To: to}).(partition.ChangeResponse)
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
				{Broker: 2, Epoch: k.epoch(2), IDs: []partition.ID{id}},
				{Broker: 3, Epoch: k.epoch(3), IDs: []partition.ID{id}},
			}
			require.Equal(t, want, k.logEndRequests)
			k.step(Tick{})
			k.now = k.now.Add(logEndRetryInterval - 1)
			k.step(Tick{})
			require.Equal(t, want, k.logEndRequests)
			k.now = k.now.Add(1)
			k.step(Tick{})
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
				k.now = k.now.Add(damagedRetryInterval / 2)
				k.caughtUpHeartbeat(2)
				k.caughtUpHeartbeat(3)
			}
			require.Equal(t, []LogEndsRequest{{Broker: 2, Epoch: k.epoch(2), IDs: []partition.ID{id}}}, k.logEndRequests)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
		leader: 2,
	}, {
		name: "the response of a dead incarnation is ignored",
		run: func(_ *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			dead := k.epoch(2)
			restartSuspect(k, id, 2)
			k.step(LogEnds{LogEndsResponse{Broker: 2, Epoch: dead, Ends: []LogEnd{{ID: id, LastEpoch: 3, End: 10}}}})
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
			k.kill(2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
		},
	}, {
		name: "the response of a dead incarnation is dropped when the new one is unfenced",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 10})
			k.kill(2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 2, End: 9})
			restartSuspect(k, id, 2)
			require.Equal(t, partition.NoBroker, k.state(id).Leader)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 5})
		},
		leader: 3,
	}, {
		name: "a new controller term queries again",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			restartSuspect(k, id, 2, 3)
			resp(k, 2, LogEnd{ID: id, LastEpoch: 2, End: 8})
			k.step(Resign{})
			k.logEndRequests = nil
			k.step(Lead{})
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
			token := k.token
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
			token := k.token
			k.kill(1)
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
			k.step(LogEnds{LogEndsResponse{Code: partition.StaleBroker, Broker: 3, Epoch: k.epoch(3), Ends: []LogEnd{{ID: id}}}})
		},
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			id := k.create(partition.TopicConfig{Name: "rides"})
			k.kill(1, 2, 3)
			require.Equal(t, ids(2, 3), k.state(id).ELR)
			before := k.state(id)
			tt.run(t, k, id)
			s := k.state(id)
			require.Equal(t, tt.leader, s.Leader)
			if tt.leader != partition.NoBroker {
				require.Equal(t, partition.State{
					Replicas: ids(1, 2, 3), ISR: ids(tt.leader), Leader: tt.leader,
					Epoch: before.Epoch + 1, PartitionEpoch: s.PartitionEpoch, LossyEpoch: before.Epoch + 1,
				}, s)
			}
			k.checkQuiescent()
		})
	}
}

func TestSoleReplicaIsReelectedAfterRestart(t *testing.T) {
	k := withBrokers(t, 1)
	id := k.create(partition.TopicConfig{Name: "rides"})
	k.kill(1)
	require.Equal(t, partition.State{Replicas: ids(1), ELR: ids(1), Epoch: 1, PartitionEpoch: 1}, k.state(id))
	k.start(1)
	require.Equal(t, partition.State{Replicas: ids(1), ISR: ids(1), Leader: 1, Epoch: 2, PartitionEpoch: 2}, k.state(id))
}
