package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition"
)

// describeDownMembers sets DownBroker and SessionLeft for the members of info that went down with
// their brokers. It only informs operators: such a member is removed by its timeouts, like any other.
//
// A fenced broker may still be running. Its members then keep a heartbeat pending, and are not down.
func (c *Coordinator) describeDownMembers(info *Info, brokers []partition.Broker, now time.Time) {
	for i := range info.Members {
		described := &info.Members[i]
		m := c.members[described.ID] // nil in a share group
		if m == nil || m.delayedHeartbeat != nil || !m.record.Home.isFenced(brokers) {
			continue
		}
		described.DownBroker = m.record.Home.Broker
		described.SessionLeft = max(times.Earlier(m.sessionDeadline, m.revokeDeadline).Sub(now), 0)
	}
}

func (h Home) isFenced(brokers []partition.Broker) bool {
	return slices.ContainsFunc(brokers, func(b partition.Broker) bool { return b.ID == h.Broker && b.Fenced })
}
