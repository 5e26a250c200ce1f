package node

import (
	"log/slog"

	"github.com/samsalog/samsa/partition"
)

// markDamaged records that the disk has lost or corrupted part of the log, so that the replica is
// rebuilt as soon as possible. It may be called concurrently with any other method.
func (r *Replica) markDamaged(err error) {
	if r.Lost.Load() || !r.Health.Ail(err) {
		return
	}
	level := slog.LevelWarn // another replica can supply the records
	if st, ok := r.env.State(r.ID); ok && len(st.Replicas) < 2 {
		level = slog.LevelError
	}
	r.env.logger.Log(r.ctx, level, "copy damaged", "partition", r.name(), "error", err)
	r.env.roles.markDirty(r.ID)
}

// damageOf describes the damage to the local replica of a partition. It returns "" if none is
// known.
func (n *Node) damageOf(id partition.ID) string {
	n.mu.RLock()
	defer n.mu.RUnlock()
	if r := n.replicas[id]; r != nil {
		if err := r.Health.Damage(); err != nil {
			return err.Error()
		}
		return ""
	}
	if f, _ := n.dir.Found(id); f.Damage != nil {
		return f.Damage.Error()
	}
	return ""
}
