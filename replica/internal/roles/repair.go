package roles

import (
	"errors"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// errReplicaOutdated is the reason for rebuilding a replica that [replica.Assignment.Outdated]
// reports.
var errReplicaOutdated = errors.New("copy predates an unclean election and may lack keys that the leader has")

// repairReplica takes the next step for a replica that must be rebuilt: it notifies the controller
// or discards the replica. rep is the running replica, or nil. repair returns rep, or nil if it tried
// to discard the replica.
func (r *Roles) repairReplica(id partition.ID, v *View, rep *local.Replica) *local.Replica {
	lastRoleEpoch, reason := r.checkDamage(id, rep)
	damaged := reason != nil
	if !damaged && v.everCompacted() && r.isOutdated(id, v, rep) {
		reason = errReplicaOutdated
	}
	if reason == nil {
		if rep != nil && rep.Halted.Load() && v.InISROrELR(r.self) {
			r.host.RequestRebuild(id, lastRoleEpoch)
		}
		return rep
	}
	if rep != nil && damaged && !rep.Health.IsDamagePersisted() {
		err := r.dir.NoteDamage(rep.Path, reason)
		if err != nil && !r.retryIfTransient(err) {
			return rep
		}
		if err == nil {
			rep.Health.MarkDamagePersisted()
		}
	}
	switch v.NextRepairStep(r.self, lastRoleEpoch) {
	case replica.RepairWait:
	case replica.RepairNotify:
		r.host.RequestRebuild(id, lastRoleEpoch)
	case replica.RepairDiscard:
		if err := r.discardReplica(id, v, rep, reason); err != nil {
			r.handleOpenError(id, v.Topic, err)
		}
		return nil // the caller starts the empty replacement
	}
	return rep
}

// checkDamage returns the latest leader epoch in which the replica was leader or follower, and the
// damage that requires a rebuild, or nil. It first clears the damage of a replica that a scrub has
// verified.
func (r *Roles) checkDamage(id partition.ID, rep *local.Replica) (log.Epoch, error) {
	if rep == nil {
		f, _ := r.dir.Found(id)
		return log.NoEpoch, f.Damage
	}
	if rep.Health.Verified() {
		switch err := r.dir.ForgetDamage(rep.Path); {
		case err == nil:
			rep.Health.Recover()
			r.host.FoundIntact(id)
		default:
			r.retryIfTransient(err)
		}
	}
	return log.Epoch(rep.LastRoleEpoch.Load()), rep.Health.Damage()
}

// isOutdated reports whether the replica exists and predates a lossy election.
func (r *Roles) isOutdated(id partition.ID, v *View, rep *local.Replica) bool {
	if rep != nil {
		return v.Outdated(r.self, log.Epoch(rep.Since.Load()))
	}
	f, ok := r.dir.Found(id)
	return ok && v.Outdated(r.self, f.Since)
}

// discardReplica quarantines a replica that has left the ISR and the ELR, and replaces it with an
// empty one.
func (r *Roles) discardReplica(id partition.ID, v *View, rep *local.Replica, reason error) error {
	if rep != nil {
		r.dir.Vacate(rep.Label(), rep.Path, rep.Log, reason)
		r.host.Stop(rep)
	}
	return r.dir.Discard(&v.Assignment, id, v.Topic, reason)
}
