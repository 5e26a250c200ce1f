package control

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/internal/test/sample"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/connectivity"
)

func linkReport(reachable, unreachable []partition.BrokerID) *connectivity.Report {
	return &connectivity.Report{Reachable: reachable, Unreachable: unreachable, Stalled: unreachable, NeedsSurvey: len(unreachable) > 0}
}

// hostIsBroken has the reports of three brokers if no large message reaches or leaves broker 1.
func hostIsBroken() connectivity.Graph {
	return connectivity.Graph{
		1: linkReport(nil, brokerIDs(2, 3)),
		2: linkReport(brokerIDs(3), brokerIDs(1)),
		3: linkReport(brokerIDs(2), brokerIDs(1)),
	}
}

// onlyProbesFail is like hostIsBroken if the real messages are small.
func onlyProbesFail() connectivity.Graph {
	links := hostIsBroken()
	for _, r := range links {
		r.Stalled = nil
	}
	return links
}

// nobodyCanDial has the reports of three brokers if broker 1 only dials out.
func nobodyCanDial() connectivity.Graph {
	links := hostIsBroken()
	links[1] = linkReport(brokerIDs(2, 3), nil)
	return links
}

// withoutMetadata is the report of a broker that reaches all other replicas, but not the controller.
func withoutMetadata() *connectivity.Report {
	r := linkReport(brokerIDs(1, 2, 3), brokerIDs(4))
	r.MissesMetadata = true
	return r
}

// runWithLinks is like runBalancer, with the given reports in the heartbeats.
func (k *cluster) runWithLinks(d time.Duration, links connectivity.Graph) {
	for end := k.now.Add(d); k.now.Before(end); {
		k.now = k.now.Add(time.Second)
		for _, b := range k.table.Brokers() {
			if !b.Fenced {
				k.heartbeat(HeartbeatRequest{Broker: b.ID, Epoch: b.Epoch, Applied: k.table.Offset(), Full: b.Full, Links: links[b.ID]})
			}
		}
		k.stepController(Tick{})
		requests := k.logEndRequests
		k.logEndRequests = nil
		for _, r := range requests {
			k.stepController(LogEnds{LogEndsResponse{Broker: r.Broker, Epoch: r.Epoch}})
		}
	}
}

