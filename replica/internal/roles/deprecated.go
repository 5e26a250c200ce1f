package roles

import (
	"github.com/samsalog/samsa/partition"
)

// This file keeps the exported names of earlier releases working.

// Agenda is a former name.
//
// Deprecated: Use [DirtySet].
type Agenda = DirtySet

// NewAgenda is a former name.
//
// Deprecated: Use [NewDirtySet].
func NewAgenda(self partition.BrokerID, table *partition.Table, hasReplica func(partition.ID) bool) DirtySet {
	return NewDirtySet(self, table, hasReplica)
}

// Look is a former name.
//
// Deprecated: Use [DirtySet.Mark].
func (d *DirtySet) Look(ids ...partition.ID) { d.Mark(ids...) }

// LookAtAll is a former name.
//
// Deprecated: Use [DirtySet.MarkAll].
func (d *DirtySet) LookAtAll() { d.MarkAll() }

// PutOff is a former name.
//
// Deprecated: Use [DirtySet.Postpone].
func (d *DirtySet) PutOff() { d.Postpone() }
