package node

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/roles"
)

// isOrphan reports whether the metadata has lost the partition of a replica on this broker's disk.
// A replica is created only for a committed partition. Once the table has this process's
// registration, it has that partition too, unless a deletion or a snapshot has scheduled the replica
// for removal.
func isOrphan(t *partition.Table, dirty *roles.Agenda, id partition.ID, self partition.BrokerID, epoch partition.BrokerEpoch) bool {
	_, known := t.Partition(id)
	return !known && replica.Gone(t, id, self, epoch) && !dirty.View(id, epoch).Gone
}

// reportOrphans logs the orphaned replicas that hold records, and leaves their files alone. It
// returns false if the metadata is not recent enough yet. Only runRoles calls it.
func (n *Node) reportOrphans() bool {
	var orphans []partition.ID
	n.mu.RLock()
	epoch := n.Epoch()
	b, _ := n.table.Broker(n.self)
	registered := epoch != 0 && b.Epoch == epoch
	if registered {
		for _, id := range n.dir.IDs() {
			if isOrphan(n.table, &n.dirty, id, n.self, epoch) {
				orphans = append(orphans, id)
			}
		}
	}
	n.mu.RUnlock()
	for _, id := range orphans {
		if f, _ := n.dir.Found(id); f.Log != nil && f.Log.End() > f.Log.Start() {
			n.logger.Error("replica has records of a partition that the metadata has lost; copy its directory to a safe place",
				"broker", n.self, "partition", dirName(f.Topic.Name, id.Partition), "dir", f.Path)
		}
	}
	return registered
}
