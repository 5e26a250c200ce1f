package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/partition"
)

// metadataLevelUpgradeDelay is how long all brokers must support a metadata level up to
// [upgrade.LastQuickLevel] before its records are written (rule C18). Until then, an operator can roll
// back to the previous release.
const metadataLevelUpgradeDelay = 10 * time.Minute

// supportedMetadataLevel is the highest metadata level that one incarnation of a broker can read.
type supportedMetadataLevel struct {
	epoch partition.BrokerEpoch
	level int32
	since time.Time // when the broker began to support it, possibly in an earlier incarnation

	founder bool // see HeartbeatRequest.Founder
}

// recordSupportedMetadataLevel stores the level that a heartbeat reports, and updates the time at
// which the metadata level may rise.
func (c *Controller) recordSupportedMetadataLevel(now time.Time, in *HeartbeatRequest) {
	report := supportedMetadataLevel{in.Epoch, max(in.Level, 1), now.Add(-in.LevelAge), in.Founder}
	if last := c.supportedMetadataLevels[in.Broker]; last.level == report.level && last.since.Before(report.since) {
		report.since = last.since // a broker without a directory forgets its age
	}
	c.supportedMetadataLevels[in.Broker] = report
	if partition.NewestLevel <= c.table.Level() {
		return
	}
	if common := c.metadataLevelSupportedByAll(); common != c.commonMetadataLevel {
		c.commonMetadataLevel, c.raiseMetadataLevelAt = common, now.Add(metadataLevelUpgradeDelay)
	}
	if c.isClusterNew() && len(c.supportedMetadataLevels) >= max(c.cfg.Voters, len(c.table.Brokers())) {
		// A new cluster has no earlier release to roll back to.
		c.bootstrapping, c.raiseMetadataLevelAt, c.needsReevaluation = false, now, true
		c.lastQuickLevel = max(c.lastQuickLevel, c.commonMetadataLevel)
	}
}

// isClusterNew reports whether the cluster has yet to get its first metadata level. Only the first
// controller sees it without brokers. Its successors rely on the voters, which store that they have founded it.
func (c *Controller) isClusterNew() bool {
	founders := 0
	for _, report := range c.supportedMetadataLevels {
		if report.founder {
			founders++
		}
	}
	return c.bootstrapping || founders >= c.cfg.Voters && c.table.Level() < min(c.commonMetadataLevel, upgrade.LastQuickLevel+1)
}

// metadataLevelSupportedByAll returns the highest level that all registered brokers support,
// including fenced ones but not those in except.
func (c *Controller) metadataLevelSupportedByAll(except ...partition.BrokerID) int32 {
	common := int32(partition.NewestLevel)
	for _, b := range c.table.Brokers() {
		if slices.Contains(except, b.ID) {
			continue
		}
		r := c.supportedMetadataLevels[b.ID]
		if r.epoch != b.Epoch {
			return 1 // no report yet: it may return with an older release
		}
		common = min(common, r.level)
	}
	return common
}

// brokersBelowLevel returns the brokers that keep the metadata from reaching a level: those that run
// an earlier release, and those that have not reported their release.
func (c *Controller) brokersBelowLevel(level int32) (old, silent []partition.BrokerID) {
	if c.table.Level() >= level {
		return nil, nil
	}
	for _, b := range c.table.Brokers() {
		switch r := c.supportedMetadataLevels[b.ID]; {
		case r.epoch != b.Epoch:
			silent = append(silent, b.ID)
		case r.level < level:
			old = append(old, b.ID)
		}
	}
	return old, silent
}

// nextMetadataLevelUpgrade returns the level to which the metadata rises by itself, and when. The time is
// zero if the level is already as high as all brokers support.
func (c *Controller) nextMetadataLevelUpgrade() (level int32, at time.Time) {
	if c.commonMetadataLevel <= c.table.Level() {
		return 0, time.Time{}
	}
	if quick := min(c.commonMetadataLevel, c.lastQuickLevel); quick > c.table.Level() {
		return quick, c.raiseMetadataLevelAt
	}
	for _, b := range c.table.Brokers() {
		if due := c.supportedMetadataLevels[b.ID].since.Add(upgrade.Delay); due.After(at) {
			at = due
		}
	}
	return c.commonMetadataLevel, at
}

// ensureMetadataLevel reports whether the entry may contain records of the given level. If
// necessary it raises a quick level at once, provided that all registered brokers other than those
// in except support it (rule C18).
func (p *metadataPlan) ensureMetadataLevel(level int32, except ...partition.BrokerID) bool {
	if p.controller.table.Level() >= level {
		return true
	}
	if level > p.controller.lastQuickLevel || p.controller.metadataLevelSupportedByAll(except...) < level {
		return false
	}
	p.raiseMetadataLevel(level)
	return true
}

