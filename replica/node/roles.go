package node

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/replica/roles"
)

// runRoles gives each replica the role that the latest metadata assigns to it, until the node
// stops.
func (n *Node) runRoles() {
	r := roles.New(n.self, n.dir, rolesHost{n})
	reported := false
	for {
		pending, changed := n.takeDirty()
		r.Update(pending)
		reported = reported || n.reportOrphans()
		if len(pending) > 0 {
			continue // more partitions may have become dirty meanwhile
		}
		select {
		case <-changed:
		case <-n.ctx.Done():
			return
		}
	}
}

// roleTracker tracks the partitions whose roles must be re-evaluated by runRoles. metadataCache.mu
// guards its fields.
type roleTracker struct {
	*core
	dirty roles.DirtySet
}

// markAllDirty schedules the roles of all replicas for re-evaluation.
func (a *roleTracker) markAllDirty() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dirty.MarkAll()
	a.notifyChanged()
}

// markDirty schedules the roles of the given partitions for re-evaluation.
func (a *roleTracker) markDirty(ids ...partition.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dirty.Mark(ids...)
	if len(ids) > 0 {
		a.notifyChanged()
	}
}

// takeDirty returns and clears the set of dirty partitions, along with a channel that is closed at
// the next change. If the set is empty, it wakes the callers that are waiting for the roles to
// catch up.
func (a *roleTracker) takeDirty() ([]partition.ID, <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	pending := a.dirty.Take()
	if len(pending) == 0 && a.rolesApplied != nil {
		close(a.rolesApplied)
		a.rolesApplied = nil
	}
	return pending, a.changed
}

// logTransientWriteError logs a transient failure to write one of the directory's small metadata
// files. The caller retries.
func (a *roleTracker) logTransientWriteError(err error) {
	a.logger.Warn("small file refused by the disk; tried again", "broker", a.self, "error", err)
}

// scheduleRetry has all roles re-evaluated at the next clock tick, after a disk error that may be
// transient.
func (a *roleTracker) scheduleRetry() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dirty.Postpone()
}

// runScheduledRetry wakes runRoles if a retry has been scheduled.
func (a *roleTracker) runScheduledRetry() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.dirty.Resume() {
		a.notifyChanged()
	}
}

// rolesHost implements roles.Host for a node. Only runRoles calls its methods.
type rolesHost struct{ n *Node }

// Agenda calls do with the set of dirty partitions, under the metadata lock.
func (h rolesHost) Agenda(do func(*roles.DirtySet, partition.BrokerEpoch)) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	do(&h.n.dirty, h.n.Epoch())
}

// Copy returns the local replica of a partition, or nil.
func (h rolesHost) Copy(id partition.ID) *local.Replica {
	if r := h.n.replica(id); r != nil {
		return &r.Copy
	}
	return nil
}

// Start puts a replica from the data directory into service.
func (h rolesHost) Start(f datadir.Found) *local.Replica {
	n, r := h.n, newReplica(&h.n.env, f)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicas[f.ID] = r
	return &r.Copy
}

// Give applies an assignment on the replica's owner, and waits for it.
func (h rolesHost) Give(c *local.Replica, a *replica.Assignment) {
	r := h.n.replica(c.ID)
	r.runAsOwner(func(now time.Time) { r.assign(now, a) })
	h.n.warnUpgradeDeletion(r)
}

// Quit takes a replica out of service, and waits for any background writes to its directory.
func (h rolesHost) Quit(c *local.Replica) {
	n, r := h.n, h.n.replica(c.ID)
	n.mu.Lock()
	delete(n.replicas, c.ID)
	n.mu.Unlock()
	r.runAsOwner(func(time.Time) {
		r.EndRole(partition.Resigned)
		r.Lost.Store(true)
		r.retire()
	})
	r.cancel()
	r.compactLock <- struct{}{}  // never released, so that no further compaction starts
	r.arrivalsLock <- struct{}{} // waits for a write in progress; later ones see Lost
	<-r.arrivalsLock
}

// Announce notifies the controller that a replica must be rebuilt.
func (h rolesHost) Announce(id partition.ID, lastActive log.Epoch) {
	h.n.requestRebuild(id, lastActive)
}

// Sound logs that a replica that was marked as damaged has proved to be intact.
func (h rolesHost) Sound(id partition.ID) {
	h.n.logger.Info("copy found sound", "partition", h.n.replica(id).name())
}

// Refused handles a failure to open or create a replica.
func (h rolesHost) Refused(id partition.ID, t partition.TopicConfig, err error) {
	n, name := h.n, dirName(t.Name, id.Partition)
	if errors.Is(err, log.ErrCorrupt) {
		n.logger.Warn("replica found damaged; it serves nothing until it is repaired", "partition", name, "error", err)
		return
	}
	n.logger.Warn("replica refused by the disk; tried again", "partition", name, "error", err)
	if log.NoRoom(err) {
		n.markDiskFull()
	}
}

// Later logs a transient write error.
func (h rolesHost) Later(err error) { h.n.logTransientWriteError(err) }

// Offline stops the node after a fatal disk error.
func (h rolesHost) Offline(err error) { h.n.failStorage(err) }

// Down reports whether the node has stopped.
func (h rolesHost) Down() bool { return h.n.ctx.Err() != nil }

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

// resignAll ends the roles of all replicas, which wakes every waiting caller.
func (n *Node) resignAll() {
	for _, r := range n.allReplicas() {
		r.runAsOwner(func(time.Time) {
			r.EndRole(partition.Resigned)
			r.retire()
		})
	}
}

// retire publishes that the replica no longer has a role.
func (r *Replica) retire() {
	r.Retire()
	r.notifyRoleChange()
}

// isOrphan reports whether the metadata has lost the partition of a replica on this broker's disk.
// A replica is created only for a committed partition. Once the table has this process's
// registration, it has that partition too, unless a deletion or a snapshot has scheduled the replica
// for removal.
func isOrphan(t *partition.Table, dirty *roles.DirtySet, id partition.ID, self partition.BrokerID, epoch partition.BrokerEpoch) bool {
	_, known := t.Partition(id)
	return !known && replica.Gone(t, id, self, epoch) && !dirty.View(id, epoch).Gone
}

// reportOrphans logs the orphaned replicas that hold records, and leaves their files alone. It
// returns false if the metadata is not recent enough yet. Only runRoles calls it.
func (n *Node) reportOrphans() bool {
	var orphans []partition.ID
	n.mu.RLock()
	epoch := n.Epoch()
	b, _ := n.table.Broker(n.self)
	registered := epoch != 0 && b.Epoch == epoch
	if registered {
		for _, id := range n.dir.IDs() {
			if isOrphan(n.table, &n.dirty, id, n.self, epoch) {
				orphans = append(orphans, id)
			}
		}
	}
	n.mu.RUnlock()
	for _, id := range orphans {
		if f, _ := n.dir.Found(id); f.Log != nil && f.Log.End() > f.Log.Start() {
			n.logger.Error("replica has records of a partition that the metadata has lost; copy its directory to a safe place",
				"broker", n.self, "partition", dirName(f.Topic.Name, id.Partition), "dir", f.Path)
		}
	}
	return registered
}
