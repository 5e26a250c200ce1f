package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Two kinds of election may lose committed records. An unclean election is requested by an operator
// when no complete replica can lead. A balanced election (the controller's unclean recovery, C3)
// compares the logs of all replicas that were last known to be complete, and loses only records
// that a power failure removed from all of them.

// An electionRequest is an operator's request for an unclean election that has reached a
// controller.
type electionRequest struct{ id partition.ID }

// trackElectionRequest records that a controller has received a request for an unclean election,
// and returns a wrapper for respond. The request justifies one election until it gets a definitive
// response.
func (o *observer) trackElectionRequest(id partition.ID, respond func(any)) func(any) {
	req := &electionRequest{id}
	o.electionRequests[id] = append(o.electionRequests[id], req)
	return func(v any) {
		if r, ok := v.(partition.ChangeResponse); ok && r.Code != partition.NotController && r.Code != partition.NotAttempted {
			o.electionRequests[id] = slices.DeleteFunc(o.electionRequests[id], func(a *electionRequest) bool { return a == req })
		}
		respond(v)
	}
}

// checkElection checks a change of leader. If the election may lose records, it abandons the
// committed records that the new leader lacks, and starts a new lineage.
func (o *observer) checkElection(id partition.ID, p *partitionModel, old, st *partition.State, active map[partition.BrokerID]bool) {
	m := o.w.broker(st.Leader).models[id] // nil if the disk was replaced and the controller does not know yet
	switch {
	case o.isUncleanElection(id, old, st):
		o.checkUncleanElection(id, p, old, st, active)
	case len(electionCandidates(old)) > 0:
		return
	default:
		o.checkBalancedElection(id, p, old, st)
		if p.synced || m == nil || m.matchedEnd() >= p.highWatermark {
			return
		}
		o.counts.Balanced++
	}
	p.lossyEpoch = st.Epoch
	if m == nil {
		p.abandonFrom(0)
		return
	}
	to := m.matchedEnd()
	if p.synced {
		to = min(to, m.flushed)
	}
	p.abandonFrom(min(to, p.highWatermark))
	p.markRestoredKeysUncertain(m)
	p.highWatermark = max(p.highWatermark, m.start) // records below the new leader's log start are not missing, even if an earlier election abandoned them
	m.lineage = p.lineage
}

// checkUncleanElection checks that an operator requested an unclean election, and that no complete
// replica was able to lead (I2).
func (o *observer) checkUncleanElection(id partition.ID, p *partitionModel, old, st *partition.State, active map[partition.BrokerID]bool) {
	o.counts.Unclean++
	candidates := electionCandidates(old)
	if slices.ContainsFunc(candidates, func(b partition.BrokerID) bool { return active[b] }) {
		o.w.fail("I2", "broker %d is elected for %s, incomplete as it may be, where one of %v could lead", st.Leader, p.name, candidates)
	}
	if len(o.electionRequests[id]) == 0 {
		o.w.fail("I2", "broker %d is elected for %s, incomplete as it may be, and nobody has asked for that", st.Leader, p.name)
		return
	}
	o.electionRequests[id] = o.electionRequests[id][1:]
}

// checkBalancedElection checks an election that the controller held on its own although no replica
// was known to be complete. All members of LastKnownELR must be active and undamaged, and none may
// hold more committed records than the winner (I2).
func (o *observer) checkBalancedElection(id partition.ID, p *partitionModel, old, st *partition.State) {
	if !slices.Contains(old.LastKnownELR, st.Leader) {
		o.w.fail("I2", "broker %d is elected for %s by a ballot among %v", st.Leader, p.name, old.LastKnownELR)
	}
	best := o.w.broker(st.Leader).models[id]
	active := o.activeBrokers() // this same entry may have activated the last of them
	for _, b := range old.LastKnownELR {
		m := o.w.broker(b).models[id]
		switch {
		case !active[b]:
			o.w.fail("I2", "broker %d is elected for %s by a ballot, and broker %d, which was asked too, is not there", st.Leader, p.name, b)
		case m == nil || best == nil || m.unreportedLoss:
		case m.openFailed:
			o.w.fail("I2", "broker %d is elected for %s by a ballot, and the copy of broker %d, which was asked too, is damaged", st.Leader, p.name, b)
		case m.matchedEnd() > best.matchedEnd():
			o.w.fail("I2", "broker %d is elected for %s by a ballot, with what is committed up to %d; broker %d has it up to %d",
				st.Leader, p.name, best.matchedEnd(), b, m.matchedEnd())
		}
	}
}

// isUncleanElection reports whether a state change is a forced election of a replica that is not
// known to be complete. While the previous leader is still recovering, a balanced election looks
// the same, so the change counts as unclean only if an operator has requested one.
func (o *observer) isUncleanElection(id partition.ID, old, st *partition.State) bool {
	elected := st.Recovering && st.Leader != partition.NoBroker && st.Leader != old.Leader && !slices.Contains(electionCandidates(old), st.Leader)
	return elected && !(old.Recovering && len(electionCandidates(old)) == 0 && len(o.electionRequests[id]) == 0)
}

// electionCandidates returns the replicas that may be elected without data loss: the ISR, or the
// ELR if the ISR is empty.
func electionCandidates(st *partition.State) []partition.BrokerID {
	if len(st.ISR) == 0 {
		return st.ELR
	}
	return st.ISR
}

// activeBrokers reports for each registered broker whether it is neither fenced nor shutting down.
func (o *observer) activeBrokers() map[partition.BrokerID]bool {
	active := make(map[partition.BrokerID]bool)
	for _, b := range o.table.Brokers() {
		active[b.ID] = !b.Fenced && !b.Stopping
	}
	return active
}

// abandonFrom starts a new lineage, in which the records at offset to and above are no longer
// committed.
func (p *partitionModel) abandonFrom(to log.Offset) {
	p.w.trace("given up", 0, int64(to), int64(p.highWatermark))
	p.lineage++
	if p.compacted {
		p.pastHistories = append(p.pastHistories, slices.Clone(p.committed))
	}
	for len(p.committed) > 0 && p.committed[len(p.committed)-1].next > to {
		n := len(p.committed) - 1
		delete(p.committedOffsets, p.committed[n].checksum)
		p.committed = p.committed[:n]
	}
	if p.compacted {
		p.rebuildLatest(to)
	}
	clear(p.lastSerials)
	p.deletedBelow = 0 // the new leader may still have the deleted records
	p.highWatermark, p.ackedEnd = to, min(p.ackedEnd, to)
	for _, b := range p.w.brokers {
		for _, m := range b.models {
			if m.partition == p {
				m.matched = 0
			}
		}
		if b.p != nil {
			for _, c := range b.p.replicas {
				if c.model != nil && c.model.partition == p {
					p.w.observer.markChanged(c)
				}
			}
		}
	}
}
