package node

import (
	"fmt"
	"math"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/log/vfs"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/internal/diskadmission"
	"github.com/samsalog/samsa/replica/internal/local"
)

// ampleSpaceBytes allows larger transactions than any handler makes.
const ampleSpaceBytes = 1 << 30

// keepSpaceForHandlers sets the margin of the broker's logs. Its directory must exist.
func (n *Node) keepSpaceForHandlers() {
	capacity := int64(math.MaxInt64)
	if disk, ok := n.cfg.FS.(vfs.CapacityReporter); ok {
		if total, err := disk.Capacity(n.cfg.Dir); err == nil {
			capacity = total
		}
	}
	gate := &n.diskGate
	gate.Space, gate.KeptFree, gate.HandlerSpace = n.diskSpace, n.keptFreeBytes, limits.HandlerSpace(n.keptFreeBytes, capacity)
	n.diskSpace.SetMargin(gate.HandlerSpace)
}

// ClaimSpace applies the limits of package diskadmission to b, the batch of p.
func (h replicaCallbacks) ClaimSpace(p *local.Producer, b log.Batch) (claimed int, _ error) {
	r := h.replica
	if r.Topic.Name == control.OffsetsTopic {
		if err := r.checkMemoryForCommit(b); err != nil {
			return 0, err
		}
	}
	return r.env.diskGate.Claim(diskadmission.RequestOf(r.Topic.Name, p, b), h)
}

// ReleaseSpace ends a claim of ClaimSpace.
func (h replicaCallbacks) ReleaseSpace(claimed int) {
	h.replica.env.membership.diskSpace.Release(claimed)
}

// NeedsFullFollower implements [diskadmission.Host].
func (h replicaCallbacks) NeedsFullFollower() bool {
	return h.replica.env.fullFollower(h.replica.ID) != partition.NoBroker
}

// IsCompacted implements [diskadmission.Host]. After a restart, the replica's Topic has only the fields of a label.
func (h replicaCallbacks) IsCompacted() bool {
	topic, _ := h.replica.env.TopicByID(h.replica.ID.Topic)
	return topic.Config.Compact
}

// UndeletedBytes implements [diskadmission.Host].
func (h replicaCallbacks) UndeletedBytes(matches func(topic string) bool) (total int64) {
	for _, r := range h.replica.env.membership.localReplicas() {
		if matches(r.Topic.Name) {
			size, _ := r.undeletedSize() // 0 if the log is damaged or closed
			total += size
		}
	}
	return total
}

// undeletedSize avoids the read that locates the log start if only compaction deletes the topic's records.
func (r *Replica) undeletedSize() (int64, error) {
	if _, role := topics.ParseName(r.Topic.Name); role == topics.Wait || role == topics.JobTable {
		return r.Log.Size()
	}
	return r.Log.SizeFrom(r.Log.Start())
}

// fullFollower is [diskadmission.FullFollower] for a partition that this broker leads.
func (c *sharedNodeState) fullFollower(id partition.ID) partition.BrokerID {
	if !c.hasFullBroker.Load() {
		return partition.NoBroker
	}
	c.mu.RLock()
	defer c.mu.RUnlock()
	return diskadmission.FullFollower(c.table, id, c.self)
}

// transactionBytes returns the [partition.ProduceResponse.TransactionBytes]. The full broker may be a follower.
func (n *Node) transactionBytes() int64 {
	space := n.diskSpace.Surplus()
	if n.diskSpace.InMargin() || n.hasFullBroker.Load() {
		space = min(space, n.diskGate.HandlerSpace/2)
	}
	if space >= ampleSpaceBytes {
		return 0
	}
	return limits.TransactionBytes(space)
}

// explainFullDisk returns the [partition.ProduceResponse.Reason] for a partition.
func (n *Node) explainFullDisk(id partition.ID) string {
	if reason := n.holds.explain(); reason != "" {
		return reason
	}
	if follower := n.fullFollower(id); follower != partition.NoBroker {
		return fmt.Sprintf("the partition needs broker %d for its MinISR, whose disk is full or unresponsive", follower)
	}
	return ""
}
