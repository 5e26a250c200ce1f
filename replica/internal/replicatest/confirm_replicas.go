package replicatest

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/confirm"
)

// confirmAndReassign probes the replicas that a reassignment keeps, as node.Node does, and then
// refuses the request or passes it to the controller.
func (p *brokerProcess) confirmAndReassign(req partition.ReassignRequest, respond func(any)) {
	removal := p.w.checker.observeReassignment(p, req)
	plan := confirm.PlanFor(metadataView{p.metadata}, req)
	running := make([]bool, len(plan.Brokers))
	pending, responses := len(plan.Brokers), 0
	decideIfComplete := func() {
		if pending > 0 || p.dead {
			return
		}
		refusal, admitted := plan.Decide(running)
		p.w.checker.checkRemovalDecision(removal, responses, admitted)
		if !admitted {
			respond(refusal)
			return
		}
		p.serveControllerRequest(req, respond)
	}
	decideIfComplete()
	for i, id := range plan.Brokers {
		b, _ := p.metadata.Broker(id)
		p.probeIncarnation(b, func(responded bool) {
			running[i] = responded
			responses += boolToInt(responded)
			pending--
			decideIfComplete()
		})
	}
}

// probeIncarnation calls done with whether the process that registered as b responds.
func (p *brokerProcess) probeIncarnation(b partition.Broker, done func(running bool)) {
	p.w.sendRequest(p.broker, b.ID, "probe", needsRunningProcess, requestTimeout, func(q *brokerProcess, respond func(any)) {
		respond(confirm.ProbeRequest(b).Answer(q.id, q.membership.Epoch(), q.logEnd))
	}, func(v any, _ error) {
		resp, ok := v.(control.LogEndsResponse)
		if !ok {
			done(false)
			return
		}
		running, fence := confirm.ProbeResult(b, resp)
		if fence != nil {
			p.stepController(fence)
		}
		done(running)
	})
}

// metadataView implements [confirm.Metadata].
type metadataView struct{ *partition.Table }

func (m metadataView) State(id partition.ID) (partition.State, bool) {
	if st, ok := m.Partition(id); ok {
		return *st, true
	}
	return partition.State{}, false
}
