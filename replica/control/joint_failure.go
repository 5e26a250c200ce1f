package control

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// The controller learns of brokers that have failed together one at a time. If it removed each from
// the ISR at once, the last MinISR of them would be the only electable replicas, because they might
// have committed records in between. So it first waits for a response from a member that would stay
// (rule C34). If all are fenced instead, they enter the ELR together.
//
// The wait cannot lose a record, because a larger ISR only delays commits. It takes one round trip if
// a member is running, and at most a session timeout otherwise.

// jointFailures holds the in-memory state of rule C34.
type jointFailures struct {
	responded map[partition.BrokerID]bool // brokers that have responded since the last fencing or registration
	awaited   map[partition.BrokerID]bool // brokers for whose response a partition waits
	restarted map[partition.BrokerID]bool // brokers that have registered in this term, and are still fenced
}

func newJointFailures() jointFailures {
	return jointFailures{
		responded: make(map[partition.BrokerID]bool),
		awaited:   make(map[partition.BrokerID]bool),
		restarted: make(map[partition.BrokerID]bool),
	}
}

// recordFailure is called when an incarnation of a broker is fenced or replaced. Any other broker may
// have failed with it.
func (j *jointFailures) recordFailure(id partition.BrokerID) {
	clear(j.responded)
	delete(j.awaited, id)
}

// recordResponse is called with each heartbeat or response of a broker.
func (c *Controller) recordResponse(from partition.Member) {
	if !c.hasSession(from) {
		return
	}
	c.failures.responded[from.ID] = true
	if c.failures.awaited[from.ID] {
		delete(c.failures.awaited, from.ID)
		c.markPartitionsDirty(c.table.PartitionsOf(from.ID)...)
	}
}

// hasDisjointMinISRs reports whether two sets of MinISR replicas can be disjoint. Otherwise every set
// that could commit records includes an electable replica, whatever the order of the failures.
func (p *metadataPlan) hasDisjointMinISRs(id partition.ID, s *partition.State) bool {
	return len(s.Replicas) >= 2*max(p.minISR(id), 1)
}

// delayISRShrink reports whether a partition must keep its fenced members for now. If so, it requests
// a response from the others.
func (p *metadataPlan) delayISRShrink(id partition.ID, s *partition.State) bool {
	c := p.controller
	mayReturn := func(b partition.BrokerID) bool { return p.mayReturnComplete(id, b) }
	if !p.hasDisjointMinISRs(id, s) || !slices.ContainsFunc(s.ISR, mayReturn) {
		return false
	}
	retained := p.retainedISR(id, s)
	if len(retained) < max(p.minISR(id), 1) {
		return false // the fenced members enter the ELR
	}
	if slices.ContainsFunc(retained, func(b partition.BrokerID) bool { return c.failures.responded[b] }) {
		return false
	}
	for _, member := range retained {
		if c.failures.awaited[member] {
			continue
		}
		// The next heartbeat would do too, but a failover should not wait for it.
		b, _ := c.table.Broker(member)
		c.failures.awaited[member] = true
		p.out.Ask = append(p.out.Ask, LogEndsRequest{Broker: member, Epoch: b.Epoch})
	}
	return true
}

// mayReturnComplete reports whether a member of the ISR has failed, and is expected to return with all
// committed records. Unless the topic is Synced, only a registration shows that.
func (p *metadataPlan) mayReturnComplete(id partition.ID, member partition.BrokerID) bool {
	status, _ := p.plannedBrokerStatus(member)
	return status.fenced && (p.controller.failures.restarted[member] || p.controller.isSynced(id))
}

// mustLeaveISRFirst reports whether a broker's registration must wait until its previous incarnation
// has left the ISR of a partition. The registration would remove a suspect replica at once, and so
// keep it out of LastKnownELR, whose members rule C24 can elect.
func (p *metadataPlan) mustLeaveISRFirst(broker partition.BrokerID, suspect []partition.ID) bool {
	return slices.ContainsFunc(suspect, func(id partition.ID) bool {
		s, _ := p.controller.table.Partition(id)
		othersCanCommit := slices.Contains(s.ISR, broker) && len(s.ISR) > max(p.minISR(id), 1)
		return othersCanCommit && p.hasDisjointMinISRs(id, s) && p.controller.isSynced(id)
	})
}

func (c *Controller) isSynced(id partition.ID) bool {
	topic, _ := c.table.TopicByID(id.Topic)
	return topic.Config.Durability == partition.Synced
}
