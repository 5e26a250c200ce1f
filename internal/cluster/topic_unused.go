package cluster

import (
	"context"

	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/partition"
)

// IsUnused reports whether no record has ever been written to a topic, or is about to be restored into it. It
// waits for a missing leader only if all other partitions are unused.
func (ta TopicAdmin) IsUnused(ctx context.Context, t partition.Topic) (bool, error) {
	if ta.router.RestoreMark(t.ID) != "" {
		return false, nil
	}
	var led, offline []partition.PartitionID
	for n, st := range t.Partitions {
		if leaderless(st) {
			offline = append(offline, partition.PartitionID(n))
		} else {
			led = append(led, partition.PartitionID(n))
		}
	}
	isUsed := func(ctx context.Context, p partition.PartitionID) (bool, error) {
		id, info, err := ta.router.LatestInfo(ctx, t.Config.Name, p)
		return id.Topic != t.ID || info.End != 0, err
	}
	for _, partitions := range [][]partition.PartitionID{led, offline} {
		if used, err := parallel.Any(ctx, partitions, isUsed); used || err != nil {
			return false, err
		}
	}
	return true, nil
}
