package delta

import (
	"github.com/samsalog/samsa/internal/optional"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// TopicChanges implements [optional.TopicChangeSource] for the table.
func (l *ChangeLog) TopicChanges(table *partition.Table, after log.Offset) optional.TopicChanges {
	changes := optional.TopicChanges{Offset: table.Offset()}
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
