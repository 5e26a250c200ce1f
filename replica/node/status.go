package node

import (
	"context"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/local"
)

// StorageStatus describes a node's disk and replicas. Sizes and offsets are -1 if unknown.
type StorageStatus struct {
	InMemory              bool
	FreeBytes, TotalBytes int64
	DiskWait              time.Duration // age of the oldest pending disk operation
	Replicas              []ReplicaStatus
	FileDamage            string // describes a small file that the last scrub left damaged
}

// ReplicaStatus describes one local replica.
type ReplicaStatus struct {
	ID                        partition.ID
	Leads                     bool
	Bytes                     int64
	Start, HighWatermark, End log.Offset
	Damage                    string // empty if none is known

	Transactional bool       // the log may have markers or aborted batches
	Undecided     log.Offset // HighWatermark minus the stable offset; 0 unless Leads is set

	HeldBy    string // the group for which expired records are kept; empty unless Leads is set
	HeldBytes int64
}

// storageStatusTimeout is how long StorageStatus waits for the disk.
const storageStatusTimeout = time.Second

// StorageStatus measures the disk and the replicas. If the disk does not respond within a second,
// the sizes are unknown. Everything else comes from memory.
func (n *Node) StorageStatus(ctx context.Context) StorageStatus {
	s := StorageStatus{InMemory: n.cfg.InMemory, FreeBytes: -1, TotalBytes: -1}
	s.FileDamage, _ = n.fileDamage.Load().(string)
	var logBytes map[partition.ID]int64
	if m := n.startDiskMeasurement(); m.await(ctx, storageStatusTimeout) {
		logBytes = m.logBytes
		if m.use.FreeKnown {
			s.FreeBytes = m.use.Free
		}
		if m.use.Total > 0 {
			s.TotalBytes = m.use.Total
		}
	}
	s.DiskWait = n.disk.oldestPendingCallAge(time.Now())
	if m := n.workers.counters.runningMeasurement.Load(); m != nil && logBytes == nil {
		s.DiskWait = max(s.DiskWait, time.Since(m.startedAt))
	}
	held := n.holds.all()
	for _, r := range n.allReplicas() {
		status := r.status()
		if status.Leads {
			largest := r.largestHold(held[r.ID])
			status.HeldBy = largest.group
			status.HeldBytes = largest.bytes
		}
		if size, ok := logBytes[r.ID]; ok {
			status.Bytes = size
		}
		s.Replicas = append(s.Replicas, status)
	}
	for _, id := range n.dir.IDs() { // a replica that was damaged when it was opened is not in use
		if f, _ := n.dir.Found(id); f.Damage != nil && n.replica(id) == nil {
			s.Replicas = append(s.Replicas, ReplicaStatus{ID: id, Bytes: -1, Start: -1, HighWatermark: -1, End: -1, Damage: f.Damage.Error()})
		}
	}
	return s
}

// status returns the replica's status without its size. It waits neither for the owner nor for the
// disk.
func (r *Replica) status() ReplicaStatus {
	role := r.Role()
	s := ReplicaStatus{ID: r.ID, Bytes: -1, Start: r.Log.FirstUndeletedOffset(), HighWatermark: r.HighWatermark(), End: r.Log.End()}
	if st, ok := r.env.State(r.ID); ok {
		s.Leads = local.Admit(&st, role, log.NoEpoch) == partition.OK
	}
	if s.Leads && s.HighWatermark < role.Begin { // a new leader has yet to hear from its followers
		s.HighWatermark = -1
	}
	if s.Transactional = r.Log.HasTransactions(); s.Transactional && s.Leads && s.HighWatermark >= 0 {
		view := r.View(role)
		s.Undecided = max(s.HighWatermark-(view.High-view.Undecided), 0)
	}
	if err := r.Health.Damage(); err != nil {
		s.Damage = err.Error()
	}
	return s
}
