package local

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A Role is a replica's role in one leader epoch. It is immutable and every role change creates a
// new one, so a request can compare pointers to detect that the role has changed.
type Role struct {
	Epoch  log.Epoch // NoEpoch if the replica has no role
	Leader partition.BrokerID
	Leads  bool       // the replica is the leader and may serve requests
	Begin  log.Offset // the leader's log end at the start of its epoch
}

// Role returns the current role. It may be called from any goroutine.
func (r *Replica) Role() *Role { return r.role.Load() }

// publishRole makes the replica's new role visible to other goroutines.
func (r *Replica) publishRole() {
	role := &Role{Epoch: r.State.Epoch, Leader: r.State.Leader, Leads: r.Leader != nil}
	if role.Leads {
		role.Begin = r.Log.End()
	}
	r.role.Store(role)
}

// Retire publishes that the replica has no role.
func (r *Replica) Retire() { r.role.Store(&Role{Epoch: log.NoEpoch}) }

// View returns the replica's current state for a request that was accepted in the role in.
func (r *Replica) View(in *Role) replica.View {
	leads, start, high := r.Role() == in, r.Log.FirstUndeletedOffset(), r.HighWatermark()
	return replica.View{Leads: leads, Start: start, High: high, End: r.Log.End(), Undecided: high - r.readableOffsetAt(high)}
}

// Admit returns OK, or the code with which to reject a request that needs this broker to be the
// partition's leader. st is the partition's latest metadata, or nil. role is the local replica's
// role, or nil if there is no replica. epoch is the leader epoch in the request, or NoEpoch.
//
// NotLeader may mean that the replica is about to become leader. UnknownPartition and UnknownEpoch
// may mean that this broker's metadata is out of date.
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
