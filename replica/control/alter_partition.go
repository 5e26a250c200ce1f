package control

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// alterPartition handles a leader's proposal of a new ISR, like Kafka's AlterPartition (rule C7).
type alterPartition struct {
	attemptCounter
	req           replica.AlterISR
	ineligible    bool             // a member was ineligible, so a partition epoch bump was proposed
	newEpochState *partition.State // the planned state, if it starts a new leader epoch
}

func (r *alterPartition) errorResponse(code partition.Code) any {
	return replica.AlterISRAnswer{Code: code}
}

func (r *alterPartition) evaluate(p *plan) any {
	s, code := r.validate(p.c.table)
	isr := r.isr()
	switch {
	case r.endedLeaderEpoch(p.c.table):
		return r.errorResponse(partition.NewLeaderElected)
	case code != partition.OK:
		return r.errorResponse(code)
	// There is nothing to do, or this is a retry whose first response was lost.
	case slices.Equal(isr, s.ISR) && !(s.Recovering && r.req.Recovered):
		return replica.AlterISRAnswer{State: *s}
	case s.PartitionEpoch != r.req.PartitionEpoch && r.ineligible:
		return r.errorResponse(partition.IneligibleReplica)
	case s.PartitionEpoch != r.req.PartitionEpoch:
		return r.errorResponse(partition.StalePartitionEpoch)
	case r.attempts >= maxAttempts:
		return r.errorResponse(partition.NotAttempted)
	case p.isTouched(r.req.ID) || p.full() || slices.ContainsFunc(isr, p.changesBroker):
		return nil
	}
	r.ineligible = slices.ContainsFunc(r.req.ISR, func(m partition.Member) bool { return !eligibleForISR(p.c.table, s, m) })
	if r.ineligible {
		p.bumpPartitionEpoch(r.req.ID, s)
		return nil
	}
	p.planChange(r.req.ID, s, partition.Change{ISR: isr, Recovered: r.req.Recovered})
	if next := p.touched[r.req.ID]; next != nil && next.Epoch != s.Epoch {
		r.newEpochState = next
	}
	return nil
}

// endedLeaderEpoch reports whether the proposal has been applied and ended the sender's leader
// epoch, for example by completing a reassignment.
func (r *alterPartition) endedLeaderEpoch(t *partition.Table) bool {
	s, ok := t.Partition(r.req.ID)
	return ok && r.newEpochState != nil && r.attempts > 0 && s.PartitionEpoch == r.newEpochState.PartitionEpoch && equalExceptPartitionEpoch(*s, *r.newEpochState)
}

// isr returns the proposed members in ascending order.
func (r *alterPartition) isr() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, m := range r.req.ISR {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}

// validate performs the checks that do not depend on the status of the members' brokers.
func (r *alterPartition) validate(t *partition.Table) (*partition.State, partition.Code) {
	s, ok := t.Partition(r.req.ID)
	sender, known := t.Broker(r.req.From)
	switch {
	// In the first three cases the sender has newer metadata than this controller, which must have
	// been deposed. Alternatively the topic was deleted, and the sender will soon find out.
	case registrationOffset(r.req.BrokerEpoch) > t.Offset():
		return nil, partition.NotController
	case !ok:
		return nil, partition.NotController
	case r.req.Epoch > s.Epoch || r.req.PartitionEpoch > s.PartitionEpoch:
		return nil, partition.NotController
	case !known || sender.Epoch != r.req.BrokerEpoch:
		return nil, partition.StaleBroker
	case r.req.Epoch < s.Epoch:
		return nil, partition.FencedEpoch
	case s.Leader != r.req.From:
		return nil, partition.NotLeader
	}
	isr := r.isr()
	if !slices.Contains(isr, s.Leader) || len(slices.Compact(slices.Clone(isr))) != len(isr) {
		return nil, partition.Malformed
	}
	for _, m := range r.req.ISR {
		if !slices.Contains(s.Replicas, m.ID) {
			return nil, partition.Malformed
		}
	}
	if s.Recovering && !r.req.Recovered && len(isr) > 1 {
		return nil, partition.Malformed
	}
	return s, partition.OK
}

// eligibleForISR reports whether m may be in the ISR. Only a current member may be named without
// its broker epoch, which the leader may not have learned yet.
func eligibleForISR(t *partition.Table, s *partition.State, m partition.Member) bool {
	b, ok := t.Broker(m.ID)
	if !ok || b.Fenced || (b.Stopping || b.Full) && !slices.Contains(s.ISR, m.ID) {
		return false // a stopping or full broker may stay in an ISR but not join one
	}
	return b.Epoch == m.Epoch || m.Epoch == partition.UnknownBrokerEpoch && slices.Contains(s.ISR, m.ID)
}
