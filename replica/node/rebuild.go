package node

import (
	"log/slog"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// markDamaged records that the disk has lost or corrupted part of the log, so that the replica is
// repaired as soon as possible. It may be called concurrently with any other method.
func (r *Replica) markDamaged(err error) {
	if r.Unusable.Load() {
		return
	}
	defer r.startRewrite()
	if !r.Health.MarkDamaged(err) {
		return
	}
	level := slog.LevelWarn // another replica, or memory, can supply the records
	if r.isSoleReplica() && !r.canRewrite() {
		level = slog.LevelError
	}
	r.env.logger.Log(r.ctx, level, "copy damaged", "partition", r.name(), "error", err)
	r.env.roles.markDirty(r.ID)
	r.env.noteChange() // wakes an idle backup
}

// describeReplicaDamage describes the damage to the local replica of a partition. It returns "" if
// none is known.
func (n *Node) describeReplicaDamage(id partition.ID) string {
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

// requestRebuild notifies the controller that a replica must be rebuilt, unless such a request is
// already in flight. lastActive is the latest leader epoch in which the replica led or followed.
// The controller's decision arrives as metadata, and a failed request is retried.
func (m *brokerMembership) requestRebuild(id partition.ID, lastActive log.Epoch) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d, ok := m.status.Discard(id, lastActive)
	if !ok {
		return
	}
	m.workers.Go(func() {
		resp, err := callControllerAndAwaitCommit(m, newMessage(KindDiscard, &d), wire.Decode[replica.DiscardAnswer])
		if err == nil {
			err = resp.Code.Err()
		}
		if err != nil {
			m.logger.Debug("rebuild request failed", "partition", id, "error", err)
		}
		m.mu.Lock()
		defer m.mu.Unlock()
		m.status.Discarded(id, err != nil)
		m.tickers.periodicTasks.Request()
	})
}

// takeRebuildRetries returns and clears the list of partitions whose rebuild request must be
// retried.
func (m *brokerMembership) takeRebuildRetries() []partition.ID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.status.TakeDiscardRetries()
}
