package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// recordAssignment records the partition's replica set as of a quorum entry.
func (p *partitionModel) recordAssignment(index log.Offset, replicas []partition.BrokerID) {
	if n := len(p.assignments); n > 0 && slices.Equal(p.assignments[n-1].replicas, replicas) {
		return
	}
	p.assignments = append(p.assignments, replicaAssignment{index, replicas})
}

// assignedTo reports whether the latest metadata assigns the partition to broker b.
func (p *partitionModel) assignedTo(b partition.BrokerID) bool {
	n := len(p.assignments)
	return n > 0 && slices.Contains(p.assignments[n-1].replicas, b)
}

// checkReassignment checks that a change of the replica set leaves at least MinISR complete
// replicas, or as many as there were before (I13). An unclean election that ends a reassignment is
// exempt, because checkElection accounts for its losses.
func (o *invariantChecker) checkReassignment(id partition.ID, p *partitionModel, old, st *partition.State) {
	if slices.Equal(old.Replicas, st.Replicas) || o.isUncleanElection(id, old, st) {
		return
	}
	before, after := o.countCompleteReplicas(old.Replicas, id, p), o.countCompleteReplicas(st.Replicas, id, p)
	if least := min(o.metadata.MinISR(id), len(st.Replicas)); after < min(before, least) {
		o.w.reportViolation("I13", "%s goes from %v to %v: of %d complete copies %d stay, of which %d are needed", p.name, old.Replicas, st.Replicas, before, after, least)
	}
}

// countCompleteReplicas counts the replicas that hold all committed records. A replica that was
// lost or whose disk was replaced counts until its broker registers again, because no other broker
// can know of the loss before then.
func (o *invariantChecker) countCompleteReplicas(replicas []partition.BrokerID, id partition.ID, p *partitionModel) (n int) {
	for _, b := range replicas {
		n += boolToInt(o.describeMissingRecords(o.w.broker(b), id, p) == "")
	}
	return n
}

// onReplicaRemoving checks that a process starts to remove a replica only after applying a
// committed entry that takes the replica away from its broker (I13).
func (o *invariantChecker) onReplicaRemoving(p *brokerProcess, id partition.ID) {
	m := p.broker.replicaModels[id]
	if m == nil {
		return
	}
	m.removing = true
	at := p.metadata.Offset()
	i := len(m.partition.assignments) - 1
	for i >= 0 && m.partition.assignments[i].sinceMetadataOffset > at {
		i--
	}
	if i < 0 || slices.Contains(m.partition.assignments[i].replicas, p.id) {
		o.w.reportViolation("I13", "broker %d removes its copy of %s by the metadata of entry %d, which leaves it there", p.id, m.partition.name, at)
	}
}

// onReplicaRemoved drops the model of a replica that has been removed.
func (o *invariantChecker) onReplicaRemoved(p *brokerProcess, id partition.ID) {
	if p.broker.replicaModels[id] != nil {
		delete(p.broker.replicaModels, id)
		o.w.trace("removed", p.id, int64(id.Partition), int64(p.metadata.Offset()))
		o.counts.Removed++
	}
}
