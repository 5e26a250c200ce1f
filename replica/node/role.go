package node

import (
	"time"

	"github.com/samsalog/samsa/replica"
)

// assign applies an assignment from the latest metadata. The caller must own the replica.
func (r *Replica) assign(now time.Time, a *replica.Assignment) {
	if !r.Lost.Load() && r.Assign(now, a) {
		r.notifyRoleChange()
	}
}

// notifyRoleChange calls Config.OnRole with the replica's current role. The caller must own the
// replica.
func (r *Replica) notifyRoleChange() {
	if r.env.cfg.OnRole == nil {
		return
	}
	var leader *LeaderLog
	if s := r.Role(); s.Leads {
		leader = &LeaderLog{r: r, epoch: s.Epoch}
	}
	r.env.cfg.OnRole(r.ID, r.Topic.Name, leader)
}
