package node

import (
	"context"
	"sync"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/confirm"
)

// confirmRemainingReplicas runs the probes that must precede an admin request; see package confirm.
func (d *controllerRunner) confirmRemainingReplicas(ctx context.Context, request any) (refusal partition.ChangeResponse, admitted bool) {
	plan := confirm.PlanFor(d, request)
	running := make([]bool, len(plan.Brokers))
	var probes sync.WaitGroup
	for i, id := range plan.Brokers {
		probes.Go(func() {
			b, _ := d.Broker(id)
			running[i] = d.probeIncarnation(ctx, b)
		})
	}
	probes.Wait()
	return plan.Decide(running)
}

// probeIncarnation reports whether the process that registered as b responds. If another process
// responds at its address, b is fenced.
func (d *controllerRunner) probeIncarnation(ctx context.Context, b partition.Broker) bool {
	ctx, cancel := context.WithTimeout(ctx, d.callTimeout())
	defer cancel()
	got, err := d.callBroker(ctx, b.ID, newMessage(KindLogEnds, confirm.ProbeRequest(b)))
	if err != nil {
		return false
	}
	resp, err := wire.Decode[control.LogEndsResponse](got.Head)
	if err != nil {
		return false
	}
	running, fence := confirm.ProbeResult(b, resp)
	if fence != nil {
		d.submitInput(fence)
	}
	return running
}
