package replicatest

import (
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// scrubInterval is the time between two scrubs of a process's replicas.
const scrubInterval = 2 * time.Second

// markDamaged records that part of the replica's log is corrupt, and schedules its repair.
func (c *simReplica) markDamaged(err error) {
	if c.Unusable.Load() || !c.Health.MarkDamaged(err) {
		return
	}
	c.p.w.trace("damaged", c.p.id, int64(c.ID.Partition), 0)
	c.p.w.logDiagnostic("broker %d: %s: %v", c.p.id, c.model.partition.name, err)
	c.p.w.checker.checkReportedDamage(c, err)
	c.p.reconcileReplica(c.ID)
}

// handleCleanupError handles a disk error from retention or compaction.
func (c *simReplica) handleCleanupError(err error) {
	switch {
	case errors.Is(err, log.ErrFailed), err != nil && c.p.isSimulatedCrash(err):
		c.p.Offline(err)
	case errors.Is(err, log.ErrCorrupt):
		c.markDamaged(err)
	}
}

// scrubAllLogs verifies the flushed records of all replicas on disk, bypassing the cache, and
// schedules the next scrub.
func (p *brokerProcess) scrubAllLogs() {
	buf := make([]byte, 4<<10)
	for _, c := range slices.Clone(p.replicas) {
		if c.scrubLog(buf); p.dead {
			return
		}
	}
	p.w.schedule(scrubInterval, p.broker, needsResponsiveDisk, "scrub", p.scrubAllLogs)
}

func (c *simReplica) scrubLog(buf []byte) {
	if c.Unusable.Load() {
		return
	}
	whole, verified, err := c.Scrub(buf, func() error { return nil })
	if err != nil && c.p.isSimulatedCrash(err) {
		c.p.Offline(err)
	}
	if whole {
		c.p.w.checker.onLogScrubbed(c)
	}
	if verified {
		c.p.reconcileReplica(c.ID)
	}
}

// RequestRebuild notifies the controller that a replica must be rebuilt, unless such a request is already
// in flight.
func (p *brokerProcess) RequestRebuild(toRebuild partition.ID, lastRoleEpoch log.Epoch) {
	m, ok := p.membership.Discard(toRebuild, lastRoleEpoch)
	if !ok {
		return
	}
	p.w.trace("announce", p.id, int64(toRebuild.Partition), int64(lastRoleEpoch))
	p.sendToController("discard", 2*requestTimeout, m, func(v any, err error) {
		got, ok := v.(replica.DiscardAnswer)
		p.membership.Discarded(toRebuild, err != nil || !ok || got.Code != partition.OK)
	})
}

// reconcileReplica schedules a role update for one replica.
func (p *brokerProcess) reconcileReplica(id partition.ID) {
	p.dirtyPartitions.Mark(id)
	p.scheduleRoleUpdate()
}
