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

// An uncleanElectionRequest is an operator's request for an unclean election that has reached a
// controller.
type uncleanElectionRequest struct{ id partition.ID }

// trackElectionRequest records that a controller has received a request for an unclean election,
// and returns a wrapper for respond. The request justifies one election until it gets a definitive
// response.
func (o *invariantChecker) trackElectionRequest(id partition.ID, respond func(any)) func(any) {
	req := &uncleanElectionRequest{id}
	o.electionRequests[id] = append(o.electionRequests[id], req)
	return func(v any) {
		if r, ok := v.(partition.ChangeResponse); ok && r.Code != partition.NotController && r.Code != partition.NotAttempted {
			o.electionRequests[id] = slices.DeleteFunc(o.electionRequests[id], func(a *uncleanElectionRequest) bool { return a == req })
		}
		respond(v)
	}
}

// checkElection checks a change of leader. If the election may lose records, it abandons the
// committed records that the new leader lacks, and starts a new history version.
func (o *invariantChecker) checkElection(id partition.ID, p *partitionModel, old, st *partition.State, active map[partition.BrokerID]bool) {
	m := o.w.broker(st.Leader).replicaModels[id] // nil if the disk was replaced and the controller does not know yet
	switch {
	case o.isSurvivorElection(id, old, st):
		o.checkSurvivorElection(id, p, old, st)
		return
	case o.isUncleanElection(id, old, st):
		o.checkUncleanElection(id, p, old, st, active)
	case len(electionCandidates(old)) > 0:
		return
	default:
		o.checkUncleanRecoveryElection(id, p, old, st)
		if p.syncsBeforeAck || m == nil || m.committedPrefixEnd() >= p.highWatermark {
			return
		}
		o.counts.Balanced++
	}
	p.lastDataLossEpoch = st.Epoch
	if m == nil {
		p.dropCommittedRecordsFrom(0)
		return
	}
	to := m.committedPrefixEnd()
	if p.syncsBeforeAck {
		p.rememberUnflushedVerdicts(m.flushedOffset, to)
		to = min(to, m.flushedOffset)
	}
	p.dropCommittedRecordsFrom(min(to, p.highWatermark))
	p.markRestoredKeysUncertain(m)
	p.reinstateBelow(m.logStart)
	m.historyVersion = p.historyVersion
}

// reinstateBelow raises the high watermark to a new leader's log start. The records below that are not
// missing, even if an earlier election abandoned them, and a follower may not have deleted them yet.
func (p *partitionModel) reinstateBelow(start log.Offset) {
	for _, k := range p.abandonedBatches {
		if k.firstOffset >= p.highWatermark && k.nextOffset <= start {
			p.reinstatedBatches = append(p.reinstatedBatches, k)
		}
	}
	p.highWatermark = max(p.highWatermark, start)
}

// checkUncleanElection checks that an operator requested an unclean election, and that no complete
// replica was able to lead (I2).
func (o *invariantChecker) checkUncleanElection(id partition.ID, p *partitionModel, old, st *partition.State, active map[partition.BrokerID]bool) {
	o.counts.Unclean++
	candidates := electionCandidates(old)
	if slices.ContainsFunc(candidates, func(b partition.BrokerID) bool { return active[b] }) {
		o.w.reportViolation("I2", "broker %d is elected for %s, incomplete as it may be, where one of %v could lead", st.Leader, p.name, candidates)
	}
	if len(o.electionRequests[id]) == 0 {
		o.w.reportViolation("I2", "broker %d is elected for %s, incomplete as it may be, and nobody has asked for that", st.Leader, p.name)
		return
	}
	o.electionRequests[id] = o.electionRequests[id][1:]
}

// checkUncleanRecoveryElection checks an election that the controller held on its own although no
// replica was known to be complete. All members of LastKnownELR must be active and undamaged, and
// none may hold more committed records than the winner (I2).
func (o *invariantChecker) checkUncleanRecoveryElection(id partition.ID, p *partitionModel, old, st *partition.State) {
	if !slices.Contains(old.LastKnownELR, st.Leader) {
		o.w.reportViolation("I2", "broker %d is elected for %s by a ballot among %v", st.Leader, p.name, old.LastKnownELR)
	}
	best := o.w.broker(st.Leader).replicaModels[id]
	active := o.activeBrokers() // this same entry may have activated the last of them
	for _, b := range old.LastKnownELR {
		m := o.w.broker(b).replicaModels[id]
		switch {
		case !active[b]:
			o.w.reportViolation("I2", "broker %d is elected for %s by a ballot, and broker %d, which was asked too, is not there", st.Leader, p.name, b)
		case m == nil || best == nil || m.hasUnreportedDataLoss:
		case m.openFailed:
			o.w.reportViolation("I2", "broker %d is elected for %s by a ballot, and the copy of broker %d, which was asked too, is damaged", st.Leader, p.name, b)
		case m.committedPrefixEnd() > best.committedPrefixEnd():
			o.w.reportViolation("I2", "broker %d is elected for %s by a ballot, with what is committed up to %d; broker %d has it up to %d",
				st.Leader, p.name, best.committedPrefixEnd(), b, m.committedPrefixEnd())
		}
	}
}

// isUncleanElection reports whether a state change is a forced election of a replica that is not
// known to be complete. While the previous leader is still recovering, a balanced election looks
// the same, so the change counts as unclean only if an operator has requested one.
func (o *invariantChecker) isUncleanElection(id partition.ID, old, st *partition.State) bool {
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
func (o *invariantChecker) activeBrokers() map[partition.BrokerID]bool {
	active := make(map[partition.BrokerID]bool)
	for _, b := range o.metadata.Brokers() {
		active[b.ID] = !b.Fenced && !b.Stopping
	}
	return active
}

// dropCommittedRecordsFrom starts a new history version, in which the records at offset to and
// above are no longer committed.
func (p *partitionModel) dropCommittedRecordsFrom(to log.Offset) {
	p.w.trace("given up", 0, int64(to), int64(p.highWatermark))
	p.historyVersion++
	if p.compacted {
		p.committedBatchesBeforeDataLoss = append(p.committedBatchesBeforeDataLoss, slices.Clone(p.committedBatches))
	}
	for len(p.committedBatches) > 0 && p.committedBatches[len(p.committedBatches)-1].nextOffset > to {
		n := len(p.committedBatches) - 1
		delete(p.committedOffsetByChecksum, p.committedBatches[n].checksum)
		p.abandonedBatches = append(p.abandonedBatches, p.committedBatches[n])
		p.committedBatches = p.committedBatches[:n]
	}
	p.reinstatedBatches = slices.DeleteFunc(p.reinstatedBatches, func(k batchInfo) bool { return k.nextOffset > to })
	p.replayCommittedBatches(to)
	clear(p.lastCommittedIndexByStream)
	p.deletedBelow = 0 // the new leader may still have the deleted records
	p.highWatermark, p.ackedEndOffset = to, min(p.ackedEndOffset, to)
	for _, b := range p.w.brokers {
		for _, m := range b.replicaModels {
			if m.partition == p {
				m.committedPrefixLen = 0
			}
		}
		if b.p != nil {
			for _, c := range b.p.replicas {
				if c.model != nil && c.model.partition == p {
					p.w.checker.markReplicaChanged(c)
				}
			}
		}
	}
}
