package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// linkCounts measures the activity of the link monitors and of the link faults.
type linkCounts struct {
	probes            int
	replacedLeaders   int // by rule C31
	stepDowns         int // by rule C32
	cutOffBrokers     int // heartbeats by which an unfenced broker has applied rule N7
	livePartitions    int // partitions that had to commit with broken links (I54), and did
	excusedPartitions int // partitions that did not meet the precondition of I54

	lostProbes         int // because of their size, like the next two
	lostFetchResponses int
	lostQuorumMessages int
}

// maxReportAge is for how long a link that works again may still be reported as unreachable, or the reverse.
const maxReportAge = 3 * probeTimeout

// knowsAllLinkFaults reports whether only the link faults can make probes fail, so that I55 applies.
func (w *World) knowsAllLinkFaults() bool {
	return w.linkFaults != nil && w.linkFaults.scenario != linkAndOtherFaults
}

// onLeaderReplaced checks an election by rule C31 (I55). controller has proposed it, and has just applied it.
func (o *invariantChecker) onLeaderReplaced(controller *brokerProcess, id partition.ID, old partition.BrokerID) {
	o.linkCounts.replacedLeaders++
	w, table := o.w, controller.metadata
	st, ok := table.Partition(id)
	if !ok || !w.knowsAllLinkFaults() {
		return
	}
	missesMetadata := func(b partition.BrokerID) bool {
		at, reported := o.missedMetadataAt[b]
		return reported && controller.lastProposalAt-at <= maxReportAge
	}
	if missesMetadata(old) {
		return // onCutOffFromMetadata has checked that
	}
	required := min(table.MinISR(id), len(st.Replicas))
	usable := slices.DeleteFunc(slices.Clone(st.Replicas), func(b partition.BrokerID) bool {
		registered, _ := table.Broker(b)
		return registered.Fenced || missesMetadata(b)
	})
	helps := func(links brokenLinks) bool {
		return links.countCallers(usable, old) < required && links.countCallers(st.Replicas, st.Leader) >= required
	}
	if !w.linkFaults.heldSince(controller.lastProposalAt-maxReportAge, helps) {
		w.reportViolation("I55", "broker %d replaces broker %d as the leader of %s, which cannot help with the broken links %v: %+v",
			st.Leader, old, o.partitions[id].name, w.network.brokenLinks, *st)
	}
}

func (o *invariantChecker) onStepDown(p *brokerProcess) {
	o.linkCounts.stepDowns++
	o.requireBrokenLink(p, "steps down as the controller")
}

func (o *invariantChecker) onCutOffFromMetadata(p *brokerProcess) {
	registered, _ := o.metadata.Broker(p.id)
	if registered.Fenced {
		return
	}
	o.linkCounts.cutOffBrokers++
	if o.missedMetadataAt == nil {
		o.missedMetadataAt = make(map[partition.BrokerID]time.Duration)
	}
	o.missedMetadataAt[p.id] = o.w.now
	o.requireBrokenLink(p, "reports that it misses metadata")
}

// requireBrokenLink checks that a broker acts on its links only if one of them is broken (I55).
func (o *invariantChecker) requireBrokenLink(p *brokerProcess, action string) {
	w := o.w
	isAffected := func(links brokenLinks) bool {
		return slices.ContainsFunc(w.brokers, func(b *simBroker) bool { return !links.connectsAll([]partition.BrokerID{p.id, b.id}) })
	}
	if w.knowsAllLinkFaults() && !w.linkFaults.heldSince(w.now-maxReportAge, isAffected) {
		w.reportViolation("I55", "broker %d %s, although its links work", p.id, action)
	}
}

// noteElection records the election of a leader that too few replicas can fetch from (I54).
func (o *invariantChecker) noteElection(id partition.ID, p *partitionModel, st *partition.State) {
	if o.w.network.brokenLinks.countCallers(st.Replicas, st.Leader) < min(o.metadata.MinISR(id), len(st.Replicas)) {
		p.lastFutileElection = o.w.now
	}
}

// The bounds of I54.
const (
	// livenessTimeout is for how long a partition may meet the precondition before it must commit steadily.
	livenessTimeout = 20 * probeTimeout
	// steadyPeriod is for how long it must then go on. It covers a return of the leadership, and the verdict after it.
	steadyPeriod = 5 * probeTimeout
	// maxCommitGap is the longest pause in a steady period. It covers the removal of a follower from the ISR.
	maxCommitGap = 2 * maxReplicaLag

	livenessPollInterval = 100 * time.Millisecond
)

// A commitTracker follows the writes to one partition while links are broken.
type commitTracker struct {
	batch       *sentBatch // in flight, or nil
	lastCommit  time.Duration
	isSteady    bool
	steadySince time.Duration
	lastOwed    time.Duration // when the partition last met the precondition
	owedFor     time.Duration // for how long it has met it in total
}

