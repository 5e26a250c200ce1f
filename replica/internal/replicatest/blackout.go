package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// blackout is a power failure of all machines, after which one stays off for longer than the controller
// waits for it. Every other time, the power fails again during the recovery.
var blackout = faultKind{"blackout", 12, func(w *World, f Fault, absent *simBroker) {
	if slices.ContainsFunc(w.brokers, func(b *simBroker) bool { return b.offUntil > w.now }) {
		return
	}
	w.cutPowerAndTearLogs(f)
	absent.offUntil = w.now + 4*sessionTimeout + f.For
	w.schedule(absent.offUntil-w.now, nil, noPrecondition, "boot", absent.boot)
	if f.magnitude < 0.5 {
		w.schedule(randomDuration(f.newRand(), 0, 2*sessionTimeout), nil, noPrecondition, "second blackout", func() {
			if !w.faultsEnded {
				w.cutPowerAndTearLogs(Fault{seed: f.seed + 1, magnitude: f.magnitude})
			}
		})
	}
}}

// blackoutAfterBriefLeader hands a partition to a follower that lacks the latest records. The new leader
// writes a record that no other replica gets, and loses power. The blackout follows as soon as the next
// leader has committed a record. Most times, no client reaches that leader, so it commits only older records.
var blackoutAfterBriefLeader = faultKind{"brief leader", 12, func(w *World, f Fault, _ *simBroker) {
	hasSpareReplica := func(st *partition.State) bool { return len(st.ISR) > 2 && st.Leader != partition.NoBroker }
	id, st := w.pickPartition(f, hasSpareReplica)
	if st == nil || !hasSpareReplica(st) || len(w.faults.pendingSteps) > 0 {
		return
	}
	rng, p, leader := f.newRand(), w.checker.partitions[id], w.broker(st.Leader)
	followers := slices.DeleteFunc(slices.Clone(st.ISR), func(b partition.BrokerID) bool { return b == leader.id })
	brief := w.broker(followers[rng.IntN(len(followers))])
	absent := w.broker(st.ISR[rng.IntN(len(st.ISR))])
	lastBatch := func(b *simBroker) (last batchInfo) {
		if m := b.replicaModels[id]; m != nil && len(m.batches) > 0 && m.flushedOffset == m.logEnd() {
			last = m.batches[len(m.batches)-1]
		}
		return last
	}
	setBlocked := func(others []*simBroker, blocked bool) {
		for _, b := range others {
			w.network.setBlocked(b.id, brief.id, blocked)
		}
	}
	cutOffClients := func(blocked bool) {
		for _, b := range w.brokers {
			w.network.setBlocked(partition.NoBroker, b.id, blocked && b != brief)
		}
	}

	losePower := func() {
		committed := p.highWatermark
		brief.kill(true, f.powerLossRand())
		brief.offUntil = w.now + triggerTimeout
		w.schedule(triggerTimeout, nil, noPrecondition, "boot", brief.boot)
		setBlocked(w.brokers, false)
		w.faults.when(func() bool { return p.highWatermark > committed }, func() {
			cutOffClients(false)
			brief.offUntil = 0
			blackout.inject(w, f, absent)
			w.schedule(0, nil, noPrecondition, "boot", brief.boot)
		})
	}
	lead := func() {
		setBlocked(w.brokers, true)
		cutOffClients(rng.IntN(4) > 0)
		w.faults.when(func() bool { return lastBatch(brief).epoch > st.Epoch }, losePower)
	}
	w.network.setBlocked(brief.id, leader.id, true)
	w.faults.when(func() bool { return lastBatch(leader).nextOffset > max(p.highWatermark, lastBatch(brief).nextOffset) }, func() {
		w.submitAdminRequest(func(seen log.Offset) any { return partition.TransferRequest{Seen: seen, ID: id, To: brief.id} })
		w.faults.when(func() bool { return brief.p != nil && brief.p.leads(id) }, func() {
			w.network.setBlocked(brief.id, leader.id, false)
			lead()
		})
	})
}}

// leads reports whether the process has taken over as the leader of a partition.
func (p *brokerProcess) leads(id partition.ID) bool {
	c := p.findReplica(id)
	return c != nil && c.Leader != nil
}

// cutPowerAndTearLogs kills all brokers. The simulated clients are seldom in the middle of a write on two
// brokers at once, so most logs are made to report a torn one, as after a torn write to the journal.
func (w *World) cutPowerAndTearLogs(f Fault) {
	w.killAllBrokers(true, f)
	rng := f.newRand()
	for _, b := range w.brokers {
		for _, id := range w.checker.livePartitionIDs {
			if m := b.replicaModels[id]; m != nil && len(m.batches) > 0 && !isDamagedOrChanging(m) && rng.IntN(4) > 0 {
				_ = log.MarkDataLoss(b.disk, m.dir) // another fault may have filled the disk
			}
		}
	}
}

// enableBlackouts adds those faults, and lets the controller elect among the survivors (rules C24 and
// C25). It must precede run, and changes the whole run of a seed.
func (w *World) enableBlackouts() {
	w.config.survivorDelay = sessionTimeout / 4
	w.faults.kinds = append(slices.Clip(w.faults.kinds), blackout, blackoutAfterBriefLeader)
	w.faults.weights = append(w.faults.weights, blackout.weight, blackoutAfterBriefLeader.weight)
	w.faults.meanInterval = max(w.faults.meanInterval, sessionTimeout/2)
}

// isSurvivorElection reports whether the controller has elected a member of LastKnownELR by itself,
// although a replica that may be more complete is absent or damaged. A stopping leader's handover to a
// member that joins its ISR in the same change is no such election.
func (o *invariantChecker) isSurvivorElection(id partition.ID, old, st *partition.State) bool {
	forced := st.Recovering && (!old.Recovering || len(o.electionRequests[id]) > 0)
	handover := slices.Contains(st.ISR, old.Leader)
	return o.w.config.survivorDelay > 0 && !forced && !handover && slices.Contains(old.LastKnownELR, st.Leader) &&
		(len(old.ELR) > 0 || len(o.survivors(id, old)) < len(old.LastKnownELR))
}

// survivors returns the active members of LastKnownELR that the controller may consider intact.
func (o *invariantChecker) survivors(id partition.ID, st *partition.State) []partition.BrokerID {
	active := o.activeBrokers()
	return slices.DeleteFunc(slices.Clone(st.LastKnownELR), func(b partition.BrokerID) bool {
		m := o.w.broker(b).replicaModels[id]
		return !active[b] || m != nil && m.openFailed && !m.hasUnreportedDataLoss
	})
}

// checkSurvivorElection checks I45. The election excuses no loss, so I1 to I3 apply to its winner.
func (o *invariantChecker) checkSurvivorElection(id partition.ID, p *partitionModel, old, st *partition.State) {
	o.survivorElections++
	if survivors := o.survivors(id, old); !p.syncsBeforeAck || len(survivors) < 2 {
		o.w.reportViolation("I45", "broker %d is elected for %s (Synced: %t) among the survivors %v", st.Leader, p.name, p.syncsBeforeAck, survivors)
	}
}
