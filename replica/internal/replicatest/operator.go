package replicatest

import (
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/local"
)

// operatorActions lists the administrative actions. They are generated and reported like faults.
var operatorActions = []faultKind{
	{"reassign", 4, func(w *World, f Fault, _ *simBroker) { w.reassignRandomPartition(f) }},
	// Cancel a reassignment.
	{"cancel", 2, func(w *World, f Fault, _ *simBroker) {
		if id, st := w.pickPartition(f, func(st *partition.State) bool { return st.Target != nil }); st != nil {
			w.submitAdminRequest(reassignRequest(id))
		}
	}},
	// Move a partition's leadership.
	{"transfer", 4, func(w *World, f Fault, _ *simBroker) {
		if id, st := w.pickPartition(f, nil); st != nil {
			to := st.Replicas[f.newRand().IntN(len(st.Replicas))]
			w.submitAdminRequest(func(seen log.Offset) any { return partition.TransferRequest{Seen: seen, ID: id, To: to} })
		}
	}},
	// Add a partition to a topic.
	{"grow", 1, func(w *World, f Fault, _ *simBroker) {
		if topic, ok := w.pickTopic(f); ok && topic.Config.Partitions < maxPartitionsPerTopic {
			w.submitAdminRequest(func(seen log.Offset) any {
				return partition.AddPartitionsRequest{Seen: seen, Topic: topic.ID, Total: topic.Config.Partitions + 1}
			})
		}
	}},
	{"delete", 1, func(w *World, f Fault, _ *simBroker) {
		if topic, ok := w.pickTopic(f); ok {
			w.recreateTopic(topic, f)
		}
	}},
	{"alter", 4, func(w *World, f Fault, _ *simBroker) {
		if topic, ok := w.pickTopic(f); ok {
			w.alterMinISR(topic, 1+f.newRand().IntN(topic.Config.Replicas))
		}
	}},
	{"delete before", 2, func(w *World, f Fault, _ *simBroker) {
		if id, st := w.pickPartition(f, nil); st != nil && st.Leader != partition.NoBroker {
			w.deleteRecords(id, st.Leader, f.magnitude)
		}
	}},
	{"voter", 3, (*World).toggleVoter},
	{"elect", 5, func(w *World, f Fault, _ *simBroker) { w.pollForLeaderlessPartition(f, leaderlessPollsPerFault) }},
}

// maxPartitionsPerTopic is the largest number of partitions to which a topic is grown.
const maxPartitionsPerTopic = 3

// newRand returns a new random number generator that depends only on the fault's seed.
func (f Fault) newRand() *rand.Rand { return rand.New(rand.NewPCG(uint64(f.seed), 1)) }

// pickPartition returns a partition selected by the fault, preferring one for which prefer is true.
// The state is nil if there are no partitions.
func (w *World) pickPartition(f Fault, prefer func(*partition.State) bool) (partition.ID, *partition.State) {
	n := len(w.checker.livePartitionIDs)
	if n == 0 {
		return partition.ID{}, nil
	}
	at := int(f.magnitude * float64(n))
	for i := range w.checker.livePartitionIDs {
		id := w.checker.livePartitionIDs[(at+i)%n]
		if st, ok := w.checker.metadata.Partition(id); ok && prefer != nil && prefer(st) {
			return id, st
		}
	}
	st, _ := w.checker.metadata.Partition(w.checker.livePartitionIDs[at])
	return w.checker.livePartitionIDs[at], st
}

// pickTopic returns the topic of a partition selected by the fault. It returns false if there is
// none or it is the offsets topic.
func (w *World) pickTopic(f Fault) (partition.Topic, bool) {
	id, _ := w.pickPartition(f, nil)
	topic, ok := w.checker.metadata.TopicByID(id.Topic)
	return topic, ok && topic.Config.Name != control.OffsetsTopic
}

// reassignRandomPartition moves a partition to a random set of brokers, usually without changing
// the number of replicas.
func (w *World) reassignRandomPartition(f Fault) {
	id, st := w.pickPartition(f, nil)
	if st == nil {
		return
	}
	rng := f.newRand()
	count := len(st.Replicas)
	if st.Origin != nil {
		count = len(st.Origin)
	}
	count = min(max(count+pickWeighted(rng, 1, 6, 1)-1, 1), len(w.brokers))
	var target []partition.BrokerID
	for _, i := range rng.Perm(len(w.brokers))[:count] {
		target = append(target, partition.BrokerID(i+1))
	}
	w.submitAdminRequest(reassignRequest(id, target...))
	if rng.IntN(4) == 0 { // sometimes cancel the reassignment soon afterwards
		w.schedule(f.For/4, nil, noPrecondition, "regret", func() {
			w.submitAdminRequest(reassignRequest(id))
		})
	}
}

