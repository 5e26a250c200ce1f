package control

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// alterPartitionHandler handles a leader's proposal of a new ISR, like Kafka's AlterPartition (rule
// C7).
type alterPartitionHandler struct {
	attemptCounter
	req                   replica.AlterISR
	hasIneligibleMember   bool             // a member was ineligible, so a partition epoch bump was proposed
	stateInNewLeaderEpoch *partition.State // the planned state, if it starts a new leader epoch
}

func (r *alterPartitionHandler) errorResponse(code partition.Code) any {
	return replica.AlterISRAnswer{Code: code}
}

func (r *alterPartitionHandler) respondOrPlanRecords(p *metadataPlan) any {
	s, code := r.validate(p.controller.table)
	isr := r.proposedISR()
	switch {
	case r.endedLeaderEpoch(p.controller.table):
		return r.errorResponse(partition.NewLeaderElected)
	case code != partition.OK:
		return r.errorResponse(code)
	// There is nothing to do, or this is a retry whose first response was lost.
	case slices.Equal(isr, s.ISR) && !(s.Recovering && r.req.Recovered):
		return replica.AlterISRAnswer{State: *s}
	case s.PartitionEpoch != r.req.PartitionEpoch && r.hasIneligibleMember:
		return r.errorResponse(partition.IneligibleReplica)
	case s.PartitionEpoch != r.req.PartitionEpoch:
		return r.errorResponse(partition.StalePartitionEpoch)
	case r.attempts >= maxProposalAttempts:
		return r.errorResponse(partition.NotAttempted)
	case p.changesPartition(r.req.ID) || p.isEntryFull() || slices.ContainsFunc(isr, p.changesBroker):
		return nil
	}
	r.hasIneligibleMember = slices.ContainsFunc(r.req.ISR, func(m partition.Member) bool { return !eligibleForISR(p.controller.table, r.req.ID, s, m) })
	if r.hasIneligibleMember {
		p.bumpPartitionEpoch(r.req.ID, s)
		return nil
	}
	p.planPartitionChange(r.req.ID, s, partition.Change{ISR: isr, Recovered: r.req.Recovered})
	if next := p.changedPartitions[r.req.ID]; next != nil && next.Epoch != s.Epoch {
		r.stateInNewLeaderEpoch = next
	}
	return nil
}

// endedLeaderEpoch reports whether the proposal has been applied and ended the sender's leader
// epoch, for example by completing a reassignment.
func (r *alterPartitionHandler) endedLeaderEpoch(t *partition.Table) bool {
	s, ok := t.Partition(r.req.ID)
	return ok && r.stateInNewLeaderEpoch != nil && r.attempts > 0 && s.PartitionEpoch == r.stateInNewLeaderEpoch.PartitionEpoch && equalExceptPartitionEpoch(*s, *r.stateInNewLeaderEpoch)
}

// proposedISR returns the proposed members in ascending order.
func (r *alterPartitionHandler) proposedISR() []partition.BrokerID {
	var ids []partition.BrokerID
	for _, m := range r.req.ISR {
		ids = append(ids, m.ID)
	}
	slices.Sort(ids)
	return ids
}

// validate performs the checks that do not depend on the status of the members' brokers.
func (r *alterPartitionHandler) validate(t *partition.Table) (*partition.State, partition.Code) {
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
	isr := r.proposedISR()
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
func eligibleForISR(t *partition.Table, id partition.ID, s *partition.State, m partition.Member) bool {
	b, ok := t.Broker(m.ID)
	mayJoin := !b.Stopping && !b.Full || slices.Contains(replica.Substitutes(t, id), m.ID)
	if !ok || b.Fenced || !mayJoin && !slices.Contains(s.ISR, m.ID) {
		return false // a stopping or full broker may stay in an ISR, but only a substitute may join one
	}
	return b.Epoch == m.Epoch || m.Epoch == partition.UnknownBrokerEpoch && slices.Contains(s.ISR, m.ID)
}
