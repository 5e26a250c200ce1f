package health

import (
	"context"
	"errors"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition/topics"
)

// collectCorruptCoordinators probes the damaged partitions of the offsets topic. Their coordinators still work
// if they were loaded before the damage.
func (c *collector) collectCorruptCoordinators(ctx context.Context) {
	t := c.topic(topics.Offsets)
	if t == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout/10)
	defer cancel()
	for _, p := range t.Partitions {
		tp := samsa.TopicPartition{Topic: topics.Offsets, Partition: p.ID}
		if !c.isLive(p.Leader) || c.damage(p.Leader, tp) == "" {
			continue
		}
		if _, err := c.router.Groups().NamesIn(ctx, []samsa.PartitionID{p.ID}); errors.Is(err, samsa.ErrCorrupt) {
			c.corruptCoordinators.add(tp, &p, nil)
		}
	}
}

func (s *snapshot) evaluateCoordinators() {
	s.addPartitions(Offline, s.corruptCoordinators, "Groups and transactions fail, because their records are corrupt",
		"Stop the broker, and run `samsa repair` on the partition's directory. That drops the commits from the damage on: "+
			"groups resume at an earlier commit, or else at their Start. To keep the commits, restore a backup instead.")
}
