package control

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/upgrade"
	"github.com/samsalog/samsa/partition"
)

// supportedMetadataLevel is the highest metadata level that one incarnation of a broker can read.
type supportedMetadataLevel struct {
	epoch partition.BrokerEpoch
	level int32
	since time.Time // when the broker began to support it, possibly in an earlier incarnation
}

func (c *Controller) recordSupportedMetadataLevel(now time.Time, in *HeartbeatRequest) {
	report := supportedMetadataLevel{in.Epoch, in.Level, now.Add(-in.LevelAge)}
	if last := c.supportedMetadataLevels[in.Broker]; last.level == report.level && last.since.Before(report.since) {
		report.since = last.since // a broker without a directory forgets its age
	}
	c.supportedMetadataLevels[in.Broker] = report
}

// brokersBelowLevel returns the brokers that have reported a lower level, and those that have reported none.
func (c *Controller) brokersBelowLevel(level int32) (old, silent []partition.BrokerID) {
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

// levelUpgradeTime returns when the level rises to [partition.NewestLevel] by itself (rule C18). It is zero
// if the level is there already, or a registered broker may not support it.
func (c *Controller) levelUpgradeTime() (at time.Time) {
	if level := c.table.Level(); level < c.minLevel || level >= partition.NewestLevel {
		return time.Time{}
	}
	for _, b := range c.table.Brokers() {
		r := c.supportedMetadataLevels[b.ID]
		if r.epoch != b.Epoch || r.level < partition.NewestLevel {
			return time.Time{}
		}
		if due := r.since.Add(upgrade.Delay); due.After(at) {
			at = due
		}
	}
	return at
}

func (c *Controller) isLevelUpgradeDue(now time.Time) bool {
	at := c.levelUpgradeTime()
	return !at.IsZero() && !now.Before(at)
}

// raiseToMinLevel plans the only entry that is allowed below [partition.MinLevel] (rule C18). A broker that is down
// does not hold it back. One that runs an older release does, because the entry would stop it, and with it perhaps
// the quorum. The brokers of this release then stop instead, when their requests are rejected.
func (p *metadataPlan) raiseToMinLevel() {
	c := p.controller
	c.needsReevaluation = true
	switch old, silent := c.brokersBelowLevel(c.minLevel); {
	case len(c.table.Brokers()) == 0:
		p.raiseMetadataLevel(partition.NewestLevel) // a new cluster has no release to roll back to
	case len(old) > 0:
		p.evaluateRequests(func(r requestHandler) bool {
			_, ok := r.(*finalizeUpgradeHandler)
			return ok
		})
	case !slices.ContainsFunc(silent, c.mayBeServing):
		p.raiseMetadataLevel(c.minLevel)
	}
}

// mayBeServing reports whether the registered incarnation of another broker may be alive and unfenced.
func (c *Controller) mayBeServing(id partition.BrokerID) bool {
	b, _ := c.table.Broker(id)
	_, timedOut := c.brokersToFence[id]
	restarted := slices.ContainsFunc(c.pendingRequests, func(r pendingRequest) bool {
		h, ok := r.requestHandler.(*registerBrokerHandler)
		return ok && h.req.Broker.ID == id
	})
	return id != c.self && !b.Fenced && !timedOut && !restarted
}

func (p *metadataPlan) raiseMetadataLevel(level int32) {
	p.addRecord(partition.SetLevel{Level: level}, 5)
	p.addEvent(Event{Kind: LevelRaised, Level: level})
}

// finalizeUpgradeHandler handles [upgrade.FinalizeRequest].
type finalizeUpgradeHandler struct {
	adminRequest
	level int32 // 0 for the highest that a broker supports
}

func (r *finalizeUpgradeHandler) respondOrPlanRecords(p *metadataPlan) any {
	c, goal := p.controller, r.level
	if goal == 0 {
		goal = partition.NewestLevel
		for _, b := range c.table.Brokers() {
			report := c.supportedMetadataLevels[b.ID]
			if report.epoch != b.Epoch && !b.Fenced {
				return r.reject(partition.NotAttempted, "broker %d has not reported its release yet", b.ID)
			}
			goal = max(goal, report.level)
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
