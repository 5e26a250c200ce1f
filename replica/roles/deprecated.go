package roles

import (
	"github.com/samsalog/samsa/partition"
)

// This file keeps the exported names of earlier releases working.

// Deprecated: Use [DirtySet].
type Agenda = DirtySet

// Deprecated: Use [NewDirtySet].
func NewAgenda(self partition.BrokerID, table *partition.Table, hasReplica func(partition.ID) bool) DirtySet {
	return NewDirtySet(self, table, hasReplica)
}

// Deprecated: Use [DirtySet.Mark].
func (d *DirtySet) Look(ids ...partition.ID) { d.Mark(ids...) }

// Deprecated: Use [DirtySet.MarkAll].
func (d *DirtySet) LookAtAll() { d.MarkAll() }

// Deprecated: Use [DirtySet.Postpone].
func (d *DirtySet) PutOff() { d.Postpone() }
