package consume

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// maxDeliveredRanges bounds the memory of a consumer that keeps seeking. The lowest ranges are dropped,
// because Commit needs only those above the current position.
const maxDeliveredRanges = 256

// deliveredRanges has the offsets of a partition that were delivered before its last reset, also
// under earlier assignments.
type deliveredRanges struct {
	ranges     []offsetRange // sorted; they neither overlap nor touch
	validEpoch log.Epoch     // the latest leader epoch in which the log is known to have had those records
}

// An offsetRange has the offsets from start up to, not including, end.
type offsetRange struct{ start, end log.Offset }

func (h *deliveredRanges) add(added offsetRange, validEpoch log.Epoch) {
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
	h.ranges = all[max(len(all)-maxDeliveredRanges, 0):]
}

func (h *deliveredRanges) contains(offset log.Offset) bool {
	return slices.ContainsFunc(h.ranges, func(r offsetRange) bool { return r.start <= offset && offset < r.end })
}

// validateDeliveries is called before a fetch from l. It drops p's earlier deliveries if an election has since lost
// records, because other records may now have their offsets. The caller must hold mu.
func (c *Consumer) validateDeliveries(p *partitionState, l Leader) {
	h := &p.earlierDeliveries
	if len(h.ranges) == 0 || h.validEpoch >= l.Epoch {
		return
	}
	if c.cluster.LossyEpoch(p.id) > max(h.validEpoch, 0) {
		h.ranges = nil
	}
	h.validEpoch = l.Epoch
}

// recordDeliveries adds the offsets that were delivered since the last reset to p's earlier deliveries.
func (p *partitionState) recordDeliveries() {
	p.earlierDeliveries.add(offsetRange{p.progress.startOffset, p.progress.maxDeliveredOffset}, p.validEpoch)
}

// keepDeliveries keeps the delivered ranges of a partition that is being removed, in case the group assigns it
// again. The caller must hold mu.
func (c *Consumer) keepDeliveries(p *partitionState) {
	p.recordDeliveries()
	if c.membership.session == nil || len(p.earlierDeliveries.ranges) == 0 {
		return
	}
	if c.unassignedDeliveries == nil {
		c.unassignedDeliveries = make(map[partition.ID]deliveredRanges)
	}
	c.unassignedDeliveries[p.id] = p.earlierDeliveries
}

// pruneDeliveries drops the delivered ranges of the topics that are deleted or no longer subscribed.
func (c *Consumer) pruneDeliveries() {
	c.mu.Lock()
	none := len(c.unassignedDeliveries) == 0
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
	maps.DeleteFunc(c.unassignedDeliveries, func(id partition.ID, _ deliveredRanges) bool { return !subscribed[id.Topic] })
}