// verifyLivenessWithBrokenLinks checks I54. All other faults must have ended.
func (w *World) verifyLivenessWithBrokenLinks() {
	writer := w.newClient(len(w.clients))
	writer.trustsLeases = true
	trackers := make(map[partition.ID]*commitTracker)
	for finished := false; !finished && w.err == nil; {
		finished = true
		for _, id := range w.checker.livePartitionIDs {
			if trackers[id] == nil {
				trackers[id] = &commitTracker{lastOwed: w.now}
			}
			trackers[id].write(writer, id)
			finished = trackers[id].check(w, id) && finished
		}
		w.runFor("I54", livenessPollInterval)
	}
	for _, id := range w.checker.livePartitionIDs {
		if t := trackers[id]; t != nil && t.isSteady && t.owedFor > 0 {
			w.checker.linkCounts.livePartitions++
		} else {
			w.checker.linkCounts.excusedPartitions++
		}
	}
}

// write records the outcome of the previous batch, and sends another that is too large for every broken link.
func (t *commitTracker) write(writer *client, id partition.ID) {
	w, s := writer.w, writer.stream(id)
	if t.batch != nil && t.batch.outcome == outcomePending {
		return
	}
	if t.batch != nil && t.batch.outcome == outcomeAcked {
		t.lastCommit = w.now
		if !t.isSteady {
			t.isSteady = true
			t.steadySince = w.now
		}
	}
	sent, b := writer.buildBatch(s.partition, false, w.network.brokenLinks.largestLimit())
	sent.acks = partition.AcksAll
	s.submitBatch(sent, b)
	t.batch = sent
}

// check reports whether the partition has committed, or has been excused, for a whole steady period.
func (t *commitTracker) check(w *World, id partition.ID) (finished bool) {
	p := w.checker.partitions[id]
	if w.now-t.lastCommit > maxCommitGap || p.lastFutileElection > t.steadySince {
		t.isSteady = false
	}
	if !w.hasConnectedQuorumAndReplicas(id) {
		return w.now-t.lastOwed >= steadyPeriod
	}
	t.lastOwed = w.now
	t.owedFor += livenessPollInterval
	if !t.isSteady && t.owedFor > livenessTimeout {
		st, _ := w.checker.metadata.Partition(id)
		w.reportViolation("I54", "%s does not commit steadily with the broken links %v, the voters %v and MinISR %d; its last commit was at %v: %+v",
			p.name, w.network.brokenLinks, w.checker.members.voters, w.checker.metadata.MinISR(id), t.lastCommit, *st)
	}
	return t.isSteady && t.lastCommit-t.steadySince >= steadyPeriod
}

// hasConnectedQuorumAndReplicas is the precondition of I54. It tries every subset of the running brokers.
func (w *World) hasConnectedQuorumAndReplicas(id partition.ID) bool {
	st, _ := w.checker.metadata.Partition(id)
	voters := w.checker.members.voters
	isr := slices.DeleteFunc(slices.Concat(st.ISR, st.ELR), func(b partition.BrokerID) bool {
		return !slices.Contains(st.ISR, b) && !slices.Contains(w.linkFaults.initialISRs[id], b)
	})
	controller := w.connectedController()
	for subset := range 1 << len(w.brokers) {
		var members []partition.BrokerID
		votes, replicas, inSync := 0, 0, 0
		for i, b := range w.brokers {
			if subset&(1<<i) == 0 || b.p == nil {
				continue
			}
			m := b.replicaModels[id]
			members = append(members, b.id)
			votes += boolToInt(slices.Contains(voters, b.id) && b.p.isVoter())
			if controller != nil && !w.network.brokenLinks.connectsAll([]partition.BrokerID{b.id, controller.id}) {
				continue // the controller fences it, or may
			}
			replicas += boolToInt(slices.Contains(st.Replicas, b.id))
			inSync += boolToInt(slices.Contains(isr, b.id) && m != nil && !m.isDamaged())
		}
		isEnough := votes > len(voters)/2 && replicas >= min(w.checker.metadata.MinISR(id), len(st.Replicas)) && inSync > 0
		if isEnough && w.network.brokenLinks.connectsAll(members) {
			return true
		}
	}
	return false
}

// connectedController returns the controller if its links to a majority of the voters work, and otherwise nil.
func (w *World) connectedController() *simBroker {
	voters := w.checker.members.voters
	for _, b := range w.brokers {
		if !b.isController() {
			continue
		}
		votes := 0
		for _, id := range voters {
			p := w.broker(id).p
			votes += boolToInt(p != nil && p.isVoter() && w.network.brokenLinks.connectsAll([]partition.BrokerID{b.id, id}))
		}
		if votes > len(voters)/2 {
			return b
		}
	}
	return nil
}

// stalestLeaseHolder returns the broker with the oldest metadata among those that hold a lease, or nil. A client that
// uses such a broker has no reason to leave it. It does leave one that has restarted with older metadata than its own.
func (w *World) stalestLeaseHolder() (stalest *simBroker) {
	for _, b := range w.brokers {
		if b.p == nil || w.now >= b.p.leaseExpiry || b.p.metadata.Offset() < log.Offset(b.p.membership.Epoch()) {
			continue
		}
		if stalest == nil || b.p.metadata.Offset() < stalest.p.metadata.Offset() {
			stalest = b
		}
	}
	return stalest
}
