package control

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/limits"
	"github.com/samsalog/samsa/partition/topics"
)

// clusterTotals holds the sums over all topics that the creation of a topic needs.
type clusterTotals struct {
	partitions int
	load       limits.Load
	xxhash     map[string]bool // the names of the topics with XXHash64 by default, except for the internal ones
}

func (s *clusterTotals) add(t partition.Topic) {
	s.partitions += len(t.Partitions)
	s.load.Add(limits.LoadOf(t))
	s.addKeyHash(t.Config)
}

func (s *clusterTotals) addKeyHash(c partition.TopicConfig) {
	if c.Defaults.KeyHash == partition.XXHash64 && !topics.IsInternal(c.Name) {
		s.xxhash[c.Name] = true
	}
}

// currentTotals returns the totals of the table.
func (c *Controller) currentTotals() *clusterTotals {
	if c.totals == nil {
		all := c.table.Topics()
		c.totals = &clusterTotals{load: limits.LoadOf(all...), xxhash: make(map[string]bool)}
		for _, t := range all {
			c.totals.partitions += len(t.Partitions)
			c.totals.addKeyHash(t.Config)
		}
	}
	return c.totals
}

// updateTotals adds the topics that an entry has created. Any other change of a topic or partition
// drops the totals until they are needed again.
func (c *Controller) updateTotals(in Applied) {
	if c.totals == nil {
		return
	}
	isNew := func(topic partition.UUID) bool {
		at, ok := c.table.CreatedAt(partition.ID{Topic: topic})
		return ok && at == in.Offset
	}
	for _, id := range in.Changes.Partitions {
		if !isNew(id.Topic) {
			c.totals = nil
			return
		}
	}
	for _, id := range in.Changes.Topics {
		if !isNew(id) {
			c.totals = nil
			return
		}
		t, _ := c.table.TopicByID(id)
		c.totals.add(t)
	}
}
