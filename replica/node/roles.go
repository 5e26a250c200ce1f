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

// rolesHost implements roles.Host for a node. Only runRoles calls its methods.
type rolesHost struct{ n *Node }

func (h rolesHost) Agenda(do func(*roles.Agenda, partition.BrokerEpoch)) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	do(&h.n.dirty, h.n.Epoch())
}

func (h rolesHost) Copy(id partition.ID) *local.Copy {
	if r := h.n.replica(id); r != nil {
		return &r.Copy
	}
	return nil
}

func (h rolesHost) Start(f datadir.Found) *local.Copy {
	n, r := h.n, newReplica(&h.n.env, f)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicas[f.ID] = r
	return &r.Copy
}

func (h rolesHost) Give(c *local.Copy, a *replica.Assignment) {
	r := h.n.replica(c.ID)
	r.runAsOwner(func(now time.Time) { r.assign(now, a) })
	h.n.warnUpgradeDeletion(r)
}

// Quit takes a replica out of service, and waits for any background writes to its directory.
func (h rolesHost) Quit(c *local.Copy) {
	n, r := h.n, h.n.replica(c.ID)
	n.mu.Lock()
	delete(n.replicas, c.ID)
	n.mu.Unlock()
	r.runAsOwner(func(time.Time) {
		r.Leave(partition.Resigned)
		r.Lost.Store(true)
		r.retire()
	})
	r.cancel()
	r.compactLock <- struct{}{}  // never released, so that no further compaction starts
	r.arrivalsLock <- struct{}{} // waits for a write in progress; later ones see Lost
	<-r.arrivalsLock
}

func (h rolesHost) Announce(id partition.ID, lastActive log.Epoch) {
	h.n.requestRebuild(id, lastActive)
}

func (h rolesHost) Sound(id partition.ID) {
	h.n.logger.Info("copy found sound", "partition", h.n.replica(id).name())
}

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

func (h rolesHost) Later(err error)   { h.n.logTransientWriteError(err) }
func (h rolesHost) Offline(err error) { h.n.failStorage(err) }
func (h rolesHost) Down() bool        { return h.n.ctx.Err() != nil }
