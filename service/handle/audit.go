package handle

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/cluster"
)

const (
	maintenanceInterval   = 10 * time.Second // also the timeout of one maintainPartition call
	revokedCleanupTimeout = time.Second      // timeout of cleanUpRevokedPartitions
)

// maintenanceLoop does the background work that no record triggers: it checks for new forward
// topics, trims requeue topics, and detects expired records and slow calls. It runs periodically and
// after each assignment until ctx is done, and makes no requests for idle partitions.
func (r *runner) maintenanceLoop(ctx context.Context) {
	ticker := time.NewTicker(maintenanceInterval)
	defer ticker.Stop()
	mismatches := r.warnOfMinISRMismatches(ctx, nil)
	for {
		select {
		case <-ticker.C:
			r.logSlowCall()
			r.resubscribeIfNeeded()
			mismatches = r.warnOfMinISRMismatches(ctx, mismatches)
		case <-r.maintenanceTrigger:
		case <-ctx.Done():
			return
		}
		r.mu.Lock()
		states := slices.Collect(maps.Values(r.partitions))
		r.mu.Unlock()
		for _, s := range states {
			r.maintainPartition(ctx, s)
		}
	}
}

func (r *runner) partitionHandle(s *partitionState) *samsa.Partition {
	return r.client.Topic(s.tp.Topic).Partition(s.tp.Partition)
}

// maintainPartition trims a requeue topic, moves stalled records to the wait log, and reports the
// unfinished records that have been deleted from their partition. After an error, the next call tries again.
func (r *runner) maintainPartition(ctx context.Context, s *partitionState) {
	ctx, cancel := context.WithTimeout(ctx, maintenanceInterval)
	defer cancel()
	if s.isRequeueTopic {
		r.trimRequeueTopic(ctx, s)
	}
	r.mu.Lock()
	if s.wait.log != nil && !s.wait.log.exists() {
		r.restartAfterWaitLogFailure(s, errWaitLogChanged)
	}
	r.moveWaitingRecords(s, time.Now(), true)
	r.resumePartition(s) // the wall clock may have jumped past a due time
	unread, inherited := s.window.FirstUnreadInheritedOffset()
	inherited = inherited && !s.dispatch.paused // if paused, the record may be in the consumer's buffer
	needed := !s.isRestoring() && (inherited || !s.window.Due().IsZero() || s.window.IsolatingCrashSuspects())
	r.mu.Unlock()
	if !needed {
		return
	}
	info, err := r.partitionHandle(s).Info(ctx)
	if err != nil || info.HighWatermark < 0 {
		return
	}
	if inherited { // advance to the first record that still exists
		rec, found, err := firstRecord(ctx, r.partitionHandle(s), max(unread, info.Start), info.Stable)
		if found {
			unread = rec.Offset
		} else if err == nil {
			unread = info.Stable
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.isGone() {
		return
	}
	s.window.LimitCrashSuspects(info.HighWatermark)
	r.reportExpiredRecords(s, s.window.DropInheritedBefore(unread))
	overtaken := slices.DeleteFunc(s.window.UnfinishedOffsets(), func(at samsa.Offset) bool { return at < s.maintenance.retentionWarnedOffset || at >= info.Start })
	if n := len(overtaken); n > 0 {
		s.maintenance.retentionWarnedOffset = overtaken[n-1] + 1
		r.cfg.Logger.Warn("retention overtook open records; their attempts continue until the next restart or rebalance",
			"topic", s.tp.Topic, "partition", s.tp.Partition, "records", n, "offsets", overtaken, "group", r.cfg.Group)
	}
}

// cleanUpRevokedPartitions trims revoked requeue topics. It also reports the unfinished records of
// deleted topics, because those have no next owner to report them.
func (r *runner) cleanUpRevokedPartitions(states []*partitionState) {
	ctx, cancel := context.WithTimeout(context.Background(), revokedCleanupTimeout)
	defer cancel()
	for _, s := range states {
		if s.isRequeueTopic {
			r.trimRequeueTopic(ctx, s)
		}
		r.mu.Lock()
		open, topicID := s.window.UnfinishedOffsets(), s.topicID
		r.mu.Unlock()
		r.reportJobsOfDeletedTopic(ctx, s)
		if len(open) > 0 && r.topicWasDeleted(ctx, s.tp, topicID, open[0]) {
			r.reportExpiredRecords(s, open)
		}
	}
}

// reportJobsOfDeletedTopic reports the jobs of a revoked partition if its topic has been deleted.
func (r *runner) reportJobsOfDeletedTopic(ctx context.Context, s *partitionState) {
	r.mu.Lock()
	wait, jobs := s.wait, 0
	if wait.index != nil {
		c := wait.index.Checkpoint()
		jobs = c.Waiting + c.Scheduled
	}
	r.mu.Unlock()
	if jobs == 0 {
		return
	}
	id, _, _, err := wait.log.router.Bounds(ctx, s.tp.Topic, s.tp.Partition)
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) || err == nil && id.Topic != wait.topicID {
		s.counters.addN(outcomeExpired, jobs)
		r.cfg.Logger.Error("open records expired", "topic", s.tp.Topic, "partition", s.tp.Partition, "records", jobs, "wait_topic", wait.log.topic, "group", r.cfg.Group)
	}
}

// topicWasDeleted reports whether the topic with the given ID, from which the offset read was
// consumed, is known to have been deleted. Another topic may have the same name by now.
func (r *runner) topicWasDeleted(ctx context.Context, tp samsa.TopicPartition, topicID string, read samsa.Offset) bool {
	id, _, end, err := cluster.Of(r.client).Router.Bounds(ctx, tp.Topic, tp.Partition)
	if err == nil {
		return end <= read || id.Topic.String() != topicID
	}
	return errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition)
}

// reportExpiredRecords logs and counts unfinished records that can no longer be passed to any
// handler.
func (r *runner) reportExpiredRecords(s *partitionState, offsets []samsa.Offset) {
	if len(offsets) == 0 {
		return
	}
	s.counters.addN(outcomeExpired, len(offsets))
	r.cfg.Logger.Error("open records expired",
		"topic", s.tp.Topic, "partition", s.tp.Partition, "records", len(offsets), "offsets", offsets, "group", r.cfg.Group)
}

// firstRecord returns the first record in [from, to), if there is one.
func firstRecord(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (rec samsa.Record, found bool, err error) {
	for rec, err := range p.Range(ctx, from, to) {
		return rec, err == nil, err
	}
	return samsa.Record{}, false, nil
}
