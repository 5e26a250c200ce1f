package control

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/stretchr/testify/require"
)

// answerProbes responds to the empty log end requests, as the running brokers would.
func (k *cluster) answerProbes() {
	var probes []LogEndsRequest
	k.logEndRequests = slices.DeleteFunc(k.logEndRequests, func(req LogEndsRequest) bool {
		isProbe := len(req.IDs) == 0 && k.controller.failures.awaited[req.Broker]
		if isProbe {
			probes = append(probes, req)
		}
		return isProbe
	})
	for _, req := range probes {
		k.stepController(LogEnds{LogEndsResponse{Broker: req.Broker, Epoch: req.Epoch}})
	}
}

// fenceOnly fences a broker, without a response from any other.
func (k *cluster) fenceOnly(id partition.BrokerID) {
	k.stepController(LinkBroken{Broker: id, Epoch: k.brokerEpoch(id)})
}

// registerOnly sends the registration of a new incarnation after a clean shutdown, and no heartbeat.
func (k *cluster) registerOnly(id partition.BrokerID, suspect ...partition.ID) any {
	broker := testBroker(id, 3000+int(k.metadataOffset))
	return k.register(RegisterRequest{Broker: broker, PrevEpoch: k.brokerEpoch(id), Suspect: suspect})
}

// permutations returns all orders of the brokers 1 to n.
func permutations(n partition.BrokerID) [][]partition.BrokerID {
	if n == 0 {
		return [][]partition.BrokerID{nil}
	}
	var orders [][]partition.BrokerID
	for _, order := range permutations(n - 1) {
		for i := range len(order) + 1 {
			orders = append(orders, slices.Insert(slices.Clone(order), i, n))
		}
	}
	return orders
}

func TestBrokersThatFailTogetherStayElectableInAnyOrder(t *testing.T) {
	for name, tt := range map[string]struct {
		replicas, minISR int
		absent, torn     []partition.BrokerID // the others restart intact
	}{
		"one of two is absent":      {replicas: 2, minISR: 1, absent: brokerIDs(2)},
		"one of three is absent":    {replicas: 3, minISR: 1, absent: brokerIDs(3)},
		"two of four are absent":    {replicas: 4, minISR: 2, absent: brokerIDs(1, 4)},
		"all are absent":            {replicas: 3, minISR: 1, absent: brokerIDs(1, 2, 3)},
		"one is torn, one absent":   {replicas: 3, minISR: 1, absent: brokerIDs(3), torn: brokerIDs(1)},
		"two are torn, one absent":  {replicas: 3, minISR: 1, absent: brokerIDs(3), torn: brokerIDs(1, 2)},
		"the only survivor is torn": {replicas: 2, minISR: 1, absent: brokerIDs(1), torn: brokerIDs(2)},
	} {
		for _, order := range permutations(partition.BrokerID(tt.replicas)) {
			t.Run(fmt.Sprint(name, order), func(t *testing.T) {
				k := newClusterWithBrokers(t, tt.replicas)
				id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: tt.replicas, MinISR: tt.minISR})
				for _, b := range order {
					switch {
					case slices.Contains(tt.absent, b):
						k.fenceOnly(b)
					case slices.Contains(tt.torn, b):
						k.registerOnly(b, id)
					default:
						k.registerOnly(b)
					}
				}
				intact := filterBrokers(sortedBrokers(order), func(b partition.BrokerID) bool { return !slices.Contains(tt.torn, b) })
				s := k.partitionState(id)
				require.Empty(t, s.ISR)
				require.Equal(t, intact, s.ELR)
				require.ElementsMatch(t, tt.torn, s.LastKnownELR)
				require.Empty(t, k.controller.pendingRequests)
			})
		}
	}
}

func TestFailedMemberLeavesTheISROnceAnotherResponds(t *testing.T) {
	response := func(k *cluster, id partition.BrokerID) LogEndsResponse {
		return LogEndsResponse{Broker: id, Epoch: k.brokerEpoch(id)}
	}
	for name, tt := range map[string]struct {
		after   func(k *cluster) // broker 1 has been fenced
		shrinks bool
	}{
		"silence":   {after: func(*cluster) {}},
		"heartbeat": {after: func(k *cluster) { k.sendCaughtUpHeartbeat(2) }, shrinks: true},
		"response":  {after: (*cluster).answerProbes, shrinks: true},
		"response of an earlier incarnation": {after: func(k *cluster) {
			resp := response(k, 2)
			resp.Epoch--
			k.stepController(LogEnds{resp})
		}},
		"error": {after: func(k *cluster) {
			resp := response(k, 2)
			resp.Code = partition.StaleBroker
			k.stepController(LogEnds{resp})
		}},
		"response of the fenced broker": {after: func(k *cluster) { k.stepController(LogEnds{response(k, 1)}) }},
		"broker without a replica":      {after: func(k *cluster) { k.sendCaughtUpHeartbeat(3) }},
		"new controller":                {after: func(k *cluster) { k.stepController(Lead{Term: 2}) }},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 2)
			id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
			k.startBroker(3)
			k.sendCaughtUpHeartbeat(2) // too early to count
			k.fenceOnly(1)
			require.Equal(t, []LogEndsRequest{{Broker: 2, Epoch: k.brokerEpoch(2)}}, k.logEndRequests)
			tt.after(k)
			s := k.partitionState(id)
			if !tt.shrinks {
				require.Equal(t, brokerIDs(1, 2), s.ISR)
				return
			}
			require.Equal(t, brokerIDs(2), s.ISR)
			require.EqualValues(t, 2, s.Leader)
			require.Empty(t, s.ELR, "broker 2 may commit alone")
		})
	}
}

