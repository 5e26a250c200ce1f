package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// CompactNow compacts a replica for a test, including its active segment, as if the time after had
// passed. It fails until the replica knows that the records below upTo are committed. It stops
// at an open transaction.
func (n *Node) CompactNow(ctx context.Context, id partition.ID, upTo log.Offset, after time.Duration) error {
	topic, known := n.TopicByID(id.Topic)
	for _, r := range n.allReplicas() {
		if known && topic.Config.Compact && r.ID == id && !r.Restoring() && !r.Unusable.Load() {
			return r.compactNow(ctx, retention.PolicyOf(topic.Config), upTo, after)
		}
	}
	return errors.New("the broker has no compacted replica of the partition")
}

func (r *Replica) compactNow(ctx context.Context, p retention.Policy, upTo log.Offset, after time.Duration) error {
	select {
	case r.compactLock <- struct{}{}:
		defer func() { <-r.compactLock }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if r.Log.ActiveSegmentBase() < upTo && !r.rollSegment() {
		return errors.New("the active segment could not be closed")
	}
	upTo = max(upTo, r.Log.ActiveSegmentBase()) // later records may have entered the segment before it was closed
	if high := r.HighWatermark(); high < upTo {
		return fmt.Errorf("the replica's high watermark is %d, below %d", high, upTo)
	}
	held := tombstoneHold{replica: r, round: newHoldRound(0)}
	cfg := log.CompactConfig{
		UpTo: min(upTo, r.StableOffset()), MinLag: max(p.MinCompactionLag-after, 0), TombstoneAge: p.TombstoneRetention,
		MinDirty: math.SmallestNonzeroFloat64, NeededFrom: held.neededFrom,
	}
	r.updateKeyIndexBeforeCompaction(ctx)
	// The first pass starts the retention period of tombstones, and the second removes the expired ones.
	for _, ahead := range []time.Duration{0, max(after-p.MinCompactionLag, 0)} {
		for more := true; more; {
			done, err := r.Log.Compact(ctx, r.env.timekeeper.read(time.Now()).Latest.Add(ahead), cfg)
			if done.Ran {
				r.NotifyRecordsRemoved(0)
			}
			if err != nil {
				r.handleCleanupError("compaction", err)
				return err
			}
			more = done.Ran && done.More
		}
	}
	return held.need.err
}
