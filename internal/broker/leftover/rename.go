package leftover

import (
	"context"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition/topics"
)

// rollbackTimeLeft returns how long l must stay because it records the new name of its group. The result is not
// positive if it may go.
func rollbackTimeLeft(ctx context.Context, router *cluster.Router, l topics.Leftover) (time.Duration, error) {
	topic := topics.DeadLetterTopic(l.Group)
	if !slices.Contains(l.Names(), topic) {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	_, info, err := router.LatestInfo(ctx, topic, 0)
	if err != nil || info.HighWatermark <= info.Start {
		return 0, err
	}
	for rec, err := range router.Range(ctx, topic, 0, info.HighWatermark-1, info.HighWatermark) {
		if err != nil {
			return 0, err
		}
		for _, h := range rec.Headers {
			if left := topics.RenameRetention - time.Since(time.UnixMilli(rec.Timestamp)); h.Key == topics.RenamedToHeader {
				return min(left, pollInterval), nil
			}
		}
	}
	return 0, nil
}
