package member

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// ShutdownPending reports whether some broker's controlled shutdown is waiting for all other
// brokers to apply the latest metadata. If so, each broker sends its next heartbeat immediately.
func ShutdownPending(t *partition.Table) bool {
	return slices.ContainsFunc(t.Brokers(), func(b partition.Broker) bool { return b.Stopping && !b.Fenced })
}

// CanShutDown reports whether a stopping broker may exit: it is fenced and leads no partition, or
// it is the last broker.
func CanShutDown(t *partition.Table, self partition.BrokerID) bool {
	if Alone(t, self) {
		return true
	}
	b, _ := t.Broker(self)
	return b.Fenced && !slices.ContainsFunc(t.PartitionsOf(self), func(id partition.ID) bool {
		st, _ := t.Partition(id)
		return st.Leader == self
	})
}

// Alone reports whether every other broker is fenced.
func Alone(t *partition.Table, self partition.BrokerID) bool {
	return !slices.ContainsFunc(t.Brokers(), func(b partition.Broker) bool { return b.ID != self && !b.Fenced })
}
