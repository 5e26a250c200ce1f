package consume

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/optional"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// maxHistoryRanges bounds the memory of a consumer that keeps seeking. The lowest ranges are dropped,
// because Commit needs only those above the current position.
const maxHistoryRanges = 256

// A deliveryHistory has the offsets of a partition that were delivered before its last reset, also
// under earlier assignments.
type deliveryHistory struct {
	ranges     []offsetRange // sorted; they neither overlap nor touch
	validEpoch log.Epoch     // the latest leader epoch in which the log is known to have had those records
}

// An offsetRange has the offsets from start up to, not including, end.
type offsetRange struct{ start, end log.Offset }

func (h *deliveryHistory) add(added offsetRange, validEpoch log.Epoch) {
	if added.start >= added.end {
		return
	}
	if len(h.ranges) == 0 || validEpoch < h.validEpoch {
		h.validEpoch = validEpoch
	}
	var below, above []offsetRange
	for _, r := range h.ranges {
		switch {
		case r.end < added.start:
			below = append(below, r)
		case r.start > added.end:
			above = append(above, r)
		default:
			added = offsetRange{min(r.start, added.start), max(r.end, added.end)}
		}
	}
	all := slices.Concat(below, []offsetRange{added}, above)
	h.ranges = all[max(len(all)-maxHistoryRanges, 0):]
}

func (h *deliveryHistory) contains(offset log.Offset) bool {
	return slices.ContainsFunc(h.ranges, func(r offsetRange) bool { return r.start <= offset && offset < r.end })
}

// validateHistory is called before a fetch from l. It drops p's history if an election has since lost
// records, because other records may now have their offsets. The caller must hold mu.
func (c *Consumer) validateHistory(p *partitionState, l Leader) {
	h := &p.history
	if len(h.ranges) == 0 || h.validEpoch >= l.Epoch {
		return
	}
	v, ok := c.cluster.(optional.PositionValidator)
	if ok && v.LossyEpoch(p.id) > max(h.validEpoch, 0) {
		h.ranges = nil
	}
	h.validEpoch = l.Epoch
}

// recordDeliveries adds the offsets that were delivered since the last reset to p's history.
func (p *partitionState) recordDeliveries() {
	p.history.add(offsetRange{p.progress.startOffset, p.progress.maxDeliveredOffset}, p.validEpoch)
}

// keepHistory keeps the history of a partition that is being removed, in case the group assigns it
// again. The caller must hold mu.
func (c *Consumer) keepHistory(p *partitionState) {
	p.recordDeliveries()
	if c.membership.session == nil || len(p.history.ranges) == 0 {
		return
	}
	if c.unassignedHistories == nil {
		c.unassignedHistories = make(map[partition.ID]deliveryHistory)
	}
	c.unassignedHistories[p.id] = p.history
}

// pruneHistories drops the histories of the topics that are deleted or no longer subscribed.
func (c *Consumer) pruneHistories() {
	c.mu.Lock()
	none := len(c.unassignedHistories) == 0
	c.mu.Unlock()
	if none {
		return
	}
	topics, _ := c.cluster.Topics(c.subscribedTopics())
	subscribed := make(map[partition.UUID]bool, len(topics))
	for _, t := range topics {
		subscribed[t.ID] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.unassignedHistories, func(id partition.ID, _ deliveryHistory) bool { return !subscribed[id.Topic] })
}
