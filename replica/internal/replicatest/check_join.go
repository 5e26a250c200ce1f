package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/datadir"
)

// A catchUpTarget is what a follower must hold before it counts as caught up.
type catchUpTarget struct {
	committed      log.Offset // when it began to fetch from the current leader; 0 if its leader was deposed by then
	historyVersion int
}

// onCatchUpBegun is called when a replica starts to follow a leader, or resets its log.
func (o *invariantChecker) onCatchUpBegun(c *simReplica) {
	p := c.model.partition
	c.catchUpTarget = catchUpTarget{historyVersion: p.historyVersion}
	if st, ok := o.metadata.Partition(c.ID); ok && st.Epoch == c.State.Epoch {
		c.catchUpTarget.committed = p.highWatermark
	}
}

// checkCaughtUp checks a replica that is about to clear Behind in its label (I48).
func (o *invariantChecker) checkCaughtUp(c *simReplica) {
	m, p := c.model, c.model.partition
	if p.deleted || c.catchUpTarget.historyVersion != p.historyVersion || m.historyVersion != p.historyVersion {
		return
	}
	held := m.committedPrefixEnd()
	if c.Topic.Durability != partition.Unsynced {
		held = min(held, c.Log.Flushed())
	}
	if held < c.catchUpTarget.committed {
		o.w.reportViolation("I48", "broker %d counts as caught up with %s, which it holds durably up to %d of %d", c.p.id, p.name, held, c.catchUpTarget.committed)
	}
}

// checkNewISRMembers checks the labels of the followers that a leader has added to the ISR (I47).
func (o *invariantChecker) checkNewISRMembers(id partition.ID, p *partitionModel, old, st *partition.State) {
	if old.Leader == partition.NoBroker {
		return
	}
	for _, member := range st.ISR {
		q := o.registeredProcess(member)
		if q == nil || slices.Contains(old.ISR, member) || slices.Contains(old.ELR, member) && member == st.Leader {
			continue
		}
		c := q.findReplica(id)
		if c == nil || c.model.isDamaged() {
			continue
		}
		if label, err := datadir.ReadLabel(q.broker.disk, c.Path); err == nil && label.Behind {
			o.w.reportViolation("I47", "broker %d joins the ISR of %s, and its label says that it is behind", member, p.name)
		}
	}
}

// checkUnfencedBrokers checks that the unfenced ones among the brokers have marked their directories (I47).
func (o *invariantChecker) checkUnfencedBrokers(ids []partition.BrokerID) {
	for _, id := range ids {
		b, _ := o.metadata.Broker(id)
		if q := o.registeredProcess(id); q != nil && !b.Fenced && !q.dir.IsComplete() && !q.diskRefusedWrite {
			o.w.reportViolation("I47", "broker %d is unfenced before its list of replicas is complete", id)
		}
	}
}

// registeredProcess returns a broker's process if that is the one in the metadata, and otherwise nil.
func (o *invariantChecker) registeredProcess(id partition.BrokerID) *brokerProcess {
	b, ok := o.metadata.Broker(id)
	if p := o.w.broker(id).p; ok && p != nil && p.incarnationID == b.Incarnation {
		return p
	}
	return nil
}
