package control

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/stretchr/testify/require"
)

// Each case starts from a leaderless partition with replicas 1, 2 and 3. Broker 3 fell out of the
// ISR first, and then broker 1 died and restarted. Only broker 2 has the latest records, and it is
// down.
func TestUncleanElection(t *testing.T) {
	elect := func(k *cluster, id partition.ID, to partition.BrokerID) {
		k.call(partition.ElectRequest{ID: id, To: to})
	}
	resp := func(k *cluster, b partition.BrokerID, end LogEnd) {
		k.step(LogEnds{LogEndsResponse{Broker: b, Epoch: k.epoch(b), Ends: []LogEnd{end}}})
	}
	tests := []struct {
		name   string
		run    func(t *testing.T, k *cluster, id partition.ID)
		leader partition.BrokerID
	}{{
		name: "first of two concurrent requests wins, with a single query",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			first := k.token
			elect(k, id, 1)
			resp(k, 1, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.Len(t, k.logEndRequests, 1)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 5})
			require.Len(t, k.logEndRequests, 1)
			require.Equal(t, partition.OK, k.replies[first].(partition.ChangeResponse).Code)
			require.Contains(t, k.replies[k.token].(partition.ChangeResponse).Text, "broker 3 leads")
		},
		leader: 3,
	}, {
		name: "second of two concurrent requests proceeds when the first fails",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			first := k.token
			elect(k, id, 1)
			resp(k, 3, LogEnd{ID: id, Damaged: true, Unusable: true})
			require.Equal(t, partition.IneligibleReplica, k.replies[first].(partition.ChangeResponse).Code)
			require.Len(t, k.logEndRequests, 2)
			resp(k, 1, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.Equal(t, partition.OK, k.replies[k.token].(partition.ChangeResponse).Code)
		},
		leader: 1,
	}, {
		name: "no replica is elected without a request",
		run:  func(*testing.T, *cluster, partition.ID) {},
	}, {
		name: "named replica is elected once it has reported its log end",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			require.Equal(t, []LogEndsRequest{{Broker: 3, Epoch: k.epoch(3), IDs: []partition.ID{id}}}, k.logEndRequests)
			require.NotContains(t, k.replies, k.token)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 5, Damaged: true})
			require.Equal(t, partition.ChangeResponse{
				Text:   "broker 3 leads with a log that ends at 5, last written in epoch 0; acknowledged records that only brokers [2] hold are lost",
				Offset: k.offset,
			}, k.replies[k.token])
			require.Contains(t, k.events, Event{Kind: UncleanElection, Broker: 3, Partition: id})
		},
		leader: 3,
	}, {
		name: "most complete active replica is elected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			require.Len(t, k.logEndRequests, 2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.NotContains(t, k.replies, k.token)
			resp(k, 1, LogEnd{ID: id, LastEpoch: 1, End: 8})
		},
		leader: 1,
	}, {
		name: "replica whose log cannot be opened is skipped",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			resp(k, 1, LogEnd{ID: id, Damaged: true, Unusable: true})
			resp(k, 3, LogEnd{ID: id, End: 1})
		},
		leader: 3,
	}, {
		name: "no replica is elected if no log can be opened",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			resp(k, 3, LogEnd{ID: id, Damaged: true, Unusable: true})
			require.Equal(t, rejection(partition.IneligibleReplica, "no copy on [3] can be opened"), k.replies[k.token])
		},
	}, {
		// KAFKA-19522: the last known leader was elected though it was fenced.
		name: "fenced replica is not elected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 2)
			require.Equal(t, rejection(partition.IneligibleReplica, "broker 2 is fenced"), k.replies[k.token])
			k.kill(1, 3)
			elect(k, id, 0)
			require.Equal(t, rejection(partition.IneligibleReplica, "none of its replicas, [1 2 3], is there"), k.replies[k.token])
		},
	}, {
		name: "candidate that is fenced before responding is no longer awaited",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			resp(k, 3, LogEnd{ID: id, End: 1})
			k.kill(1)
			resp(k, 3, LogEnd{ID: id, End: 1})
		},
		leader: 3,
	}, {
		name: "ELR member that has just been unfenced is preferred",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			other := k.create(partition.TopicConfig{Name: "other", Replicas: 2})
			elect(k, id, 1)
			k.register(RegisterRequest{Broker: broker(2, 77)})
			k.holdProposals = true
			k.transfer(other, k.state(other).Replicas[1]) // puts an entry in flight
			resp(k, 1, LogEnd{ID: id, End: 8})
			k.holdProposals = false
			k.pending = []partition.Record{partition.ChangeBroker{ID: 2, Epoch: k.epoch(2)}} // a delayed record that unfences broker 2 commits first
			k.apply()
			k.step(Tick{})
			k.reportLogEnd(id, LogEnd{End: 8}, 1, 2, 3)
		},
		leader: 2,
	}, {
		name: "ELR member that returns during the election leads without loss",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			token := k.token
			k.start(2)
			k.reportLogEnd(id, LogEnd{End: 8}, 1, 2, 3)
			require.Equal(t, partition.ChangeResponse{Text: "broker 2 leads: nobody had to be elected", Offset: k.offset}, k.replies[token])
		},
		leader: 2,
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := withBrokers(t, 3)
			id := k.create(partition.TopicConfig{Name: "rides", MinISR: 1})
			k.mustPropose(k.alterISR(id, 1, 2))
			k.kill(1)
			k.kill(2)
			k.start(1)
			require.Equal(t, ids(2), k.state(id).ELR)
			before := k.state(id)
			tt.run(t, k, id)
			s := k.state(id)
			require.Equal(t, tt.leader, s.Leader)
			if tt.leader != 0 && tt.leader != 2 {
				require.Equal(t, partition.State{
					Replicas: ids(1, 2, 3), ISR: ids(tt.leader), Leader: tt.leader, Recovering: true,
					Epoch: before.Epoch + 1, PartitionEpoch: before.PartitionEpoch + 1, LossyEpoch: before.Epoch + 1,
				}, s)
			}
			k.checkQuiescent()
		})
	}
}

func TestRecoveringLeaderReportsBeforeOthersJoin(t *testing.T) {
	k := withBrokers(t, 3)
	id := k.create(partition.TopicConfig{Name: "rides", MinISR: 1})
	k.mustPropose(k.alterISR(id, 1))
	k.kill(1)
	k.call(partition.ElectRequest{ID: id, To: 2})
	k.step(LogEnds{LogEndsResponse{Broker: 2, Epoch: k.epoch(2), Ends: []LogEnd{{ID: id}}}})
	require.True(t, k.state(id).Recovering)
	require.Equal(t, replica.AlterISRAnswer{Code: partition.Malformed}, k.propose(k.alterISR(id, 2, 3)))
	req := k.alterISR(id, 2)
	req.Recovered = true
	require.Equal(t, partition.OK, k.propose(req).(replica.AlterISRAnswer).Code)
	require.False(t, k.state(id).Recovering)
	require.Equal(t, ids(2), k.state(id).ISR)
	k.mustPropose(k.alterISR(id, 2, 3))
}
