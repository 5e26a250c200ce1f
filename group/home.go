package group

import (
	"slices"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/partition"
)

// A Home identifies the broker process in which a member's client is embedded, by data directory
// and incarnation. The member is removed when that process ends. The zero Home stands for a remote
// client, whose member does not depend on any broker.
type Home struct {
	Broker      partition.BrokerID
	Directory   partition.UUID
	Incarnation partition.UUID
}

// processExited reports whether the process has certainly ended.
func (h Home) processExited(brokers []partition.Broker) bool {
	return txn.Home(h).ProcessExited(brokers)
}

func layOutHome(h *Home, c *wire.Codec) { txn.LayOutHome((*txn.Home)(h), c) }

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
