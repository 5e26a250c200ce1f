package node

import (
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition/delta"
)

// TopicChanges returns the topics that have changed since the metadata had the given offset.
func (p *metadataCache) TopicChanges(after log.Offset) delta.TopicChanges {
	p.mu.RLock()
	defer p.mu.RUnlock()
	return p.changeLog.TopicChanges(p.table, after)
}
