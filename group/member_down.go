package group

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/internal/base/wire"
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

// encodeDownMembers writes nothing unless a member is down.
func encodeDownMembers(w *wire.Writer, members []MemberInfo) {
	if !slices.ContainsFunc(members, func(m MemberInfo) bool { return m.DownBroker != partition.NoBroker }) {
		return
	}
	for i := range members {
		w.Int32(int32(members[i].DownBroker))
		w.Int64(int64(members[i].SessionLeft))
	}
}

func decodeDownMembers(r *wire.Reader, members []MemberInfo) {
	for i := range members {
		members[i].DownBroker = partition.BrokerID(r.Int32())
		members[i].SessionLeft = time.Duration(r.Int64())
	}
}
