package consume

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// maxHistoryRanges bounds the memory of a consumer that keeps seeking. The lowest ranges are dropped,
// because Commit needs only those above the current position.
const maxHistoryRanges = 256

// A deliveryHistory has the offsets of a partition that were delivered before its last reset, also
// under earlier assignments. Its ranges are sorted, and neither overlap nor touch.
type deliveryHistory []offsetRange

// An offsetRange has the offsets from start up to, not including, end.
type offsetRange struct{ start, end log.Offset }

func (h *deliveryHistory) add(added offsetRange) {
	if added.start >= added.end {
		return
	}
	var below, above deliveryHistory
	for _, r := range *h {
		switch {
		case r.end < added.start:
			below = append(below, r)
		case r.start > added.end:
			above = append(above, r)
		default:
			added = offsetRange{min(r.start, added.start), max(r.end, added.end)}
		}
	}
	all := slices.Concat(below, deliveryHistory{added}, above)
	*h = all[max(len(all)-maxHistoryRanges, 0):]
}

func (h *deliveryHistory) contains(offset log.Offset) bool {
	return slices.ContainsFunc(*h, func(r offsetRange) bool { return r.start <= offset && offset < r.end })
}

// truncate forgets the offsets from end on, which the log has lost and may give to other records.
func (h *deliveryHistory) truncate(end log.Offset) {
	*h = slices.DeleteFunc(*h, func(r offsetRange) bool { return r.start >= end })
	for i, r := range *h {
		(*h)[i].end = min(r.end, end)
	}
}

// recordDeliveries adds the offsets that were delivered since the last reset to p's history.
func (p *partitionState) recordDeliveries() {
	p.history.add(offsetRange{p.progress.startOffset, p.progress.maxDeliveredOffset})
}

// keepHistory keeps the history of a partition that is being removed, in case the group assigns it
// again. The caller must hold mu.
func (c *Consumer) keepHistory(p *partitionState) {
	p.recordDeliveries()
	if c.membership.session == nil || len(p.history) == 0 {
		return
	}
	if c.unassignedHistories == nil {
		c.unassignedHistories = make(map[partition.ID]deliveryHistory)
	}
	c.unassignedHistories[p.id] = p.history
}

// pruneHistories drops the histories of the topics that are deleted or no longer subscribed.
func (c *Consumer) pruneHistories() {
	topics, _ := c.cluster.Topics(c.subscribedTopics())
	subscribed := make(map[partition.UUID]bool, len(topics))
	for _, t := range topics {
		subscribed[t.ID] = true
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.unassignedHistories, func(id partition.ID, _ deliveryHistory) bool { return !subscribed[id.Topic] })
}
