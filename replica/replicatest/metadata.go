package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/local"
	"github.com/samsalog/samsa/replica/member"
)

// newsPatience is how long a request waits for metadata that its sender has and the
// process has not.
const newsPatience = 100 * time.Millisecond

// Apply implements [quorum.Host]. It folds one committed entry into the table.
func (p *process) Apply(index log.Offset, data []byte) {
	if p.dead {
		return
	}
	if index != p.applied+1 {
		p.w.fail("I30", "broker %d applies entry %d after %d", p.id, index, p.applied)
	}
	p.applied = index
	p.w.watch.committedEntry(p, index, data)
	if len(data) == 0 {
		return
	}
	records, err := partition.DecodeRecords(data)
	if err != nil {
		p.w.fail("I31", "entry %d: %v", index, err)
		return
	}
	changes := p.table.Apply(index, records)
	p.w.watch.applied(p)
	orders := p.control.Step(p.w.clock(), control.Applied{Offset: index, Changes: changes})
	p.agenda.Applied(changes)
	if member.ShutdownPending(p.table) {
		p.hurry()
	}
	p.moved()
	p.carry(orders)
}

// Snapshot implements [quorum.Host].
func (p *process) Snapshot() ([]byte, error) {
	if p.dead {
		return nil, errKilled
	}
	return p.table.Snapshot(), nil
}

// Restore implements [quorum.Host]. It puts a snapshot in the place of what has been applied.
func (p *process) Restore(index log.Offset, state []byte) error {
	if p.dead {
		return nil
	}
	table, err := partition.DecodeSnapshot(state)
	if err != nil {
		return err
	}
	if index < p.applied {
		p.w.fail("I30", "broker %d goes back from entry %d to a snapshot of entry %d", p.id, p.applied, index)
	}
	p.w.watch.restored(p, index, table)
	*p.table = *table // the controller has the pointer
	p.applied = index
	copies := p.dir.IDs()
	for _, c := range p.copies {
		copies = append(copies, c.ID)
	}
	p.agenda.Restored(copies)
	p.moved()
	return nil
}

// touch has the roles of all copies looked at again.
func (p *process) touch() {
	p.agenda.MarkAll()
	p.moved()
}

// moved lets the roles follow the table, by and by, and wakes the callers that wait for it.
func (p *process) moved() {
	if !p.rolesDue {
		p.rolesDue = true
		p.w.at(span(p.w.rng, 0, 300*time.Microsecond+p.b.late), p.b, disk, "roles", p.assignRoles)
	}
	p.wake()
}

// assignRoles gives each copy the role that the newest metadata has for it.
func (p *process) assignRoles() {
	p.rolesDue = false
	if p.roles.Update(p.agenda.Take()); p.dead {
		return
	}
	p.wake()
	if p.stopped != nil {
		p.stopped()
	}
}

func (p *process) copy(id partition.ID) *copyOf {
	i, ok := slices.BinarySearchFunc(p.copies, id, func(c *copyOf, id partition.ID) int { return c.ID.Compare(id) })
	if !ok {
		return nil
	}
	return p.copies[i]
}

// A sight is a request that waits for metadata, or for the roles to follow it.
type sight struct{ try func(last bool) bool }

// await calls try now and at each news until it returns true; last says that it is
// asked for the last time.
func (p *process) await(limit time.Duration, try func(last bool) bool) {
	if try(false) {
		return
	}
	s := &sight{try}
	p.sights = append(p.sights, s)
	p.w.at(limit, p.b, awake, "patience", func() {
		if i := slices.Index(p.sights, s); i >= 0 {
			p.sights = slices.Delete(p.sights, i, i+1)
			s.try(true)
		}
	})
}

func (p *process) wake() {
	if len(p.sights) == 0 || p.dead {
		return
	}
	waiting := p.sights
	p.sights = nil
	waiting = slices.DeleteFunc(waiting, func(s *sight) bool { return s.try(false) })
	p.sights = append(waiting, p.sights...)
}

// leading finds the copy of a partition that this process leads, and its role, as a
// node does.
func (p *process) leading(id partition.ID, epoch log.Epoch, then func(c *copyOf, role *local.Role, code partition.Code)) {
	p.await(newsPatience, func(last bool) bool {
		st, _ := p.table.Partition(id)
		c := p.copy(id)
		var role *local.Role
		if c != nil {
			role = c.Role()
		}
		code := local.Admit(st, role, epoch)
		waits := code == partition.UnknownPartition || code == partition.UnknownEpoch || code == partition.NotLeader && !p.agenda.IsEmpty()
		if waits && !last {
			return false
		}
		then(c, role, code)
		return true
	})
}
