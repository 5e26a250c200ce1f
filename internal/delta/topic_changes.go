package delta

import (
	"github.com/samsalog/samsa/internal/optional"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// TopicChanges implements [optional.TopicHistory] for the table.
func (h *History) TopicChanges(table *partition.Table, after log.Offset) optional.TopicChanges {
	changes := optional.TopicChanges{Offset: table.Offset()}
	for i := len(h.entries) - 1; i >= 0 && h.entries[i].offset >= after; i-- {
		if h.entries[i].offset == after {
			changes.Complete = true
			break
		}
		for _, c := range h.entries[i].topics {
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
