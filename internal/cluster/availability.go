package cluster

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// PartitionAvailable reports whether, by the client's view, a partition exists and can commit a record.
func (r *Router) PartitionAvailable(id partition.ID) bool {
	t, _ := r.View.TopicByID(id.Topic)
	st, ok := r.View.State(id)
	minISR := min(r.MinISR(t, id.Partition), len(st.Replicas)) // a Kafka topic's setting may be higher
	return ok && st.Leader != partition.NoBroker && len(st.ISR) >= minISR
}

func (r *Router) partitionsByAvailability(t partition.Topic) (available, unavailable []partition.PartitionID) {
	for p := range partition.PartitionID(len(t.Partitions)) {
		if r.PartitionAvailable(partition.ID{Topic: t.ID, Partition: p}) {
			available = append(available, p)
		} else {
			unavailable = append(unavailable, p)
		}
	}
	return available, unavailable
}

// AcceptsRecords implements [produce.Cluster]. Only AcksAll needs MinISR replicas.
func (r *Router) AcceptsRecords(id partition.ID, acks partition.Acks) bool {
	if acks == partition.AcksAll {
		return r.PartitionAvailable(id)
	}
	st, ok := r.View.State(id)
	return ok && st.Leader != partition.NoBroker
}

// PartitionForKeyless returns the partition of t for records that may go to any. It skips unavailable
// partitions, and then those whose leader's disk is full, unless none would remain. A random turn, which
// must not be negative, selects the others evenly.
func (r *Router) PartitionForKeyless(t partition.Topic, turn int) partition.PartitionID {
	isFull := func(p partition.PartitionID) bool {
		st, _ := r.View.State(partition.ID{Topic: t.ID, Partition: p})
		leader, _ := r.View.Broker(st.Leader)
		return leader.Full
	}
	p := partition.PartitionID(turn % len(t.Partitions))
	if r.PartitionAvailable(partition.ID{Topic: t.ID, Partition: p}) && !isFull(p) {
		return p
	}
	available, _ := r.partitionsByAvailability(t)
	if withSpace := slices.DeleteFunc(slices.Clone(available), isFull); len(withSpace) > 0 {
		available = withSpace
	}
	if len(available) == 0 || slices.Contains(available, p) {
		return p
	}
	return available[turn/len(t.Partitions)%len(available)]
}
