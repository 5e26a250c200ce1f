package roles

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A DirtySet tracks the partitions whose local replicas must be reconciled with the metadata.
// Create one with [NewDirtySet]. It is not safe for concurrent use.
type DirtySet struct {
	self               partition.BrokerID
	metadata           *partition.Table
	hasReplica         func(partition.ID) bool // reports whether a local replica exists or is being created
	dirty              map[partition.ID]bool
	allDirty           bool                  // every partition is dirty, for example because a broker has changed
	retryPending       bool                  // the next Resume marks every partition, to retry after a disk error
	unassignedReplicas map[partition.ID]bool // replicas that a committed record has taken away from this broker
	unlistedReplicas   map[partition.ID]bool // replicas of partitions that a snapshot neither lists nor shows as deleted
}

// NewDirtySet returns an empty set for broker self. table is the latest metadata. hasReplica
// reports whether the broker has, or is creating, a replica of a partition.
func NewDirtySet(self partition.BrokerID, table *partition.Table, hasReplica func(partition.ID) bool) DirtySet {
	return DirtySet{
		self: self, metadata: table, hasReplica: hasReplica,
		dirty: make(map[partition.ID]bool), unassignedReplicas: make(map[partition.ID]bool), unlistedReplicas: make(map[partition.ID]bool),
	}
}

// Applied marks the partitions that a metadata entry has affected.
func (d *DirtySet) Applied(changes partition.Changes) {
	d.Mark(changes.Partitions...)
	d.updateUnassigned(changes.Partitions...)
	for _, id := range changes.Topics { // a configuration change affects all of the topic's partitions
		topic, _ := d.metadata.TopicByID(id)
		for i := range topic.Partitions {
			d.dirty[partition.ID{Topic: id, Partition: partition.PartitionID(i)}] = true
		}
	}
	d.allDirty = d.allDirty || len(changes.Brokers) > 0 || changes.Level
}

// Restored marks every partition after the table was replaced from a snapshot. replicas must list
// all local replicas, because no later record mentions a topic that was deleted before the
// snapshot. If the table tracks deletions, the mere absence of a partition removes no records.
func (d *DirtySet) Restored(replicas []partition.ID) {
	d.Mark(replicas...)
	deleted := d.metadata.UnconfirmedDeletions(d.self)
	for _, id := range replicas {
		if _, known := d.metadata.Partition(id); known || deleted[id.Topic] || !d.metadata.TracksDeletions() {
			d.updateUnassigned(id)
		} else {
			d.unlistedReplicas[id] = true
		}
	}
	d.allDirty = true
}

// updateUnassigned records which of the partitions have a local replica but are no longer assigned
// to this broker. Replicas are identified by topic ID, so a late update for a topic cannot affect
// another topic of the same name.
func (d *DirtySet) updateUnassigned(ids ...partition.ID) {
	for _, id := range ids {
		delete(d.unlistedReplicas, id)
		st, known := d.metadata.Partition(id)
		if mine := known && slices.Contains(st.Replicas, d.self); !mine && d.hasReplica(id) {
			d.unassignedReplicas[id] = true
		} else {
			delete(d.unassignedReplicas, id)
		}
	}
}

// Mark marks partitions as dirty.
func (d *DirtySet) Mark(ids ...partition.ID) {
	for _, id := range ids {
		d.dirty[id] = true
	}
}

// MarkAll marks all of this broker's partitions as dirty.
func (d *DirtySet) MarkAll() { d.allDirty = true }

// Postpone makes the next call of [DirtySet.Resume] mark all partitions. It is used to retry after
// a transient disk error.
func (d *DirtySet) Postpone() { d.retryPending = true }

// Resume marks all partitions if work was postponed, and reports whether it was.
func (d *DirtySet) Resume() bool {
	postponed := d.retryPending
	d.allDirty, d.retryPending = d.allDirty || postponed, false
	return postponed
}

// IsEmpty reports whether no partition is dirty.
func (d *DirtySet) IsEmpty() bool { return len(d.dirty) == 0 && !d.allDirty }

// Take returns the dirty partitions, sorted by ID, and empties the set.
func (d *DirtySet) Take() []partition.ID {
	if d.allDirty {
		d.Mark(d.metadata.PartitionsOf(d.self)...)
		maps.Copy(d.dirty, d.unassignedReplicas)
		maps.Copy(d.dirty, d.unlistedReplicas)
	}
	ids := slices.SortedFunc(maps.Keys(d.dirty), partition.ID.Compare)
	clear(d.dirty)
	d.allDirty = false
	return ids
}

// View returns the metadata of one partition. epoch is this broker's epoch.
func (d *DirtySet) View(id partition.ID, epoch partition.BrokerEpoch) View {
	a, mine := replica.Assign(d.metadata, id, d.self, epoch)
	topic, _ := d.metadata.TopicByID(id.Topic)
	return View{
		Assignment: a, Topic: topic.Config, Mine: mine, Gone: d.unassignedReplicas[id] && replica.Gone(d.metadata, id, d.self, epoch),
		CreatedByEarlierRelease: d.metadata.PredatesCleanupSettings(id),
		FormerlyCompacted:       topic.FormerlyCompacted, Orphaned: d.unlistedReplicas[id] && replica.Gone(d.metadata, id, d.self, epoch),
	}
}

// Assigned returns the partitions that are assigned to this broker. It returns false unless the
// metadata shows the broker as registered with epoch.
func (d *DirtySet) Assigned(epoch partition.BrokerEpoch) ([]partition.ID, bool) {
	b, ok := d.metadata.Broker(d.self)
	if !ok || epoch == 0 || b.Epoch != epoch {
		return nil, false
	}
	return d.metadata.PartitionsOf(d.self), true
}

// hasPendingDeletions reports whether any local replica is waiting to be deleted.
func (d *DirtySet) hasPendingDeletions() bool { return len(d.unassignedReplicas) > 0 }

// DeletedThrough returns the metadata offset up to which the broker can confirm the deletions of
// topics. It returns 0 if there is none to confirm, or if a replica is still waiting to be deleted.
func (d *DirtySet) DeletedThrough() log.Offset {
	r := partition.ConfirmDeletions{Broker: d.self, Through: d.metadata.Offset()}
	if d.hasPendingDeletions() || !d.metadata.AwaitsConfirmation(r) {
		return 0
	}
	return r.Through
}

// setGone sets whether a partition's local replica is still waiting to be deleted.
func (d *DirtySet) setGone(id partition.ID, gone bool) {
	delete(d.unlistedReplicas, id)
	if gone {
		d.unassignedReplicas[id] = true
	} else {
		delete(d.unassignedReplicas, id)
	}
}
