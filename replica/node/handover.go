package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/member"
)

// HandOver performs a controlled shutdown: it moves this broker's leaderships to other brokers. It
// returns when the controller has fenced this broker, at which point the broker leads nothing and
// all running brokers know that. Leadership of the quorum is transferred first, so that another
// controller does the fencing.
//
// If a partition would be left with fewer than MinISR in-sync replicas, HandOver first gives the
// replicas that are catching up some time to join the ISR; see awaitCatchingUpReplicas. It then
// lets the followers learn the high watermarks; see prepareSuccessors.
//
// HandOver also returns nil if no broker can take over, because every other broker is fenced or the
// quorum has had no leader for twice CallTimeout. The last broker of a cluster therefore does not
// wait forever.
func (m *brokerMembership) HandOver(ctx context.Context) error {
	m.awaitCatchingUpReplicas(ctx)
	m.quorum.StepAside(ctx)
	if m.Epoch() == 0 || m.checkMetadata(member.Alone) {
		return nil
	}
	requested := false
	var noLeaderTimeout <-chan time.Time // nil while the quorum has a leader
	for {
		_, changed := m.Changed()
		status, quorumChanged := m.quorum.Watch()
		if m.checkMetadata(member.CanShutDown) {
			return nil
		}
		if status.Leader != partition.NoBroker {
			noLeaderTimeout = nil
			if !requested {
				m.requestShutdown(ctx) // not earlier, because partitions may reject writes from now on
				requested = true
			}
		} else if noLeaderTimeout == nil {
			noLeaderTimeout = time.After(2 * m.cfg.CallTimeout)
		}
		select {
		case <-changed:
		case <-quorumChanged:
		case <-noLeaderTimeout:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-m.ctx.Done():
			return context.Cause(m.ctx)
		}
	}
}

// requestShutdown asks the controller to move this broker's leaderships, once the successors are ready.
func (m *brokerMembership) requestShutdown(ctx context.Context) {
	if m.InTouch() {
		m.prepareSuccessors(ctx)
	}
	m.updateStatus(func() bool { m.status.Stop(); return true })
}

// prepareSuccessors waits until [replica.Leader.ReadyForHandover] holds for all partitions that this
// broker leads. A follower may have crashed, so it waits at most for FetchWait, and for a tenth of the
// time until ctx's deadline.
func (m *brokerMembership) prepareSuccessors(ctx context.Context) {
	limit := m.cfg.FetchWait
	if deadline, ok := ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/10)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// The first pass prepares all partitions, so that their waits overlap.
	var pending []*Replica
	for _, r := range m.localReplicas() {
		if !r.prepareHandover(ctx) {
			pending = append(pending, r)
		}
	}
	for _, r := range pending {
		for !r.prepareHandover(ctx) {
			if !sleep.For(ctx, replica.HighWatermarkDelay) {
				return
			}
		}
	}
}

// prepareHandover begins the handover, and reports whether the replica is ready. It returns false if ctx ends first.
func (r *Replica) prepareHandover(ctx context.Context) bool {
	if !r.Role().Leads {
		return true
	}
	ready := make(chan bool, 1)
	r.submitOp(nonBlockingOp(func() {
		if r.Leader != nil {
			r.Leader.BeginHandover()
		}
		ready <- r.Leader == nil || r.Leader.ReadyForHandover()
	}))
	select {
	case ok := <-ready:
		return ok
	case <-ctx.Done():
		return false
	}
}
