package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// raiseAfter is how long all brokers must support a metadata level before its records are written
// (rule C18). Until then, an operator can roll back to the previous release.
const raiseAfter = 10 * time.Minute

// supportedLevel is the highest metadata level that one incarnation of a broker can read.
type supportedLevel struct {
	epoch partition.BrokerEpoch
	level int32
}

// recordSupportedLevel stores the level that a heartbeat reports, and updates the time at which the
// metadata level may rise.
func (c *Controller) recordSupportedLevel(now time.Time, in *HeartbeatRequest) {
	if partition.NewestLevel <= c.table.Level() {
		return
	}
	c.supportedLevels[in.Broker] = supportedLevel{in.Epoch, max(in.Level, 1)}
	if common := c.levelSupportedByAll(); common != c.commonLevel {
		c.commonLevel, c.raiseLevelAt = common, now.Add(raiseAfter)
	}
	if c.bootstrapping && len(c.supportedLevels) >= max(c.cfg.Voters, len(c.table.Brokers())) {
		// A new cluster has no earlier release to roll back to.
		c.bootstrapping, c.raiseLevelAt, c.needsPlan = false, now, true
	}
}

// levelSupportedByAll returns the highest level that all registered brokers support, including
// fenced ones but not those in except.
func (c *Controller) levelSupportedByAll(except ...partition.BrokerID) int32 {
	common := int32(partition.NewestLevel)
	for _, b := range c.table.Brokers() {
		if slices.Contains(except, b.ID) {
			continue
		}
		r := c.supportedLevels[b.ID]
		if r.epoch != b.Epoch {
			return 1 // no report yet: it may return with an older release
		}
		common = min(common, r.level)
	}
	return common
}

// nextLevelRaise returns when the metadata level may rise, or the zero time if it is already as
// high as all brokers support.
func (c *Controller) nextLevelRaise() time.Time {
	if c.commonLevel <= c.table.Level() {
		return time.Time{}
	}
	return c.raiseLevelAt
}

// ensureLevel reports whether the entry may contain records of the given level. If necessary it
// raises the metadata level at once, provided that all registered brokers other than those in
// except support it (rule C18).
func (p *plan) ensureLevel(level int32, except ...partition.BrokerID) bool {
	if p.c.table.Level() >= level {
		return true
	}
	if p.c.levelSupportedByAll(except...) < level {
		return false
	}
	p.add(partition.SetLevel{Level: level}, 5)
	p.addEvent(Event{Kind: LevelRaised, Level: level})
	return true
}

// ensureLifecycleLevel raises the metadata level if cfg has lifecycle settings. If that is not
// possible, it returns an error code and a reason. The error is permanent only if a broker is known
// to run an earlier release.
func (p *plan) ensureLifecycleLevel(cfg partition.TopicConfig) (code partition.Code, reason string) {
	if cfg.Level() < partition.LevelOfLifecycle || p.ensureLevel(partition.LevelOfLifecycle) {
		return partition.OK, ""
	}
	const needs = "SegmentAge, compaction lags, TombstoneRetention and CompactAndDelete need every broker to support them"
	for _, b := range p.c.table.Brokers() {
		switch r := p.c.supportedLevels[b.ID]; {
		case r.epoch != b.Epoch:
			reason = fmt.Sprintf("%s, and broker %d has not reported its release; start or remove it", needs, b.ID)
		case r.level < partition.LevelOfLifecycle:
			return partition.Unsupported, fmt.Sprintf("%s, and broker %d runs an earlier release; upgrade all brokers", needs, b.ID)
		}
	}
	return partition.NotAttempted, reason
}

// raiseLevel raises the metadata level if that is due (rule C18).
func (p *plan) raiseLevel(now time.Time) {
	if at := p.c.nextLevelRaise(); !at.IsZero() && !now.Before(at) && p.c.levelSupportedByAll() == p.c.commonLevel {
		p.add(partition.SetLevel{Level: p.c.commonLevel}, 5)
		p.addEvent(Event{Kind: LevelRaised, Level: p.c.commonLevel})
	}
}
