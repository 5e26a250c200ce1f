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

// The methods of this file implement [roles.Host], with Announce and Offline.

func (p *process) Agenda(do func(*roles.DirtySet, partition.BrokerEpoch)) {
	do(&p.agenda, p.life.Epoch())
}

func (p *process) Copy(id partition.ID) *local.Replica {
	if c := p.copy(id); c != nil {
		return &c.Copy
	}
	return nil
}

func (p *process) Start(f datadir.Found) *local.Replica {
	c := newCopy(p, f)
	i, _ := slices.BinarySearchFunc(p.copies, f.ID, func(c *copyOf, id partition.ID) int { return c.ID.Compare(id) })
	p.copies = slices.Insert(p.copies, i, c)
	return &c.Copy
}

func (p *process) Give(c *local.Replica, a *replica.Assignment) {
	mine := p.copy(c.ID)
	p.w.watch.touch(mine)
	c.Assign(mine.now(), a)
	mine.peers = a.Peers
	mine.settle()
}

func (p *process) Quit(c *local.Replica) {
	mine := p.copy(c.ID)
	c.EndRole(partition.Resigned)
	c.Lost.Store(true)
	c.Retire()
	c.WakeDelayed()
	p.copies = slices.DeleteFunc(p.copies, func(o *copyOf) bool { return o == mine })
}

func (p *process) Refused(_ partition.ID, _ partition.TopicConfig, err error) {
	if log.NoRoom(err) {
		p.noteFull()
	}
}

func (p *process) Sound(partition.ID) {}
func (p *process) Later(error)        {}
func (p *process) Down() bool         { return p.dead }