// killAndShrink cuts the power of one replica's broker, and has an operator remove another replica
// before the controller can notice. The operator later restores the assignment.
var killAndShrink = faultKind{"kill, shrink", 6, func(w *World, f Fault, _ *simBroker) {
	canShrink := func(st *partition.State) bool { return len(st.ISR) > 2 && st.Target == nil }
	id, st := w.pickPartition(f, canShrink)
	if st == nil || !canShrink(st) {
		return
	}
	rng, replicas := f.newRand(), st.Replicas
	removed := rng.IntN(len(replicas))
	target := slices.Delete(slices.Clone(replicas), removed, removed+1)
	victim := w.broker(target[rng.IntN(len(target))])
	victim.kill(true, f.powerLossRand())
	if rng.IntN(2) == 0 { // its next process receives the probe
		w.schedule(0, nil, noPrecondition, "boot", victim.boot)
	}
	w.submitAdminRequest(reassignRequest(id, target...))
	w.schedule(f.For, nil, noPrecondition, "regret", func() {
		if !w.faultsEnded {
			w.submitAdminRequest(reassignRequest(id, replicas...))
		}
	})
}}

// reassignRequest builds a request to move a partition to the given brokers. With no brokers, it
// cancels the reassignment in progress.
func reassignRequest(id partition.ID, to ...partition.BrokerID) adminRequestBuilder {
	return func(seen log.Offset) any { return partition.ReassignRequest{Seen: seen, ID: id, Replicas: to} }
}

// recreateTopic deletes a topic, and usually creates a new one with the same name right away.
func (w *World) recreateTopic(topic partition.Topic, f Fault) {
	recreate := f.magnitude < 0.7
	w.sendAdminRequestWithRetries(func(seen log.Offset) any { return partition.DeleteTopicRequest{Seen: seen, Topic: topic.ID} }, maxAdminRequestAttempts, func(done bool) {
		if done && recreate && !w.faultsEnded {
			// Each attempt uses a new topic ID, as a real broker's would.
			w.submitAdminRequest(func(log.Offset) any { return control.CreateTopic{Config: topic.Config, Topic: randomUUID(w.rng)} })
		}
	})
}

// alterMinISR changes a topic's MinISR. It lowers it to 1 only if all replicas are intact, because
// a damaged replica could otherwise become the only complete one.
func (w *World) alterMinISR(topic partition.Topic, minISR int) {
	if minISR < 2 {
		for n := range topic.Partitions {
			if !w.replicasIntact(partition.ID{Topic: topic.ID, Partition: partition.PartitionID(n)}) {
				return
			}
		}
		w.checker.topicsWithMinISRLowered[topic.ID] = true
	}
	change := partition.TopicConfig{MinISR: minISR}
	w.submitAdminRequest(func(seen log.Offset) any {
		return partition.AlterTopicRequest{Seen: seen, Topic: topic.ID, Config: change}
	})
}

// replicasIntact reports whether all replicas of a partition are free of unrepaired damage and on
// running, registered brokers.
func (w *World) replicasIntact(id partition.ID) bool {
	st, ok := w.checker.metadata.Partition(id)
	if !ok {
		return true
	}
	for _, r := range st.Replicas {
		b := w.broker(r)
		m := b.replicaModels[id]
		at, _ := w.checker.metadata.Broker(r)
		if m == nil || m.hasUnreportedDataLoss || m.isDamaged() || b.diskCorruptOrRolledBack || b.p == nil || at.Epoch != b.p.membership.Epoch() {
			return false
		}
	}
	return true
}

// leaderlessPollsPerFault is the number of times that an operator checks for a leaderless partition
// during one fault.
const leaderlessPollsPerFault = 8

// pollForLeaderlessPartition has an operator poll for the duration of a fault, and request an
// unclean election for the first partition that has no leader.
func (w *World) pollForLeaderlessPartition(f Fault, left int) {
	id, st := w.pickPartition(f, func(st *partition.State) bool { return st.Leader == partition.NoBroker })
	switch {
	case w.faultsEnded || st == nil || left == 0:
	case st.Leader == partition.NoBroker:
		w.requestUncleanElection(id, st, f.magnitude)
	default:
		w.schedule(f.For/leaderlessPollsPerFault, nil, noPrecondition, "look", func() { w.pollForLeaderlessPartition(f, left-1) })
	}
}

// requestUncleanElection requests the election of a replica that may lack acknowledged records. It
// does nothing while any replica is corrupt, because that replica could become the only complete
// one.
func (w *World) requestUncleanElection(id partition.ID, st *partition.State, magnitude float64) {
	if slices.ContainsFunc(st.Replicas, func(r partition.BrokerID) bool {
		m := w.broker(r).replicaModels[id]
		return w.broker(r).diskCorruptOrRolledBack || m != nil && m.isDamaged()
	}) {
		return
	}
	to := partition.NoBroker // let the controller choose the most complete available replica
	if magnitude < 0.3 {
		to = st.Replicas[int(magnitude*100)%len(st.Replicas)]
	}
	w.submitAdminRequest(electRequest(id, to))
}

// electRequest builds a request for the unclean election of a replica. NoBroker lets the controller
// choose.
func electRequest(id partition.ID, to partition.BrokerID) adminRequestBuilder {
	return func(seen log.Offset) any { return partition.ElectRequest{Seen: seen, ID: id, To: to} }
}

