package replicatest

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// convergenceTimeout is the virtual time that the cluster may take for each stage of its recovery
// after faults have ended.
const convergenceTimeout = 30 * time.Second

// maxConvergenceEvents limits the events of each stage, to catch loops in which no virtual time
// passes.
const maxConvergenceEvents = 300_000

// endFaultsAndVerifyRecovery ends all faults and requires the cluster to recover by itself (I15,
// I38, I40). It then verifies all logs and metadata, and shuts the brokers down cleanly.
func (w *World) endFaultsAndVerifyRecovery() {
	clusters := []*World{w}
	if w.other != nil {
		clusters = append(clusters, w.other)
	}
	for _, c := range clusters {
		c.endFaults()
	}
	if len(w.network.brokenLinks) > 0 {
		w.verifyLivenessWithBrokenLinks()
		w.linkFaults.heal()
	}
	recovered := slices.DeleteFunc(clusters, func(c *World) bool { return !c.verifyRecovery() })
	for _, c := range recovered {
		c.stopAllBrokers()
	}
}

func (w *World) endFaults() {
	w.trace("calm", 0, 0, 0)
	w.faultsEnded = true
	if w.duplicate != nil {
		w.duplicate.decommission()
	}
	w.network.heal()
	for _, b := range w.brokers {
		b.clearFaults()
		b.clockSkew = 0
		if _, err := b.disk.ReadDir(dataDir); b.p != nil && b.p.isSimulatedCrash(err) {
			b.p.Offline(err) // it crashed in a call whose error it ignores, and has made no other since
		}
		b.disk.Revive()
	}
	w.faults.clientClockSkew = 0
	if w.copyPlan != nil {
		w.completeCopy()
	}
}

// verifyRecovery reports whether the cluster has recovered.
func (w *World) verifyRecovery() bool {
	if !w.runUntil("I15", w.describeUnconvergedState) {
		return false
	}
	w.electLeaderlessPartitions()
	if w.runUntil("I38", w.describeMissingVote) && w.runUntil("I40", w.describeMisplacedLeader) && w.runUntil("I15", w.driveFinalWrites) &&
		w.finishTransactions() {
		w.verifyFinalState()
		return true
	}
	return false
}

// requestFinalElection requests an unclean election, and calls finished once it has succeeded or is
// impossible. A controller that was paused until the faults ended may still fence every broker, and
// then reject the request, so the operator tries a few times.
func (w *World) requestFinalElection(id partition.ID, st *partition.State, triesLeft int, finished func()) {
	// Allow extra attempts, because a controller failover may be in progress.
	w.sendAdminRequestWithRetries(electRequest(id, partition.NoBroker), 10*maxAdminRequestAttempts, func(done bool) {
		switch {
		case done, w.checker.partitions[id].deleted, !slices.ContainsFunc(st.Replicas, func(b partition.BrokerID) bool { return w.hasOpenLog(b, id) }):
			finished()
		case triesLeft > 1:
			w.schedule(sessionTimeout, nil, noPrecondition, "ask", func() { w.requestFinalElection(id, st, triesLeft-1, finished) })
		default:
			w.reportViolation("I15", "nobody is elected for %s, which an operator has asked for: %+v", w.checker.partitions[id].name, *st)
		}
	})
}

// electLeaderlessPartitions has an operator request an unclean election for each partition that has
// no leader because no replica is known to be complete. The election must succeed if any replica
// can be opened.
func (w *World) electLeaderlessPartitions() {
	waiting := 0
	for _, id := range w.checker.livePartitionIDs {
		st, _ := w.checker.metadata.Partition(id)
		if st.Leader != partition.NoBroker {
			continue
		}
		waiting++
		w.requestFinalElection(id, st, 3, func() { waiting-- })
	}
	w.finalElectionsRequested = true
	w.runUntil("I15", func() string {
		if waiting > 0 {
			return "an operator waits for an election"
		}
		return w.describeUnconvergedState()
	})
}

