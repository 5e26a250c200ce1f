package roles

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// An Agenda has the partitions whose roles must be looked at. Its methods must not overlap.
// Make it with [NewAgenda].
type Agenda struct {
	self    partition.BrokerID
	table   *partition.Table
	has     func(partition.ID) bool // whether there is a copy here, or one is being made
	pending map[partition.ID]bool
	all     bool                  // a broker has changed: the peers of every copy may differ
	later   bool                  // all must be looked at when the disk may have room
	gone    map[partition.ID]bool // copies that a committed record has taken from this broker
}

// NewAgenda returns an empty agenda of a broker. The table is the newest metadata. Has reports whether
// the broker has a copy of a partition, or is making one.
func NewAgenda(self partition.BrokerID, table *partition.Table, has func(partition.ID) bool) Agenda {
	return Agenda{self: self, table: table, has: has, pending: make(map[partition.ID]bool), gone: make(map[partition.ID]bool)}
}

// Applied notes what an entry has changed in the table.
func (g *Agenda) Applied(changes partition.Changes) {
	g.Look(changes.Partitions...)
	g.noteGone(changes.Partitions)
	for _, id := range changes.Topics { // all its partitions may be kept otherwise
		topic, _ := g.table.TopicByID(id)
		for i := range topic.Partitions {
			g.pending[partition.ID{Topic: id, Partition: partition.PartitionID(i)}] = true
		}
	}
	g.all = g.all || len(changes.Brokers) > 0 || changes.Level
}

// Restored notes that the table is another one. A topic that was deleted meanwhile is in no
// record that comes, so copies are all that this broker has.
func (g *Agenda) Restored(copies []partition.ID) {
	g.Look(copies...)
	g.noteGone(copies)
	g.all = true
}

// noteGone remembers the partitions of which this broker has a copy and shall have none. A copy is
// named by its topic's id, so no late news of a topic touches another one of its name.
func (g *Agenda) noteGone(ids []partition.ID) {
	for _, id := range ids {
		st, known := g.table.Partition(id)
		if mine := known && slices.Contains(st.Replicas, g.self); !mine && g.has(id) {
			g.gone[id] = true
		} else {
			delete(g.gone, id)
		}
	}
}

// Look has some partitions looked at.
func (g *Agenda) Look(ids ...partition.ID) {
	for _, id := range ids {
		g.pending[id] = true
	}
}

// LookAtAll has all partitions of this broker looked at.
func (g *Agenda) LookAtAll() { g.all = true }

// PutOff has all partitions looked at after the next call of [Agenda.Resume], because the disk has
// refused something that may work later.
func (g *Agenda) PutOff() { g.later = true }

// Resume reports whether something was put off, which must be looked at now.
func (g *Agenda) Resume() bool {
	put := g.later
	g.all, g.later = g.all || put, false
	return put
}

// IsEmpty reports whether the roles have caught up with the table.
func (g *Agenda) IsEmpty() bool { return len(g.pending) == 0 && !g.all }

// Take returns the partitions that must be looked at, and empties the agenda.
func (g *Agenda) Take() []partition.ID {
	if g.all {
		g.Look(g.table.PartitionsOf(g.self)...)
		for id := range g.gone {
			g.pending[id] = true
		}
	}
	ids := slices.SortedFunc(maps.Keys(g.pending), partition.ID.Compare)
	clear(g.pending)
	g.all = false
	return ids
}

// View is what the table says of one partition. Epoch is that of the broker.
func (g *Agenda) View(id partition.ID, epoch partition.BrokerEpoch) View {
	a, mine := replica.Assign(g.table, id, g.self, epoch)
	topic, _ := g.table.TopicByID(id.Topic)
	return View{
		Assignment: a, Topic: topic.Config, Mine: mine, Gone: g.gone[id] && replica.Gone(g.table, id, g.self, epoch),
		Level: g.table.Level(), Predates: g.table.PredatesLifecycle(id),
	}
}

// Assigned returns the partitions that this broker must have. It is false while the broker is not
// registered with that epoch.
func (g *Agenda) Assigned(epoch partition.BrokerEpoch) ([]partition.ID, bool) {
	b, ok := g.table.Broker(g.self)
	if !ok || epoch == 0 || b.Epoch != epoch {
		return nil, false
	}
	return g.table.PartitionsOf(g.self), true
}

// SetGone says whether the copy of a partition is still to be removed.
func (g *Agenda) SetGone(id partition.ID, gone bool) {
	if gone {
		g.gone[id] = true
	} else {
		delete(g.gone, id)
	}
}
