package local

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A Role is what a copy does in one leader epoch. It is a value: a change of role makes a new one.
// So a request compares pointers to find out whether its role still lasts.
type Role struct {
	Epoch  log.Epoch // NoEpoch: the copy has no role
	Leader partition.BrokerID
	Leads  bool       // this copy leads, and may answer as leader
	Begin  log.Offset // a leader's log end at the start of its epoch
}

// Role returns the present role. It may be called at any time.
func (c *Copy) Role() *Role { return c.role.Load() }

// publish makes the role visible that the copy has just taken.
func (c *Copy) publish() {
	r := &Role{Epoch: c.State.Epoch, Leader: c.State.Leader, Leads: c.Leader != nil}
	if r.Leads {
		r.Begin = c.Log.End()
	}
	c.role.Store(r)
}

// Retire makes known that the copy has no role any more.
func (c *Copy) Retire() { c.role.Store(&Role{Epoch: log.NoEpoch}) }

// View is what the copy says of itself to a request that came in a role.
func (c *Copy) View(in *Role) replica.View {
	return replica.View{Leads: c.Role() == in, Start: c.Log.FirstLive(), High: c.HighWatermark(), End: c.Log.End()}
}

// Admit decides about a request for a partition that must be led here. st is the newest metadata of
// the partition, or nil. role is that of the copy, or nil if there is none. epoch is the leader epoch
// that the request names, or NoEpoch.
//
// If the code is NotLeader, the copy may still be about to take its role. If it is UnknownPartition or
// UnknownEpoch, newer metadata may be on their way.
func Admit(st *partition.State, role *Role, epoch log.Epoch) partition.Code {
	switch {
	case st == nil:
		return partition.UnknownPartition
	case epoch > st.Epoch:
		return partition.UnknownEpoch
	case role == nil || !role.Leads || role.Epoch != st.Epoch:
		return partition.NotLeader
	case epoch != log.NoEpoch && epoch < role.Epoch:
		return partition.FencedEpoch
	default:
		return partition.OK
	}
}
