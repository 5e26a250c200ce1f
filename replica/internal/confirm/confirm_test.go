package confirm

import (
	"testing"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/stretchr/testify/require"
)

type brokers = []partition.BrokerID

// onePartition is metadata in which all partitions have the same state.
type onePartition struct {
	isr, origin brokers
	minISR      int
}

func (m onePartition) State(partition.ID) (partition.State, bool) {
	return partition.State{ISR: m.isr, Origin: m.origin}, m.isr != nil
}

func (m onePartition) TopicByID(partition.UUID) (partition.Topic, bool) {
	return partition.Topic{Config: partition.TopicConfig{Name: "rides", MinISR: m.minISR}}, true
}

func reassign(to ...partition.BrokerID) partition.ReassignRequest {
	return partition.ReassignRequest{ID: partition.ID{Partition: 7}, Replicas: to}
}

func TestPlanProbesRemainingInSyncReplicas(t *testing.T) {
	for _, c := range []struct {
		name         string
		request      any
		origin, want brokers
	}{
		{name: "another request", request: partition.TransferRequest{To: 2}},
		{name: "the whole ISR stays", request: reassign(3, 2, 1, 4)},
		{name: "none of the ISR stays", request: reassign(4, 5)},
		{name: "removal", request: reassign(2, 3), want: brokers{2, 3}},
		{name: "replacement", request: reassign(1, 3, 4), want: brokers{1, 3}},
		{name: "step of a resize", request: control.ResizeStep{Request: reassign(2, 3)}, want: brokers{2, 3}},
		{name: "cancellation", request: reassign(), origin: brokers{1, 2, 5}, want: brokers{1, 2}},
		{name: "nothing to cancel", request: reassign()},
		{name: "new target", request: reassign(2, 3), origin: brokers{1, 2}, want: brokers{2, 3}},
	} {
		m := onePartition{isr: brokers{1, 2, 3}, origin: c.origin, minISR: 2}
		plan := PlanFor(m, c.request)
		require.ElementsMatch(t, c.want, plan.Brokers, c.name)
		require.Equal(t, brokers{1, 2, 3}, m.isr, "%s: the metadata has changed", c.name)
		_, admitted := plan.Decide(make([]bool, len(plan.Brokers)))
		require.Equal(t, c.want == nil, admitted, c.name)
	}
	require.Zero(t, PlanFor(onePartition{minISR: 2}, reassign(1)), "an unknown partition is left to the controller")
}

func TestPlanRequiresMinISRRunningBrokers(t *testing.T) {
	for _, c := range []struct {
		name    string
		minISR  int
		running []bool // brokers 3, 2 and 1
		blamed  string // empty if the request is admitted
	}{
		{"all run", 2, []bool{true, true, true}, ""},
		{"MinISR run", 2, []bool{true, false, true}, ""},
		{"too few run", 2, []bool{false, false, true}, "broker 2"},
		{"fewer than MinISR stay, and all run", 4, []bool{true, true, true}, ""},
		{"fewer than MinISR stay, and one is silent", 4, []bool{false, true, true}, "broker 3"},
	} {
		plan := PlanFor(onePartition{isr: brokers{4, 3, 2, 1}, minISR: c.minISR}, reassign(1, 2, 3, 5))
		refusal, admitted := plan.Decide(c.running)
		require.Equal(t, c.blamed == "", admitted, c.name)
		if !admitted {
			text := c.blamed + " does not respond, so the other replicas of rides/7 are kept"
			require.Equal(t, partition.ChangeResponse{Code: partition.NotAttempted, Text: text}, refusal, c.name)
		}
	}
}

func TestProbeAcceptsOnlyRegisteredProcess(t *testing.T) {
	b := partition.Broker{ID: 2, Epoch: 20}
	gone := control.LinkBroken{Broker: 2, Epoch: 20}
	for _, c := range []struct {
		name    string
		resp    control.LogEndsResponse
		running bool
		fence   control.Input
	}{
		{"registered process", ProbeRequest(b).Answer(2, 20, nil), true, nil},
		{"unregistered successor", ProbeRequest(b).Answer(2, 0, nil), false, gone},
		{"registered successor", ProbeRequest(b).Answer(2, 21, nil), false, gone},
		{"another broker", ProbeRequest(b).Answer(3, 30, nil), false, gone},
		{"another error", control.LogEndsResponse{Code: partition.Internal}, false, nil},
	} {
		running, fence := ProbeResult(b, c.resp)
		require.Equal(t, c.running, running, c.name)
		require.Equal(t, c.fence, fence, c.name)
	}
}
