package leftover

import (
	"bytes"
	"context"
	"errors"
	"slices"

	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

// maxLiveKeys bounds a scan. A partition that once had more keys counts as occupied until compaction
// has removed the deleted ones.
const maxLiveKeys = 1000

// Find returns the leftovers of one group.
func Find(ctx context.Context, router *cluster.Router, inv topics.Inventory, group string) ([]topics.Leftover, error) {
	if _, ok := router.View.Topic(topics.Offsets); !ok { // describing a group would create it
		return inv.OfDeletedGroup(group), nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	info, err := router.Groups().Describe(ctx, group)
	if errors.Is(err, partition.UnknownGroup) {
		return inv.OfDeletedGroup(group), nil
	} else if err != nil {
		return nil, err
	}
	var consumed []string
	for _, c := range info.Commits {
		if t, ok := router.View.TopicByID(c.ID.Topic); ok {
			consumed = append(consumed, t.Config.Name)
		}
	}
	if info.Disposable {
		return inv.OfStoppedGroup(group, slices.Compact(consumed)), nil
	}
	return inv.OfDeletedSources(group, slices.Compact(consumed)), nil
}

// Occupied returns the name of a topic of l that holds a job, a dead letter, any other record or an open
// transaction. It returns "" if there is none.
func Occupied(ctx context.Context, router *cluster.Router, l topics.Leftover) (string, error) {
	for _, t := range l.Topics {
		numbers := parallel.Numbers[partition.PartitionID](len(t.Partitions))
		occupied, err := parallel.Any(ctx, numbers, func(ctx context.Context, p partition.PartitionID) (bool, error) {
			empty, err := isEmpty(ctx, router, t.Config, p)
			return !empty, err
		})
		if err != nil {
			return "", err
		}
		if occupied {
			return t.Config.Name, nil
		}
	}
	return "", nil
}

func isEmpty(ctx context.Context, router *cluster.Router, topic partition.TopicConfig, p partition.PartitionID) (bool, error) {
	id, info, err := router.LatestInfo(ctx, topic.Name, p)
	if err != nil || info.Stable() < info.End {
		return false, err
	}
	owner, role := topics.ParseName(topic.Name)
	from := info.Start
	switch role {
	case topics.Control: // its requests concern the records in the other topics
		return true, nil
	case topics.JobCommands:
		applied, err := committedOffset(ctx, router, topics.SchedulerGroup(owner), id)
		if err != nil {
			return false, err
		}
		from = min(max(from, applied), info.HighWatermark)
	default:
	}
	live := make(map[string]bool)
	for rec, err := range router.Range(ctx, topic.Name, p, from, info.HighWatermark) {
		switch key := string(rec.Key); {
		case err != nil || !topic.Compact || len(live) > maxLiveKeys:
			return false, err
		case rec.Value == nil, key == topics.DeadLetterEndKey && len(rec.Value) == 0:
			delete(live, key)
		case role == topics.JobTable && !bytes.HasPrefix(rec.Value, []byte{topics.PendingJobTag}):
			delete(live, key)
		default:
			live[key] = true
		}
	}
	return len(live) == 0, nil
}

// committedOffset returns 0 if the group has no commit in the partition.
func committedOffset(ctx context.Context, router *cluster.Router, group string, id partition.ID) (log.Offset, error) {
	info, err := router.Groups().Describe(ctx, group)
	if errors.Is(err, partition.UnknownGroup) {
		return 0, nil
	}
	for _, c := range info.Commits {
		if c.ID == id {
			return c.Commit.Offset, nil
		}
	}
	return 0, err
}
