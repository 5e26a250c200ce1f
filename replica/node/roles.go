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

// A rolesHost is the node as package roles sees it. Only runRoles calls it.
type rolesHost struct{ n *Node }

func (h rolesHost) Agenda(do func(*roles.Agenda, partition.BrokerEpoch)) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	do(&h.n.agenda, h.n.Epoch())
}

func (h rolesHost) Copy(id partition.ID) *local.Copy {
	if r := h.n.replica(id); r != nil {
		return &r.Copy
	}
	return nil
}

func (h rolesHost) Start(f datadir.Found) *local.Copy {
	n, r := h.n, newReplica(&h.n.shared, f)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.replicas[f.ID] = r
	return &r.Copy
}

func (h rolesHost) Give(c *local.Copy, a *replica.Assignment) {
	r := h.n.replica(c.ID)
	r.run(func(now time.Time) { r.assign(now, a) })
	h.n.warnUpgrade(r)
}

// Quit also ends all that is done in the copy's directory.
func (h rolesHost) Quit(c *local.Copy) {
	n, r := h.n, h.n.replica(c.ID)
	n.mu.Lock()
	delete(n.replicas, c.ID)
	n.mu.Unlock()
	r.run(func(time.Time) {
		r.Leave(partition.Resigned)
		r.Lost.Store(true)
		r.retire()
	})
	r.end()
	r.tidying <- struct{}{} // nothing tidies it any more
	r.saving <- struct{}{}  // waits for a write in progress; later ones see Lost
	<-r.saving
}

func (h rolesHost) Announce(id partition.ID, spoke log.Epoch) { h.n.announce(id, spoke) }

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
		n.noteFull()
	}
}

func (h rolesHost) Later(err error)   { h.n.refused(err) }
func (h rolesHost) Offline(err error) { h.n.failStorage(err) }
func (h rolesHost) Down() bool        { return h.n.ctx.Err() != nil }