// hasOpenLog reports whether a running broker has been able to open its replica of a partition.
func (w *World) hasOpenLog(b partition.BrokerID, id partition.ID) bool {
	p := w.broker(b).p
	if p == nil {
		return false
	}
	f, _ := p.dir.Found(id)
	return p.findReplica(id) != nil || f.Log != nil
}

// isUnrecoverable reports whether a broker cannot start from its damaged disk while the cluster
// needs the replicas on that disk. An operator could not resolve that either, so it does not
// violate I15.
func (w *World) isUnrecoverable() bool {
	return slices.ContainsFunc(w.brokers, func(b *simBroker) bool { return b.diskCorruptOrRolledBack && b.p == nil && !w.canLoseDisk(b) })
}

// runUntil runs events until unmet returns "". It returns false if an invariant is violated or the
// limits are reached first. Reaching the limits violates rule, unless the cluster is unrecoverable.
func (w *World) runUntil(rule string, unmet func() string) bool {
	end, maxEvents := w.now+convergenceTimeout, w.eventsRun+maxConvergenceEvents
	for w.err == nil && w.now < end && w.eventsRun < maxEvents {
		if unmet() == "" {
			return true
		}
		for range 50 {
			if !w.runNextEvent() {
				break
			}
		}
	}
	if w.err == nil && !w.isUnrecoverable() {
		w.reportViolation(rule, "%s", unmet())
	}
	return false
}

// runFor runs the events of a period. If they are too many, that violates rule.
func (w *World) runFor(rule string, period time.Duration) {
	elapsed := false
	w.schedule(period, nil, noPrecondition, "elapsed", func() { elapsed = true })
	for maxEvents := w.eventsRun + maxConvergenceEvents; !elapsed && w.runNextEvent(); {
		if w.eventsRun >= maxEvents {
			w.reportViolation(rule, "no virtual time passes")
		}
	}
}

// describeUnconvergedState describes one way in which the cluster has not recovered yet, or returns
// "" if it has.
func (w *World) describeUnconvergedState() string {
	for _, b := range w.brokers {
		if b.p == nil || b.p.membership.Epoch() == 0 {
			return fmt.Sprintf("broker %d is not registered", b.id)
		}
		if at, ok := w.checker.metadata.Broker(b.id); !ok || at.Fenced || at.Epoch != b.p.membership.Epoch() {
			return fmt.Sprintf("broker %d is fenced", b.id)
		}
	}
	for i, id := range w.checker.livePartitionIDs {
		if reason := w.describeUnconvergedPartition(id, w.checker.livePartitions[i]); reason != "" {
			return reason
		}
	}
	for _, b := range w.brokers {
		for _, id := range slices.SortedFunc(maps.Keys(b.replicaModels), partition.ID.Compare) {
			m := b.replicaModels[id]
			if m.mayBeOrphaned && b.p.dirtyPartitions.View(id, b.p.membership.Epoch()).Orphaned {
				continue
			}
			// Check the directory too, because a power failure may have removed a replica that was
			// never flushed.
			if b.p.dir.Has(id) && !m.openFailed && !m.segmentCorrupt && !m.partition.assignedTo(b.id) {
				return fmt.Sprintf("broker %d keeps a copy of %s, which is not its any more", b.id, m.partition.name)
			}
		}
	}
	if w.transactions != nil {
		return "" // readers wait for open transactions; see finishTransactions
	}
	return w.describeLaggingReader()
}

// finishTransactions requires that all transactions end (I23), and that readers then get all
// committed records (I22). An unavailable partition may block any of them.
func (w *World) finishTransactions() bool {
	if w.transactions == nil || len(w.transactions.transactors) == 0 || slices.ContainsFunc(w.checker.livePartitionIDs, w.needsManualRecovery) {
		return true
	}
	finish := func() bool { return w.runUntil("I23", w.transactions.describeUnfinishedWork) }
	return finish() && w.transactions.runMarkerOutage() && finish() && w.runUntil("I22", w.describeLaggingReader) && w.runUntil("I15", w.describeUnconvergedState)
}

