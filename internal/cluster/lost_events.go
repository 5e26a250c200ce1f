package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/samsalog/samsa/group/consume"
	"github.com/samsalog/samsa/internal/base/parallel"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// lostEventsTimeout bounds the time for which the search for lost events delays a consumer's start.
const lostEventsTimeout = time.Second

// FollowsLostEvent reports whether next, the offset after a processed record, is inside the gap of a
// restore. It is false for a topic without KeyHistory, and if the partition cannot be read.
func (r *Router) FollowsLostEvent(ctx context.Context, p consume.StoredPartition, next log.Offset) bool {
	t, _ := r.View.Topic(p.Topic)
	if !t.Config.KeyHistory || t.ID.String() != p.TopicID || next <= 0 {
		return false
	}
	batches, err := r.FetchBatches(ctx, p.Topic, partition.ID{Topic: t.ID, Partition: p.Partition}, next-1, 1)
	if err != nil || len(batches) == 0 {
		return false
	}
	b := batches[0]
	return isGap(b) && b.First() < next && next < b.Next() // a group that starts at the end stores b.Next()
}

// LogLostEvents reports an offset for which [Router.FollowsLostEvent] is true.
func LogLostEvents(logger *slog.Logger, group string, p consume.StoredPartition, next log.Offset) {
	logger.Warn("the database has the effects of events that a restore has lost",
		"group", group, "topic", p.Topic, "partition", p.Partition, "offset", next,
		"remedy", "if it holds a projection, empty its tables, and fill them again with a new group")
}

// WarnOfLostEvents returns offsets that log each stored one that follows a lost event. It returns nil for nil.
func (r *Router) WarnOfLostEvents(offsets consume.ExternalOffsets) consume.ExternalOffsets {
	if offsets == nil {
		return nil
	}
	return checkedOffsets{ExternalOffsets: offsets, router: r}
}

type checkedOffsets struct {
	consume.ExternalOffsets
	router *Router
}

func (c checkedOffsets) Next(ctx context.Context, group string, partitions []consume.StoredPartition) ([]log.Offset, error) {
	next, err := c.ExternalOffsets.Next(ctx, group, partitions)
	if err != nil || len(next) != len(partitions) {
		return next, err
	}
	ctx, cancel := context.WithTimeout(ctx, lostEventsTimeout)
	defer cancel()
	parallel.ForEach(len(next), parallel.MaxRequests, func(i int) {
		if c.router.FollowsLostEvent(ctx, partitions[i], next[i]) {
			LogLostEvents(c.router.Logger, group, partitions[i], next[i])
		}
	})
	return next, nil
}
