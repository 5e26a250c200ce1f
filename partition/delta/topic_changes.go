package delta

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// TopicChanges lists the topics that were created, enlarged, reconfigured or restored. A change of
// a partition's leader or replicas does not count.
type TopicChanges struct {
	Offset   log.Offset                // of the current metadata
	Complete bool                      // false if the change log is too short, or a topic was deleted
	Names    map[partition.UUID]string // by topic ID; valid if Complete
}

// TopicChanges returns the table's changes since an earlier [TopicChanges.Offset].
func (l *ChangeLog) TopicChanges(table *partition.Table, after log.Offset) TopicChanges {
	changes := TopicChanges{Offset: table.Offset()}
	for i := len(l.entries) - 1; i >= 0 && l.entries[i].offset >= after; i-- {
		if l.entries[i].offset == after {
			changes.Complete = true
			break
		}
		for _, c := range l.entries[i].topics {
			if c.deletedName != "" {
				return changes
			}
			if changes.Names == nil {
				changes.Names = make(map[partition.UUID]string)
			}
			topic, _ := table.TopicByID(c.id)
			changes.Names[c.id] = topic.Config.Name
		}
	}
	return changes
}
