package group

import (
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport/wire"
)

// A Home identifies the broker process in which a member's client is embedded, by data directory
// and incarnation. The member is removed when that process ends. The zero Home stands for a remote
// client, whose member does not depend on any broker.
type Home struct {
	Broker      partition.BrokerID
	Directory   partition.UUID
	Incarnation partition.UUID
}

// processExited reports whether the process has certainly ended. That is the case once a later
// incarnation has registered with the same directory, because only one process at a time can have a
// directory open.
//
// Nothing weaker is proof. A fenced broker may be alive but unreachable, and its consumer may still
// hold a lease. A broker with another directory may be running at the same time.
func (h Home) processExited(brokers []partition.Broker) bool {
	i := slices.IndexFunc(brokers, func(b partition.Broker) bool { return b.ID == h.Broker })
	return i >= 0 && h.Directory == brokers[i].Directory && h.Incarnation.Before(brokers[i].Incarnation)
}

func (h Home) encode(w *wire.Writer) {
	w.Int32(int32(h.Broker))
	w.ID(h.Directory)
	w.ID(h.Incarnation)
}

func decodeHome(r *wire.Reader) Home {
	return Home{Broker: partition.BrokerID(r.Int32()), Directory: r.ID(), Incarnation: r.ID()}
}

// removeMembersOfExitedProcesses removes the members whose process has ended, so that the group
// need not wait for their sessions to time out. A static member is marked as away instead, and
// keeps its partitions in case its process restarts.
func (c *Coordinator) removeMembersOfExitedProcesses(brokers []partition.Broker) {
	c.brokers = brokers
	for _, id := range slices.Clone(c.memberIDs) {
		switch m := c.members[id]; {
		case !m.record.Home.processExited(brokers) || m.options.Away:
		case m.options.Instance != "":
			c.markStaticMemberStopped(m, c.sessionTimeout(m))
		default:
			c.removeMember(m)
		}
	}
}
