package node

import (
	"math"
	"time"

	"github.com/samsalog/samsa/log"
)

// A broker considers its disk full as soon as one record does not fit. It notifies the controller,
// which moves leadership to other brokers and lets them commit without this one where possible.

// markDiskFull records that a record or a new replica did not fit on the disk.
func (m *brokerMembership) markDiskFull() {
	if m.updateStatus(func() bool { return m.status.MarkDiskFull(time.Now()) }) {
		m.logger.Warn("disk filled up", "broker", m.self, "dir", m.cfg.Dir)
	}
}

// checkDiskSpaceFreed clears the disk-full state once no write has failed for a while and there is
// ample free space.
func (m *brokerMembership) checkDiskSpaceFreed() {
	now := time.Now()
	m.mu.RLock()
	noRecentFailure := m.status.DiskFullCooldownElapsed(now)
	m.mu.RUnlock()
	if noRecentFailure && m.diskSpace.Ample() && m.updateStatus(func() bool { return m.status.ClearDiskFull(now) }) {
		m.logger.Info("disk space freed", "broker", m.self, "dir", m.cfg.Dir)
	}
}

// deleteQuarantinedSegments frees disk space by deleting the segments that were quarantined when
// the replica was rebuilt.
func (r *Replica) deleteQuarantinedSegments() {
	deleted, err := log.DropAside(r.env.cfg.FS, r.Path)
	if deleted || err != nil {
		r.env.logger.Warn("quarantined copy deleted to free disk space", "partition", r.name(), "error", err)
	}
}

// DiskUse describes a broker's disk usage and free space.
type DiskUse struct {
	Logs int64 // total size in bytes of the stored batches
	Free int64 // bytes still available on the disk; 0 if unknown

	OpenFiles int // open partition files; 0 for an in-memory file system

	measuredAt time.Time
}

// diskUseMaxAge is the age at which a DiskUse is measured again.
const diskUseMaxAge = 10 * time.Second

// diskUse returns the latest measurement, or nil if there is none. It never waits, because the disk
// may hang. If the measurement is stale, a worker refreshes it for a later call.
func (n *Node) diskUse() *DiskUse {
	c := &n.workers.counters
	last := c.diskUse.Load()
	stale := last == nil || time.Since(last.measuredAt) >= diskUseMaxAge
	if stale && n.ctx.Err() == nil && c.measuringDiskUse.CompareAndSwap(false, true) {
		n.workers.Go(func() {
			defer c.measuringDiskUse.Store(false)
			c.diskUse.Store(n.measureDiskUse())
		})
	}
	return last
}

func (n *Node) measureDiskUse() *DiskUse {
	use := &DiskUse{measuredAt: time.Now()}
	for _, r := range n.allReplicas() {
		size, _ := r.Log.Size() // fails if the log is damaged or closed
		use.Logs += size
	}
	if n.fileLimit != nil {
		use.OpenFiles = n.fileLimit.Open()
	}
	if disk, ok := n.cfg.FS.(log.Roomer); ok {
		if free, err := disk.Room(n.cfg.Dir); err == nil && free < math.MaxInt64 {
			use.Free = free
		}
	}
	return use
}
