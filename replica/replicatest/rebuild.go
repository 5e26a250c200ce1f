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
	if c.Lost.Load() || !c.Health.MarkDamaged(err) {
		return
	}
	c.p.w.trace("damaged", c.p.id, int64(c.ID.Partition), 0)
	c.p.w.narrate("broker %d: %s: %v", c.p.id, c.model.partition.name, err)
	c.p.w.observer.checkReportedDamage(c, err)
	c.p.reconcileReplica(c.ID)
}

// handleCleanupError handles a disk error from retention or compaction.
func (c *simReplica) handleCleanupError(err error) {
	switch {
	case errors.Is(err, log.ErrFailed), err != nil && c.p.isCrash(err):
		c.p.Offline(err)
	case errors.Is(err, log.ErrCorrupt):
		c.markDamaged(err)
	}
}

// scrub verifies the flushed records of all replicas on disk, bypassing the cache, and schedules
// the next scrub.
func (p *process) scrub() {
	buf := make([]byte, 4<<10)
	for _, c := range slices.Clone(p.replicas) {
		if c.scrub(buf); p.dead {
			return
		}
	}
	p.w.schedule(scrubInterval, p.b, needsDisk, "scrub", p.scrub)
}

func (c *simReplica) scrub(buf []byte) {
	if c.Lost.Load() {
		return
	}
	whole, verified, err := c.Scrub(buf, func() error { return nil })
	if err != nil && c.p.isCrash(err) {
		c.p.Offline(err)
	}
	if whole {
		c.p.w.observer.onScrubbed(c)
	}
	if verified {
		c.p.reconcileReplica(c.ID)
	}
}

// Announce notifies the controller that a replica must be rebuilt, unless such a request is already
// in flight.
func (p *process) Announce(id partition.ID, lastRoleEpoch log.Epoch) {
	m, ok := p.member.Discard(id, lastRoleEpoch)
	if !ok {
		return
	}
	p.w.trace("announce", p.id, int64(id.Partition), int64(lastRoleEpoch))
	p.sendToController("discard", 2*requestTimeout, m, func(v any, err error) {
		got, ok := v.(replica.DiscardAnswer)
		p.member.Discarded(id, err != nil || !ok || got.Code != partition.OK)
	})
}

// reconcileReplica schedules a role update for one replica.
func (p *process) reconcileReplica(id partition.ID) {
	p.dirty.Mark(id)
	p.scheduleRoleUpdate()
}