func TestCutOffLeaderIsReplacedOnlyIfThatHelps(t *testing.T) {
	sample.Heavy(t)
	with := func(links connectivity.Graph, id partition.BrokerID, r *connectivity.Report) connectivity.Graph {
		links[id] = r
		return links
	}
	tests := []struct {
		name       string
		isr        []partition.BrokerID
		full       partition.BrokerID
		links      connectivity.Graph
		wantLeader partition.BrokerID
		wantISR    []partition.BrokerID
	}{
		{name: "host is broken", links: hostIsBroken(), wantLeader: 2, wantISR: brokerIDs(2, 3)},
		{name: "only probes fail", links: onlyProbesFail(), wantLeader: 1, wantISR: brokerIDs(1, 2, 3)},
		{name: "one follower is stalled", links: with(onlyProbesFail(), 3, hostIsBroken()[3]), wantLeader: 2, wantISR: brokerIDs(2, 3)},
		{name: "nobody can dial it", links: nobodyCanDial(), wantLeader: 2, wantISR: brokerIDs(1, 2, 3)},
		{name: "only a member of the ISR is elected", isr: brokerIDs(1, 3), links: hostIsBroken(), wantLeader: 3, wantISR: brokerIDs(3)},
		{name: "a full broker is not elected", full: 2, links: nobodyCanDial(), wantLeader: 3, wantISR: brokerIDs(1, 3)},
		{
			name: "the better connected member wins", links: with(nobodyCanDial(), 1, linkReport(brokerIDs(3), brokerIDs(2))),
			wantLeader: 3, wantISR: brokerIDs(1, 2, 3),
		},
		{
			name: "the leader misses metadata", wantLeader: 2, wantISR: brokerIDs(2, 3),
			links: connectivity.Graph{1: withoutMetadata(), 2: linkReport(brokerIDs(1), nil), 3: linkReport(brokerIDs(1, 2), nil)},
		},
		{name: "a follower misses metadata", links: with(hostIsBroken(), 2, withoutMetadata()), wantLeader: 1, wantISR: brokerIDs(1, 2, 3)},
		{name: "one follower remains", links: with(hostIsBroken(), 3, linkReport(brokerIDs(1, 2), nil)), wantLeader: 1, wantISR: brokerIDs(1, 2, 3)},
		{name: "a follower of an earlier release", links: with(hostIsBroken(), 3, nil), wantLeader: 1, wantISR: brokerIDs(1, 2, 3)},
		{
			name: "all links are broken", wantLeader: 1, wantISR: brokerIDs(1, 2, 3),
			links: connectivity.Graph{1: linkReport(nil, brokerIDs(2, 3)), 2: linkReport(nil, brokerIDs(1, 3)), 3: linkReport(nil, brokerIDs(1, 2))},
		},
		{
			name: "the other links are yet to be probed", wantLeader: 1, wantISR: brokerIDs(1, 2, 3),
			links: connectivity.Graph{2: linkReport(nil, brokerIDs(1)), 3: linkReport(nil, brokerIDs(1))},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			k, id := newBalancingCluster(t)
			if test.isr != nil {
				k.mustAlterISR(k.newAlterISRRequest(id, test.isr...))
			}
			if test.full != partition.NoBroker {
				k.heartbeat(HeartbeatRequest{Broker: test.full, Epoch: k.brokerEpoch(test.full), Applied: k.table.Offset(), Full: true})
			}
			k.runWithLinks(time.Second, test.links)
			require.Equal(t, test.wantLeader, k.partitionState(id).Leader)
			require.Equal(t, test.wantISR, k.partitionState(id).ISR)

			entries := k.committedEntryCount
			k.runWithLinks(time.Hour, test.links)
			require.Equal(t, entries, k.committedEntryCount)
		})
	}
}

func TestUnreachableLeaderIsReplacedOnceRequestsFail(t *testing.T) {
	k, id := newBalancingCluster(t)
	k.runWithLinks(time.Minute, onlyProbesFail())
	k.runWithLinks(time.Second, hostIsBroken())
	require.EqualValues(t, 2, k.partitionState(id).Leader)
}

func TestPinnedLeaderIsReplacedUntilItIsReachable(t *testing.T) {
	k, id := newBalancingCluster(t)
	k.mustTransfer(id, 3)
	links := connectivity.Graph{
		1: linkReport(brokerIDs(2), brokerIDs(3)),
		2: linkReport(brokerIDs(1), brokerIDs(3)),
		3: linkReport(brokerIDs(1, 2), nil),
	}
	k.runWithLinks(time.Minute, links)
	k.mustAlterISR(k.newAlterISRRequest(id, 1, 2, 3))
	k.stepController(Lead{Term: 1})
	k.runWithLinks(time.Hour, links)
	require.EqualValues(t, 1, k.partitionState(id).Leader)
	require.EqualValues(t, 2, k.partitionState(id).Epoch)

	k.runBalancer(2 * testBalanceDelay)
	require.EqualValues(t, 3, k.partitionState(id).Leader)
}

func TestSurveyFollowsSuspectsAndSessionTimeouts(t *testing.T) {
	k, _ := newBalancingCluster(t)
	isSurveying := func() bool {
		resp, ok := k.heartbeat(HeartbeatRequest{Broker: 1, Epoch: k.brokerEpoch(1), Applied: k.table.Offset()}).(HeartbeatResponse)
		require.True(t, ok)
		return resp.Survey
	}
	require.False(t, isSurveying())
	k.runWithLinks(time.Second, connectivity.Graph{2: {NeedsSurvey: true}})
	require.True(t, isSurveying())
	require.False(t, k.controller.ParkSession(partition.Member{ID: 1, Epoch: k.brokerEpoch(1)}))
	k.killBrokers(2)
	require.False(t, isSurveying())

	k.now = k.now.Add(defaultSessionTimeout)
	require.False(t, isSurveying())
	k.stepController(Tick{}) // the session of broker 3 times out
	require.True(t, isSurveying())
	k.runBalancer(defaultSessionTimeout)
	require.False(t, isSurveying())
}

