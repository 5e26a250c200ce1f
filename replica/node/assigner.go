package node

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/roles"
)

// roleTracker tracks the partitions whose roles must be re-evaluated by runRoles. metadataCache.mu
// guards its fields.
type roleTracker struct {
	*core
	dirty roles.Agenda
}

// markAllDirty schedules the roles of all replicas for re-evaluation.
func (a *roleTracker) markAllDirty() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dirty.LookAtAll()
	a.notifyChanged()
}

// markDirty schedules the roles of the given partitions for re-evaluation.
func (a *roleTracker) markDirty(ids ...partition.ID) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dirty.Look(ids...)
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
	a.dirty.PutOff()
}

// runScheduledRetry wakes runRoles if a retry has been scheduled.
func (a *roleTracker) runScheduledRetry() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.dirty.Resume() {
		a.notifyChanged()
	}
}
