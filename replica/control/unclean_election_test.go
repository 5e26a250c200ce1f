package control

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// Each case starts from a leaderless partition with replicas 1, 2 and 3. Broker 3 fell out of the
// ISR first, and then broker 1 died and restarted. Only broker 2 has the latest records, and it is
// down.
func TestUncleanElectionPicksMostCompleteReplicaOnlyOnRequest(t *testing.T) {
	elect := func(k *cluster, id partition.ID, to partition.BrokerID) {
		k.sendRequest(partition.ElectRequest{ID: id, To: to})
	}
	resp := func(k *cluster, b partition.BrokerID, end LogEnd) {
		end.CurrentLeaderEpoch = k.partitionState(end.ID).Epoch
		k.stepController(LogEnds{LogEndsResponse{Broker: b, Epoch: k.brokerEpoch(b), Ends: []LogEnd{end}}})
	}
	tests := []struct {
		name   string
		run    func(t *testing.T, k *cluster, id partition.ID)
		leader partition.BrokerID
	}{{
		name: "first of two concurrent requests wins, with a single query",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			first := k.lastRequestID
			elect(k, id, 1)
			resp(k, 1, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.Len(t, k.logEndRequests, 1)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 5})
			require.Len(t, k.logEndRequests, 1)
			require.Equal(t, partition.OK, k.replies[first].(partition.ChangeResponse).Code)
			require.Contains(t, k.replies[k.lastRequestID].(partition.ChangeResponse).Text, "broker 3 leads")
		},
		leader: 3,
	}, {
		name: "second of two concurrent requests proceeds when the first fails",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			first := k.lastRequestID
			elect(k, id, 1)
			resp(k, 3, LogEnd{ID: id, Damaged: true, Unusable: true})
			require.Equal(t, partition.IneligibleReplica, k.replies[first].(partition.ChangeResponse).Code)
			require.Len(t, k.logEndRequests, 2)
			resp(k, 1, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.Equal(t, partition.OK, k.replies[k.lastRequestID].(partition.ChangeResponse).Code)
		},
		leader: 1,
	}, {
		name: "no replica is elected without a request",
		run:  func(*testing.T, *cluster, partition.ID) {},
	}, {
		name: "named replica is elected once it has reported its log end",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 3)
			require.Equal(t, []LogEndsRequest{{Broker: 3, Epoch: k.brokerEpoch(3), IDs: []partition.ID{id}}}, k.logEndRequests)
			require.NotContains(t, k.replies, k.lastRequestID)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 5, Damaged: true})
			require.Equal(t, partition.ChangeResponse{
				Text:   "broker 3 leads with a log that ends at 5, last written in epoch 0; acknowledged records that only brokers [2] hold are lost",
				Offset: k.metadataOffset,
			}, k.replies[k.lastRequestID])
			require.Contains(t, k.events, Event{Kind: UncleanElection, Broker: 3, Partition: id})
		},
		leader: 3,
	}, {
		name: "most complete active replica is elected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			require.Len(t, k.logEndRequests, 2)
			resp(k, 3, LogEnd{ID: id, LastEpoch: 0, End: 9})
			require.NotContains(t, k.replies, k.lastRequestID)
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
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "no copy on [3] can be opened"), k.replies[k.lastRequestID])
		},
	}, {
		// KAFKA-19522: the last known leader was elected though it was fenced.
		name: "fenced replica is not elected",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 2)
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "broker 2 is fenced"), k.replies[k.lastRequestID])
			k.killBrokers(1, 3)
			elect(k, id, 0)
			require.Equal(t, rejectionResponse(partition.IneligibleReplica, "none of its replicas, [1 2 3], is there"), k.replies[k.lastRequestID])
		},
	}, {
		name: "candidate that is fenced before responding is no longer awaited",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			resp(k, 3, LogEnd{ID: id, End: 1})
			k.killBrokers(1)
			resp(k, 3, LogEnd{ID: id, End: 1})
		},
		leader: 3,
	}, {
		name: "ELR member that has just been unfenced is preferred",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 1)
			k.register(RegisterRequest{Broker: testBroker(2, 77)})
			k.holdProposals = true
			k.sendRequest(CreateTopic{Config: partition.TopicConfig{Name: "other", Replicas: 2}, Topic: uuid(50)}) // puts an entry in flight
			resp(k, 1, LogEnd{ID: id, End: 8})
			k.holdProposals = false
			k.proposedRecords = []partition.Record{partition.ChangeBroker{ID: 2, Epoch: k.brokerEpoch(2)}} // a delayed record that unfences broker 2 commits first
			k.commitProposal()
			k.stepController(Tick{})
			k.reportLogEnd(id, LogEnd{End: 8}, 1, 2, 3)
		},
		leader: 2,
	}, {
		name: "ELR member that returns during the election leads without loss",
		run: func(t *testing.T, k *cluster, id partition.ID) {
			elect(k, id, 0)
			token := k.lastRequestID
			k.startBroker(2)
			k.reportLogEnd(id, LogEnd{End: 8}, 1, 2, 3)
			require.Equal(t, partition.ChangeResponse{Text: "broker 2 leads: nobody had to be elected", Offset: k.metadataOffset}, k.replies[token])
		},
		leader: 2,
	}}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			id := k.createTopic(partition.TopicConfig{Name: "rides", MinISR: 1})
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.killBrokers(1)
			k.killBrokers(2)
			k.startBroker(1)
			require.Equal(t, brokerIDs(2), k.partitionState(id).ELR)
			before := k.partitionState(id)
			tt.run(t, k, id)
			s := k.partitionState(id)
			require.Equal(t, tt.leader, s.Leader)
			if tt.leader != 0 && tt.leader != 2 {
				require.Equal(t, partition.State{
					Replicas: brokerIDs(1, 2, 3), ISR: brokerIDs(tt.leader), Leader: tt.leader, Recovering: true,
					Epoch: before.Epoch + 1, PartitionEpoch: before.PartitionEpoch + 1, LossyEpoch: before.Epoch + 1,
				}, s)
			}
			k.checkIdleInvariants()
		})
	}
}