// describeLaggingReader describes a consumer that has not reached the high watermark, or returns ""
// if there is none.
func (w *World) describeLaggingReader() string {
	for _, c := range w.clients {
		for _, r := range c.consumers {
			if !r.partition.deleted && r.nextOffset < r.partition.highWatermark && !w.needsManualRecovery(r.id) {
				return fmt.Sprintf("a reader of %s stands at %d of %d", r.partition.name, r.nextOffset, r.partition.highWatermark)
			}
		}
	}
	return ""
}

func (w *World) describeUnconvergedPartition(id partition.ID, p *partitionModel) string {
	st, _ := w.checker.metadata.Partition(id)
	if w.needsManualRecovery(id) {
		return ""
	}
	if st.Leader == partition.NoBroker {
		return fmt.Sprintf("%s has no leader: %+v", p.name, *st)
	}
	leaderModel := w.broker(st.Leader).replicaModels[id]
	if leaderModel == nil {
		return fmt.Sprintf("broker %d leads %s and has no copy of it", st.Leader, p.name)
	}
	end := leaderModel.logEnd()
	for _, r := range st.Replicas {
		m := w.broker(r).replicaModels[id]
		switch {
		case m != nil && (m.openFailed || m.segmentCorrupt && m.firstSegmentBase() >= m.logStart):
			return fmt.Sprintf("broker %d has a copy of %s that is damaged, and does not begin anew", r, p.name)
		case !slices.Contains(st.ISR, r):
			return fmt.Sprintf("broker %d is not in the ISR of %s: %+v", r, p.name, *st)
		case m == nil || m.logEnd() != end || p.syncsBeforeAck && m.flushedOffset != end:
			return fmt.Sprintf("broker %d does not hold all of %s, which ends at %d: %+v", r, p.name, end, *st)
		}
	}
	if st.Target != nil {
		return fmt.Sprintf("%s is on its way to %v: %+v", p.name, st.Target, *st)
	}
	if p.highWatermark != end {
		return fmt.Sprintf("%s is committed up to %d of %d", p.name, p.highWatermark, end)
	}
	return ""
}

// describeMisplacedLeader names a partition that the controller has yet to return to its desired
// leader (I40), or returns "" if there is none.
func (w *World) describeMisplacedLeader() string {
	t := w.checker.metadata
	if w.config.balanceDelay == 0 {
		return ""
	}
	for i, id := range w.checker.livePartitionIDs {
		if st, _ := t.Partition(id); st.Leader != t.DesiredLeader(id) && !w.needsManualRecovery(id) {
			return fmt.Sprintf("%s is not led by its desired leader, broker %d: %+v", w.checker.livePartitions[i].name, t.DesiredLeader(id), *st)
		}
	}
	return ""
}

// needsManualRecovery reports whether a partition is legitimately unavailable until an operator
// intervenes. That is so if all electable replicas are damaged. It is also so if no replica is
// known to be complete, a member of LastKnownELR is damaged, and the operator has not yet had the
// chance to elect a replica.
func (w *World) needsManualRecovery(id partition.ID) bool {
	st, _ := w.checker.metadata.Partition(id)
	if electable := slices.Concat(st.ISR, st.ELR); len(electable) > 0 {
		return !slices.ContainsFunc(electable, func(r partition.BrokerID) bool {
			m := w.broker(r).replicaModels[id]
			return m == nil || !m.isDamaged()
		})
	}
	opens := func(b partition.BrokerID) bool { return w.hasOpenLog(b, id) }
	if st.Leader != partition.NoBroker || w.finalElectionsRequested && slices.ContainsFunc(st.Replicas, opens) {
		return false
	}
	for _, r := range st.LastKnownELR {
		p := w.broker(r).p
		if p == nil {
			return false
		}
		if end, ok := p.logEnd(id); ok && end.Damaged {
			return true
		}
	}
	return false
}

