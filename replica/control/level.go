package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// raiseAfter is how long all brokers must read a level before its records are written (rule C18).
// Until then, an operator can go back to the last release.
const raiseAfter = 10 * time.Minute

// A reading is the highest level of the metadata that one incarnation of a broker reads.
type reading struct {
	epoch partition.BrokerEpoch
	level int32
}

// weigh notes what a broker reads, and from when on the level may rise.
func (c *Controller) weigh(now time.Time, in *HeartbeatRequest) {
	if partition.NewestLevel <= c.table.Level() {
		return
	}
	c.reads[in.Broker] = reading{in.Epoch, max(in.Level, 1)}
	if common := c.readByAll(); common != c.common {
		c.common, c.raiseAt = common, now.Add(raiseAfter)
	}
	if c.founding && len(c.reads) >= max(c.cfg.Voters, len(c.table.Brokers())) {
		// A new cluster has no earlier release to go back to.
		c.founding, c.raiseAt, c.look = false, now, true
	}
}

// readByAll returns the highest level that all registered brokers read, fenced ones too. It leaves
// out those that are named.
func (c *Controller) readByAll(but ...partition.BrokerID) int32 {
	common := int32(partition.NewestLevel)
	for _, b := range c.table.Brokers() {
		if slices.Contains(but, b.ID) {
			continue
		}
		r := c.reads[b.ID]
		if r.epoch != b.Epoch {
			return 1 // not heard of: it may come back with an older release
		}
		common = min(common, r.level)
	}
	return common
}

// nextRaise returns when the level may rise. It is zero if the level is as high as all brokers allow.
func (c *Controller) nextRaise() time.Time {
	if c.common <= c.table.Level() {
		return time.Time{}
	}
	return c.raiseAt
}

// reach reports whether the entry may have records of a level. A request that needs the level
// raises it at once if all registered brokers read it, but for those that are named (rule C18).
func (p *plan) reach(level int32, but ...partition.BrokerID) bool {
	if p.c.table.Level() >= level {
		return true
	}
	if p.c.readByAll(but...) < level {
		return false
	}
	p.add(partition.SetLevel{Level: level}, 5)
	p.tell(Event{Kind: LevelRaised, Level: level})
	return true
}

// allowLifecycle raises the level if cfg has lifecycle settings. If that is not possible, it
// returns the refusal, which is final only if a broker is known to run an earlier release.
func (p *plan) allowLifecycle(cfg partition.TopicConfig) (code partition.Code, why string) {
	if cfg.Level() < partition.LevelOfLifecycle || p.reach(partition.LevelOfLifecycle) {
		return partition.OK, ""
	}
	const needs = "SegmentAge, compaction lags, TombstoneRetention and CompactAndDelete need every broker to support them"
	for _, b := range p.c.table.Brokers() {
		switch r := p.c.reads[b.ID]; {
		case r.epoch != b.Epoch:
			why = fmt.Sprintf("%s, and broker %d has not reported its release; start or remove it", needs, b.ID)
		case r.level < partition.LevelOfLifecycle:
			return partition.Unsupported, fmt.Sprintf("%s, and broker %d runs an earlier release; upgrade all brokers", needs, b.ID)
		}
	}
	return partition.NotAttempted, why
}

// raiseLevel raises the level of the metadata (rule C18).
func (p *plan) raiseLevel(now time.Time) {
	if at := p.c.nextRaise(); !at.IsZero() && !now.Before(at) && p.c.readByAll() == p.c.common {
		p.add(partition.SetLevel{Level: p.c.common}, 5)
		p.tell(Event{Kind: LevelRaised, Level: p.c.common})
	}
}
