package recordcount

import (
	"context"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/service/handle/window"
)

// Reset returns the unfinished records that a group would skip if it continued at the offset to, and the
// finished ones that it would repeat.
func (c *Counter) Reset(ctx context.Context, p samsa.GroupPartition, to samsa.Offset) (skipped, repeated Count) {
	if p.End < 0 {
		return Count{N: -1}, Count{N: -1}
	}
	// The records below first are finished, and those from unread on are not. In between, some are open.
	first, lag := window.Lag(p)
	unread, unreadOffsets := window.Unread(p)
	open := max(lag-unreadOffsets, 0)
	skipped = c.Range(ctx, p.TopicPartition, unread, to, 0)
	repeated = c.Range(ctx, p.TopicPartition, to, unread, 0)
	switch {
	case to >= unread:
		skipped.N += int64(open)
	case to <= first:
		repeated.N = max(repeated.N-int64(open), 0)
	default:
		skipped = Count{N: int64(min(open, to-first)), Bound: true}
		repeated.Bound = true
	}
	if c.hasUnusedOffsets(p.TopicPartition) {
		skipped.Bound = skipped.N > 0
		repeated.Bound = repeated.N > 0
	}
	return skipped, repeated
}

// hasUnusedOffsets reports whether compaction or a restore may have left offsets without records.
func (c *Counter) hasUnusedOffsets(tp samsa.TopicPartition) bool {
	t := c.topics[tp.Topic]
	return t == nil || t.Config.Compact || int(tp.Partition) >= len(t.Partitions) || t.Partitions[tp.Partition].Gap > 0
}
