package replicatest

import (
	"slices"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/datadir"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/replica/roles"
)

// The following methods, together with Announce and Offline, implement [roles.Host].

// Agenda calls do with the dirty set and the broker epoch.
func (p *process) Agenda(do func(*roles.DirtySet, partition.BrokerEpoch)) {
	do(&p.dirty, p.member.Epoch())
}

// Copy returns the running replica of a partition, or nil.
func (p *process) Copy(id partition.ID) *local.Replica {
	if c := p.findReplica(id); c != nil {
		return &c.Replica
	}
	return nil
}

func (p *process) Start(f datadir.Found) *local.Replica {
	c := newSimReplica(p, f)
	i, _ := slices.BinarySearchFunc(p.replicas, f.ID, func(c *simReplica, id partition.ID) int { return c.ID.Compare(id) })
	p.replicas = slices.Insert(p.replicas, i, c)
	return &c.Replica
}

// Give passes a new assignment to a replica.
func (p *process) Give(c *local.Replica, a *replica.Assignment) {
	r := p.findReplica(c.ID)
	p.w.observer.markChanged(r)
	c.Assign(r.now(), a)
	r.peers = a.Peers
	r.completeRequests()
}

// Quit stops a replica permanently, and leaves its log open.
func (p *process) Quit(c *local.Replica) {
	r := p.findReplica(c.ID)
	c.EndRole(partition.Resigned)
	c.Lost.Store(true)
	c.Retire()
	c.WakeDelayed()
	p.replicas = slices.DeleteFunc(p.replicas, func(o *simReplica) bool { return o == r })
}

// Refused handles a failure to open or create a replica.
func (p *process) Refused(_ partition.ID, _ partition.TopicConfig, err error) {
	if log.NoRoom(err) {
		p.markDiskFull()
	}
}

func (p *process) Sound(partition.ID) {}
func (p *process) Later(error)        {}
func (p *process) Down() bool         { return p.dead }