func TestUncleanElectionWaitsUntilCandidatesStopFollowing(t *testing.T) {
	const leaderless = 2 // the leader epoch after two leaders have failed
	tests := []struct {
		name   string
		end    LogEnd             // broker 3's first response
		leader partition.BrokerID // elected without a second response
	}{
		{"current epoch", LogEnd{End: 9, CurrentLeaderEpoch: leaderless}, 3},
		{"previous epoch", LogEnd{End: 9, CurrentLeaderEpoch: 1}, partition.NoBroker},
		{"first epoch", LogEnd{End: 9}, partition.NoBroker},
		{"unusable log has no epoch", LogEnd{Damaged: true, Unusable: true}, 4},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 4)
			id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 4, MinISR: 1})
			k.mustAlterISR(k.newAlterISRRequest(id, 1, 2))
			k.killBrokers(1)
			k.killBrokers(2)
			require.EqualValues(t, leaderless, k.partitionState(id).Epoch)

			k.sendRequest(partition.ElectRequest{ID: id})
			request := k.lastRequestID
			k.reportLogEnd(id, LogEnd{End: 5, CurrentLeaderEpoch: leaderless}, 4)
			k.reportLogEnd(id, tt.end, 3)
			require.Equal(t, tt.leader, k.partitionState(id).Leader)
			if tt.leader != partition.NoBroker {
				return
			}

			k.logEndRequests = nil
			k.advanceClock(logEndRetryInterval)
			require.Equal(t, []LogEndsRequest{{Broker: 3, Epoch: k.brokerEpoch(3), IDs: []partition.ID{id}}}, k.logEndRequests)
			k.reportLogEnd(id, LogEnd{End: 0, CurrentLeaderEpoch: leaderless}, 3) // the deposed leader has made it discard its log
			require.Contains(t, k.replies[request].(partition.ChangeResponse).Text, "broker 4 leads with a log that ends at 5")
		})
	}
}

func TestUncleanlyElectedLeaderMustReportRecoveryBeforeISRExpands(t *testing.T) {
	k := newClusterWithBrokers(t, 3)
	id := k.createTopic(partition.TopicConfig{Name: "rides", MinISR: 1})
	k.mustAlterISR(k.newAlterISRRequest(id, 1))
	k.killBrokers(1)
	k.sendRequest(partition.ElectRequest{ID: id, To: 2})
	k.stepController(LogEnds{LogEndsResponse{Broker: 2, Epoch: k.brokerEpoch(2), Ends: []LogEnd{{ID: id, CurrentLeaderEpoch: k.partitionState(id).Epoch}}}})
	require.True(t, k.partitionState(id).Recovering)
	require.Equal(t, replica.AlterISRAnswer{Code: partition.Malformed}, k.sendAlterISR(k.newAlterISRRequest(id, 2, 3)))
	req := k.newAlterISRRequest(id, 2)
	req.Recovered = true
	require.Equal(t, partition.OK, k.sendAlterISR(req).(replica.AlterISRAnswer).Code)
	require.False(t, k.partitionState(id).Recovering)
	require.Equal(t, brokerIDs(2), k.partitionState(id).ISR)
	k.mustAlterISR(k.newAlterISRRequest(id, 2, 3))
}