// deleteRecords asks a leader to delete the given fraction of a partition's committed records.
func (w *World) deleteRecords(id partition.ID, leader partition.BrokerID, fraction float64) {
	if w.transactions != nil && id == w.transactions.coordinatorID {
		return // a broker refuses this for an internal topic
	}
	p := w.checker.partitions[id]
	before := p.logStart + log.Offset(fraction*float64(p.highWatermark-p.logStart))
	w.sendRequest(nil, leader, "wish", needsResponsiveDisk, requestTimeout, func(q *brokerProcess, respond func(any)) {
		q.withLeaderReplica(id, log.NoEpoch, func(c *simReplica, r *local.Role, code partition.Code) {
			if code != partition.OK || r.Begin > c.HighWatermark() || before > c.StableOffset() {
				respond(code)
				return
			}
			_ = c.Trim(before)
			c.completeRequests()
			c.awaitDeletion(c.Log.FirstUndeletedOffset(), maxDeletionPolls, respond)
		})
	}, func(any, error) {})
}

// maxDeletionPolls limits how often a leader checks whether all electable replicas have deleted the
// records that an operator asked to delete.
const maxDeletionPolls = 30

// awaitDeletion responds when no electable replica has records below start, or when no polls are
// left.
func (c *simReplica) awaitDeletion(start log.Offset, left int, respond func(any)) {
	code := partition.NotLeader
	if c.Leader != nil && !c.p.dead {
		code = c.Leader.RemovedCode(start)
	}
	if code == partition.NotAvailable && left > 0 {
		c.p.w.schedule(10*time.Millisecond, c.p.broker, needsResponsiveDisk, "removed", func() { c.awaitDeletion(start, left-1, respond) })
		return
	}
	if code == partition.OK {
		c.p.w.checker.onRecordDeletionConfirmed(c, start)
	}
	respond(code)
}

// maxAdminRequestAttempts is the number of times that an operator tries a request before giving up.
const maxAdminRequestAttempts = 6

// An adminRequestBuilder builds an operator's request to the controller. seen is the metadata
// offset that the operator has seen.
type adminRequestBuilder func(seen log.Offset) any

// submitAdminRequest sends an operator's request to the controller and ignores the result.
func (w *World) submitAdminRequest(build adminRequestBuilder) {
	w.sendAdminRequestWithRetries(build, maxAdminRequestAttempts, func(bool) {})
}

// sendAdminRequestWithRetries sends a request until the controller responds or no attempts are
// left, and then calls done with whether it succeeded. Responses may be lost, so the controller may
// receive a request that it has already executed.
func (w *World) sendAdminRequestWithRetries(build adminRequestBuilder, left int, done func(bool)) {
	retry := func() {
		w.schedule(randomDuration(w.rng, 20*time.Millisecond, 200*time.Millisecond), nil, noPrecondition, "ask", func() { w.sendAdminRequestWithRetries(build, left-1, done) })
	}
	to := w.findController()
	switch {
	case left == 0:
		done(false)
		return
	case to == nil:
		retry()
		return
	}
	req := build(to.p.metadata.Offset())
	w.clientMetadataSource = to.p
	w.sendRequest(nil, to.id, "wish", needsRunningProcess, 5*requestTimeout, func(q *brokerProcess, respond func(any)) {
		if e, ok := req.(partition.ElectRequest); ok {
			respond = w.checker.trackElectionRequest(e.ID, respond)
		}
		if r, ok := req.(partition.ReassignRequest); ok && w.conditionalRequests {
			q.confirmAndReassign(r, respond)
			return
		}
		q.serveControllerRequest(req, respond)
	}, func(v any, err error) {
		var code partition.Code
		switch v := v.(type) {
		case partition.ChangeResponse:
			code = v.Code
			if e, ok := req.(partition.ElectRequest); ok && w.faultsEnded && strings.HasSuffix(v.Text, control.NoElectionText) {
				if st, ok := w.checker.metadata.Partition(e.ID); ok && st.Leader == partition.NoBroker {
					code = partition.NotAttempted // a real client retries too, unless the named leader confirms
				}
			}
		case partition.CreateTopicResponse:
			code = v.Code
		default:
			code = partition.NotController
		}
		switch {
		case err != nil, code == partition.NotController, code == partition.NotAttempted:
			retry()
		default:
			w.checker.counts.Wishes += boolToInt(code == partition.OK)
			w.logDiagnostic("%T is answered: %v", req, v)
			done(code == partition.OK)
		}
	})
}

// findController returns a random broker that considers itself the controller, or nil.
func (w *World) findController() *simBroker {
	from := w.rng.IntN(len(w.brokers))
	for _, b := range slices.Concat(w.brokers[from:], w.brokers[:from]) {
		if b.isController() {
			return b
		}
	}
	return nil
}

// isController reports whether the broker considers itself the controller.
func (b *simBroker) isController() bool { return b.p != nil && b.p.controller.Leading() }