func (p *metadataPlan) raiseMetadataLevel(level int32) {
	p.addRecord(partition.SetLevel{Level: level}, 5)
	p.addEvent(Event{Kind: LevelRaised, Level: level})
}

const keyHistoryLevelText = "KeyHistory needs a newer metadata level: " + upgrade.Remedy

// ensureMetadataLevelForTopic raises the metadata level to that of a topic's settings, if they were
// added after the key hash. If that is not possible, it returns an error code and a reason. The
// error is permanent only if a broker is known to run an earlier release, or no request may raise
// the level.
func (p *metadataPlan) ensureMetadataLevelForTopic(level int32) (code partition.Code, reason string) {
	if level < partition.LevelOfCleanupSettings || p.ensureMetadataLevel(level) {
		return partition.OK, ""
	}
	if level == partition.LevelOfKeyHistory {
		return partition.Unsupported, keyHistoryLevelText
	}
	needs := "SegmentAge, compaction lags, TombstoneRetention and CompactAndDelete need every broker to support them"
	if level == partition.LevelOfKafkaConfigs {
		needs = "LogAppendTime, timestamp limits and most of Kafka's topic configs need every broker to support them"
	}
	for _, b := range p.controller.table.Brokers() {
		switch r := p.controller.supportedMetadataLevels[b.ID]; {
		case r.epoch != b.Epoch:
			reason = fmt.Sprintf("%s, and broker %d has not reported its release; start or remove it", needs, b.ID)
		case r.level < level:
			return partition.Unsupported, fmt.Sprintf("%s, and broker %d runs an earlier release; upgrade all brokers", needs, b.ID)
		}
	}
	return partition.NotAttempted, reason
}

// raiseMetadataLevelIfDue raises the metadata level if that is due (rule C18).
func (p *metadataPlan) raiseMetadataLevelIfDue(now time.Time) {
	c := p.controller
	if level, at := c.nextMetadataLevelUpgrade(); !at.IsZero() && !now.Before(at) && c.metadataLevelSupportedByAll() == c.commonMetadataLevel {
		p.raiseMetadataLevel(level)
	}
}

// finalizeUpgradeHandler handles [upgrade.FinalizeRequest].
type finalizeUpgradeHandler struct{ adminRequest }

func (r *finalizeUpgradeHandler) respondOrPlanRecords(p *metadataPlan) any {
	c := p.controller
	goal := int32(partition.NewestLevel)
	for _, b := range c.table.Brokers() {
		report := c.supportedMetadataLevels[b.ID]
		if goal = max(goal, report.level); report.epoch != b.Epoch && !b.Fenced {
			return r.reject(partition.NotAttempted, "broker %d has not reported its release yet", b.ID)
		}
	}
	switch old, silent := c.brokersBelowLevel(goal); {
	case c.table.Level() >= goal:
		return r.successResponse(c.table, "")
	case len(old) > 0:
		return r.reject(partition.Unsupported, "broker %d runs an earlier release; upgrade all brokers", old[0])
	case len(silent) > 0:
		return r.reject(partition.NotAttempted, "broker %d has not reported its release; start or remove it", silent[0])
	case goal > partition.NewestLevel || r.attempts >= maxProposalAttempts:
		return r.errorResponse(partition.NotAttempted)
	case !p.isEntryFull() && len(p.changedBrokers) == 0:
		p.raiseMetadataLevel(goal)
	}
	return nil
}

// enableTransactionsHandler handles a request to raise the metadata level for transactions.
type enableTransactionsHandler struct{ adminRequest }

func (r *enableTransactionsHandler) respondOrPlanRecords(p *metadataPlan) any {
	switch old, silent := p.controller.brokersBelowLevel(partition.LevelOfTransactions); {
	case p.controller.table.Level() >= partition.LevelOfTransactions:
		return r.successResponse(p.controller.table, "")
	case len(old) > 0:
		return r.reject(partition.Unsupported, "broker %d runs an earlier release, which has no transactions; upgrade all brokers", old[0])
	case len(silent) > 0:
		return r.reject(partition.NotAttempted, "transactions need every broker to support them, and broker %d has not reported its release; start or remove it", silent[0])
	case r.attempts >= maxProposalAttempts:
		return r.errorResponse(partition.NotAttempted)
	case p.isEntryFull() || len(p.changedBrokers) > 0:
	case !p.ensureMetadataLevel(partition.LevelOfTransactions):
		return r.errorResponse(partition.NotAttempted)
	}
	return nil
}
