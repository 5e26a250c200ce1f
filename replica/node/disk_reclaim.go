package node

import (
	"slices"
	"sync"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/internal/diskspace"
	"github.com/samsalog/samsa/replica/internal/local"
	"github.com/samsalog/samsa/replica/internal/retention"
)

// reclaimSegmentsIfDiskLow applies RetentionBytes within the oldest segment of each log, and frees the space
// of the deleted records there. Followers adopt their leader's log start, so a leader also trims for them.
func (j *logMaintainer) reclaimSegmentsIfDiskLow() {
	diskLow := sync.OnceValue(j.lacksSpace)
	held := newHoldRound(groupPollInterval)
	j.forEachReplica(func(r *Replica, topic partition.TopicConfig) {
		if p := retention.PolicyOf(topic); p.MaxBytes > 0 && r.Role().Leads && (diskLow() || j.hasFullReplica(r.ID)) {
			if start, err := r.startForSize(p, held.boundsFor(r, topic).Size); err != nil {
				r.handleCleanupError("retention", err)
			} else if start > r.Log.Start() {
				_ = r.Trim(start) // Trim reports its own errors
			}
		}
		if r.Log.Start() > 0 && diskLow() {
			if err := j.reclaimOldestSegment(r); err != nil {
				r.handleCleanupError("reclaim", err)
			}
		}
	})
}

func (r *Replica) startForSize(p retention.Policy, bound local.Bound) (log.Offset, error) {
	uncommitted, err := r.Log.SizeFrom(r.HighWatermark())
	if err != nil {
		return 0, err
	}
	start, err := r.Log.StartForSize(p.SizeLimit(uncommitted), r.StableOffset())
	if err == nil && bound != nil && start > r.Log.Start() {
		start = bound(start)
	}
	return start, err
}

func (j *logMaintainer) hasFullReplica(id partition.ID) bool {
	state, _ := j.State(id)
	return slices.ContainsFunc(state.Replicas, func(id partition.BrokerID) bool {
		b, _ := j.Broker(id)
		return b.Full
	})
}

func (j *logMaintainer) reclaimOldestSegment(r *Replica) error {
	freed, written, err := r.Log.Reclaimable()
	if err != nil || freed == 0 || !diskspace.ShouldReclaim(freed, written, !j.diskSpace.Ample()) {
		return err
	}
	select {
	case r.compactLock <- struct{}{}:
		defer func() { <-r.compactLock }()
	case <-r.ctx.Done():
		return nil
	}
	if r.Log.ActiveSegmentBase() < r.Log.Start() && !r.rollSegment() {
		return nil // rollSegment reports its own errors
	}
	return r.Log.Reclaim(r.ctx, log.CompactConfig{UpTo: r.HighWatermark(), UseReservedDiskSpace: true, Throttle: j.throttleCompaction})
}
