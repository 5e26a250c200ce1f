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
// or discards the replica. c is the running replica, or nil. repair returns c, or nil if it tried
// to discard the replica.
func (r *Roles) repairReplica(id partition.ID, v *View, c *local.Replica) *local.Replica {
	lastRoleEpoch, reason := r.checkDamage(id, c)
	damaged := reason != nil
	if !damaged && v.everCompacted() && r.isOutdated(id, v, c) {
		reason = errReplicaOutdated
	}
	if reason == nil {
		if c != nil && c.Stuck.Load() && v.InISROrELR(r.self) {
			r.host.Announce(id, lastRoleEpoch)
		}
		return c
	}
	if c != nil && damaged && !c.Health.IsDamagePersisted() {
		err := r.dir.NoteDamage(c.Path, reason)
		if err != nil && !r.retryIfTransient(err) {
			return c
		}
		if err == nil {
			c.Health.MarkDamagePersisted()
		}
	}
	switch v.NextRepairStep(r.self, lastRoleEpoch) {
	case replica.RepairWait:
	case replica.RepairNotify:
		r.host.Announce(id, lastRoleEpoch)
	case replica.RepairDiscard:
		if err := r.discardReplica(id, v, c, reason); err != nil {
			r.handleOpenError(id, v.Topic, err)
		}
		return nil // the caller starts the empty replacement
	}
	return c
}

// checkDamage returns the latest leader epoch in which the replica was leader or follower, and the
// damage that requires a rebuild, or nil. It first clears the damage of a replica that a scrub has
// verified.
func (r *Roles) checkDamage(id partition.ID, c *local.Replica) (log.Epoch, error) {
	if c == nil {
		f, _ := r.dir.Found(id)
		return log.NoEpoch, f.Damage
	}
	if c.Health.Verified() {
		switch err := r.dir.ForgetDamage(c.Path); {
		case err == nil:
			c.Health.Recover()
			r.host.Sound(id)
		default:
			r.retryIfTransient(err)
		}
	}
	return log.Epoch(c.Spoke.Load()), c.Health.Damage()
}

// isOutdated reports whether the replica exists and predates a lossy election.
func (r *Roles) isOutdated(id partition.ID, v *View, c *local.Replica) bool {
	if c != nil {
		return v.Outdated(r.self, log.Epoch(c.Since.Load()))
	}
	f, ok := r.dir.Found(id)
	return ok && v.Outdated(r.self, f.Since)
}

// discardReplica quarantines a replica that has left the ISR and the ELR, and replaces it with an
// empty one.
func (r *Roles) discardReplica(id partition.ID, v *View, c *local.Replica, reason error) error {
	if c != nil {
		r.dir.Vacate(c.Label(), c.Path, c.Log, reason)
		r.host.Quit(c)
	}
	return r.dir.Discard(&v.Assignment, id, v.Topic, reason)
}