func TestISRShrinksAtOnceWhereWaitingGainsNothing(t *testing.T) {
	stop := func(k *cluster, id partition.BrokerID) {
		k.heartbeat(HeartbeatRequest{Broker: id, Epoch: k.brokerEpoch(id), Applied: k.table.Offset(), WantStop: true})
	}
	for name, tt := range map[string]struct {
		cfg   partition.TopicConfig
		leave func(*cluster, partition.BrokerID)
	}{
		"MinISR is a majority":   {partition.TopicConfig{MinISR: 2}, (*cluster).fenceOnly},
		"crash without an fsync": {partition.TopicConfig{MinISR: 1, Durability: partition.Unsynced}, (*cluster).fenceOnly},
		"controlled shutdown":    {partition.TopicConfig{MinISR: 1}, stop},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 3)
			tt.cfg.Name = "rides"
			id := k.createTopic(tt.cfg)
			tt.leave(k, 1)
			require.Equal(t, brokerIDs(2, 3), k.partitionState(id).ISR)
			require.Empty(t, k.logEndRequests)
		})
	}
}

func TestUnsyncedReplicaStaysElectableAfterCleanRestart(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1, Durability: partition.Unsynced})
	k.registerOnly(1)
	k.fenceOnly(2)
	require.Equal(t, brokerIDs(1, 2), k.partitionState(id).ELR)
}

func TestSuspectRegistrationWaitsOnlyForOneResponse(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
	require.Nil(t, k.registerOnly(1, id))
	registration := k.lastRequestID
	k.answerProbes()
	require.Equal(t, RegisterResponse{Epoch: k.brokerEpoch(1)}, k.replies[registration])
	s := k.partitionState(id)
	require.Equal(t, brokerIDs(2), s.ISR)
	require.Empty(t, slices.Concat(s.ELR, s.LastKnownELR))
}

func TestTornReplicasWithMinISROneAreElectedOnlyIfNobodyOutlivedThem(t *testing.T) {
	for outlived, want := range map[bool]partition.BrokerID{false: 2, true: partition.NoBroker} {
		k := newBlackout(t, partition.TopicConfig{MinISR: 1})
		k.registerOnly(1, k.id)
		k.registerOnly(2, k.id)
		if outlived {
			k.sendCaughtUpHeartbeat(3)
		}
		k.fenceOnly(3)
		k.sendCaughtUpHeartbeat(1)
		k.sendCaughtUpHeartbeat(2)
		require.Equal(t, want, k.leaderAfter(time.Hour), "outlived: %t", outlived)
	}
}

func TestSuspectRegistrationDoesNotWaitWhereItGainsNothing(t *testing.T) {
	for name, tt := range map[string]struct {
		durability partition.Durability
		isr        []partition.BrokerID
	}{
		"not Synced":  {partition.Unsynced, brokerIDs(1, 2)},
		"last member": {partition.Synced, brokerIDs(1)},
	} {
		t.Run(name, func(t *testing.T) {
			k := newClusterWithBrokers(t, 2)
			id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1, Durability: tt.durability})
			k.sendAlterISR(k.newAlterISRRequest(id, tt.isr...))
			next := partition.BrokerEpoch(k.metadataOffset + 1)
			require.Equal(t, RegisterResponse{Epoch: next}, k.registerOnly(1, id))
		})
	}
}

func TestRestartEndsTheWaitForAMembersResponse(t *testing.T) {
	k := newClusterWithBrokers(t, 2)
	id := k.createTopic(partition.TopicConfig{Name: "rides", Replicas: 2, MinISR: 1})
	k.fenceOnly(1)
	k.registerOnly(2)
	require.NotContains(t, k.controller.failures.awaited, partition.BrokerID(2))
	require.Equal(t, brokerIDs(1, 2), k.partitionState(id).ELR)
}
