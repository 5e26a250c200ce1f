package control

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
)

// assumedPartitionLimit is a load that any broker can take, so that ordinary requests to a new controller
// need not wait for heartbeats.
const assumedPartitionLimit = 1000

// reserveLoad applies rule C29 to the growth of a topic. If it returns true, the caller must add its record
// to the entry. Otherwise the request is refused for the given reason, or must wait if that is empty.
func (p *metadataPlan) reserveLoad(topic string, growth limits.Load) (ok bool, reason string) {
	c := p.controller
	if p.load == nil {
		p.load = new(limits.Load)
		p.load.Add(c.currentTotals().load)
	}
	for _, b := range c.table.Brokers() {
		switch limit, reported := c.partitionLimits[b.ID]; {
		case b.Fenced && (!reported || c.table.Excluded(b.ID)):
		case reported:
			if reason := p.load.Check(b.ID, limit, topic, growth); reason != "" {
				return false, reason
			}
		case p.load.Check(b.ID, min(c.cfg.MaxPartitions, assumedPartitionLimit), topic, growth) != "":
			return false, "" // within a session timeout, the broker sends a heartbeat or is fenced
		}
	}
	p.load.Add(growth)
	return true, ""
}

// refuseOrWait returns the response for the reason from a failed reserveLoad.
func (r *adminRequest) refuseOrWait(reason string) any {
	if reason == "" {
		return nil
	}
	return r.reject(partition.TooManyPartitions, "%s", reason)
}