// sendFinalBatch reports whether the client's final acks=all batch for a partition has been
// acknowledged. If not, it sends another unless one is in flight.
func (c *client) sendFinalBatch(id partition.ID) bool {
	last := c.batchesAfterFaultsEnd[id]
	if last != nil && last.outcome == outcomeAcked && last.acks == partition.AcksAll {
		return true
	}
	if s := c.stream(id); len(s.inFlight) == 0 {
		c.batchesAfterFaultsEnd[id] = c.produceRandomBatch(s)
	}
	return false
}

// driveFinalWrites drives one final write to each partition. It describes an unfinished write or a
// convergence problem, or returns "" if there is none.
func (w *World) driveFinalWrites() string {
	for i, id := range w.checker.livePartitionIDs {
		p := w.checker.livePartitions[i]
		for _, c := range w.clients {
			if len(c.stream(id).inFlight) > 0 {
				return p.name + " has a producer that waits"
			}
		}
		if len(w.clients) > 0 && !w.needsManualRecovery(id) && !w.clients[0].sendFinalBatch(id) {
			return p.name + " takes no batch"
		}
	}
	return w.describeUnconvergedState()
}

// verifyFinalState reads every log in full and compares it with its model (I5, I6, I33). It also
// replays all metadata entries, passing through an image at random points (I31).
func (w *World) verifyFinalState() {
	for _, b := range w.brokers {
		for _, c := range b.p.replicas {
			w.checker.checkEpochHistory(b, c.model, c.Log)
			if w.transactions != nil {
				w.checker.checkVisibleRecords(c)
			}
			switch {
			case c.model.segmentCorrupt:
			case c.model.partition.compacted:
				w.checker.checkCompactedLog(c)
			default:
				w.verifyLog(c)
			}
		}
	}
	table := partition.NewTable()
	for i, data := range w.checker.quorumEntries {
		if len(data) == 0 {
			continue
		}
		records, _ := partition.DecodeRecords(data)
		table.Apply(log.Offset(i+1), records)
		if w.rng.IntN(len(w.checker.quorumEntries)) == 0 {
			var err error
			if table, err = partition.Restore(table.Image(partition.UUID{}, 0, nil)); err != nil {
				w.reportViolation("I31", "an image at entry %d does not restore: %v", i+1, err)
				return
			}
		}
	}
	if table.Hash() != w.checker.metadata.Hash() {
		w.reportViolation("I31", "the table depends on how its entries are applied")
	}
}

func (w *World) verifyLog(c *simReplica) {
	m := c.model
	i := 0
	for b, err := range readBatches(c.Log, c.Log.Start()) {
		switch {
		case err != nil:
			w.reportViolation("I5", "broker %d: %s cannot be read: %v", c.p.id, m.partition.name, err)
			return
		case !m.batches[i].matches(b):
			w.reportViolation("I5", "broker %d: %s has at %d another batch than was written", c.p.id, m.partition.name, b.First())
			return
		}
		i++
	}
}

// stopAllBrokers shuts down all brokers cleanly, and checks that they leave no open files or
// delayed requests (I34).
func (w *World) stopAllBrokers() {
	for _, b := range w.brokers {
		if p := b.p; p != nil && w.err == nil {
			clean := p.close(true)
			if !clean && w.err == nil {
				w.reportViolation("I34", "broker %d does not stop cleanly", b.id)
			}
			for _, c := range p.replicas {
				// A request with a scheduled wake-up is fine, although that event will never run.
				// Only a request that nothing would wake is a violation.
				for _, e := range c.Waiting() {
					if s, ok := e.Waker.(*pendingFetch); ok && !s.wakeScheduled {
						w.reportViolation("I34", "broker %d leaves a request parked", b.id)
					}
				}
			}
			b.p = nil
			b.incarnation++
		}
	}
}