func TestUnreachableBrokerCausesASurveyOnlyWhileAnotherIsFenced(t *testing.T) {
	k, _ := newBalancingCluster(t)
	k.runWithLinks(time.Second, connectivity.Graph{2: {Unreachable: brokerIDs(1)}})
	require.False(t, k.controller.needsSurvey())
	k.killBrokers(3)
	require.True(t, k.controller.needsSurvey())
}

func TestControllerStepsDownOnlyIfAnotherVoterMayDoBetter(t *testing.T) {
	const settled = minTermSessions * defaultSessionTimeout
	tests := []struct {
		name   string
		term   time.Duration
		fenced partition.BrokerID
		links  connectivity.Graph
		want   bool
	}{
		{name: "host is broken", term: settled, links: hostIsBroken(), want: true},
		{name: "the third voter is fenced", term: settled, fenced: 3, links: hostIsBroken(), want: true},
		{name: "only probes fail", term: settled, links: onlyProbesFail()},
		{name: "only probes fail, and the third voter is fenced", term: settled, fenced: 3, links: onlyProbesFail(), want: true},
		{name: "new term", term: time.Second, links: hostIsBroken()},
		{name: "one link is broken", term: settled, links: connectivity.Graph{2: linkReport(brokerIDs(3), brokerIDs(1))}},
		{name: "no link works", term: settled, links: connectivity.Graph{2: linkReport(nil, brokerIDs(1)), 3: linkReport(nil, brokerIDs(1))}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			k, _ := newBalancingCluster(t)
			k.stepController(Lead{Self: 1, Term: 1})
			if test.fenced != partition.NoBroker {
				k.killBrokers(test.fenced)
			}
			k.runWithLinks(test.term, test.links)
			require.Equal(t, test.want, k.controller.ShouldStepDown(k.now, brokerIDs(1, 2, 3)))
		})
	}
}

func TestControllerBacksOffFromSteppingDownForADeadVoter(t *testing.T) {
	const first = minTermSessions * defaultSessionTimeout
	k, _ := newBalancingCluster(t)
	k.killBrokers(3)
	nextTermLasts := func(want time.Duration) {
		t.Helper()
		k.stepController(Resign{})
		k.stepController(Lead{Self: 1, Term: 1})
		k.runWithLinks(want-time.Second, hostIsBroken())
		require.False(t, k.controller.ShouldStepDown(k.now, brokerIDs(1, 2, 3)))
		k.runWithLinks(time.Second, hostIsBroken())
		require.True(t, k.controller.ShouldStepDown(k.now, brokerIDs(1, 2, 3)))
	}
	for doublings := range maxTermDoublings + 1 {
		nextTermLasts(first << doublings)
	}
	nextTermLasts(first << maxTermDoublings)
	k.runWithLinks(time.Second, nil)
	nextTermLasts(first)
}

func TestHeartbeatCarriesLinks(t *testing.T) {
	req := HeartbeatRequest{Broker: 1, Links: withoutMetadata()}
	w := wire.NewWriter(nil)
	req.Layout(w.Codec())
	decodedRequest, err := wire.Decode[HeartbeatRequest](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, req, decodedRequest)

	resp := HeartbeatResponse{Survey: true}
	w = wire.NewWriter(nil)
	resp.Layout(w.Codec())
	decodedResponse, err := wire.Decode[HeartbeatResponse](w.Bytes())
	require.NoError(t, err)
	require.Equal(t, resp, decodedResponse)
}
