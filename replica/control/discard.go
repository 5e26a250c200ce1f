package control

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// discardReplicaHandler handles a request to remove a replica that must be rebuilt from ISR and
// ELR. It succeeds only if another replica can lead (rule C14).
type discardReplicaHandler struct {
	attemptCounter
	req replica.Discard
}

func (r *discardReplicaHandler) errorResponse(code partition.Code) any {
	return replica.DiscardAnswer{Code: code}
}

func (r *discardReplicaHandler) respondOrPlanRecords(p *metadataPlan) any {
	t, self := p.controller.table, r.req.From
	s, ok := t.Partition(r.req.ID)
	b, known := t.Broker(self)
	switch {
	// In the first two cases the sender has newer metadata than this controller. In the third it
	// does too, or the topic was deleted and the sender will soon find out.
	case registrationOffset(r.req.BrokerEpoch) > t.Offset(), ok && r.req.Epoch > s.Epoch, !ok:
		return r.errorResponse(partition.NotController)
	case !known || b.Epoch != r.req.BrokerEpoch:
		return r.errorResponse(partition.StaleBroker)
	case !slices.Contains(s.Replicas, self):
		return r.errorResponse(partition.OK)
	case s.Epoch > r.req.Epoch && !slices.Contains(s.ISR, self) && !slices.Contains(s.ELR, self):
		return r.errorResponse(partition.OK) // already done, or not needed
	case r.attempts >= maxProposalAttempts:
		return r.errorResponse(partition.NotAttempted)
	case p.changesPartition(r.req.ID), p.isEntryFull(), p.changesBroker(self):
		return nil
	}
	others := *s
	others.ISR = slices.DeleteFunc(slices.Clone(s.ISR), func(id partition.BrokerID) bool { return id == self })
	c := partition.Change{ISR: p.retainedISR(r.req.ID, &others), Discard: []partition.BrokerID{self}}
	if next, _ := p.previewPartitionChange(r.req.ID, s, c); next.Leader == partition.NoBroker {
		return r.errorResponse(partition.NotEnoughReplicas) // it may hold the only remaining data
	}
	p.planPartitionChange(r.req.ID, s, c)
	p.addEvent(Event{Kind: ReplicaDiscarded, Broker: self, Partition: r.req.ID})
	return nil
}
