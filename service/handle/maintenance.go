package handle

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/loglimit"
	"github.com/samsalog/samsa/internal/unexported"
)

const (
	maintenanceInterval   = 10 * time.Second // also the timeout of one maintainPartition call
	revokedCleanupTimeout = time.Second      // timeout of cleanUpRevokedPartitions
)

// A maintainer does the periodic work of a runner. Its methods acquire the monitor as necessary, and
// release it for their requests.
type maintainer struct {
	*member
	mu         *monitor
	partitions partitionMap
	requeuer   *requeuer     // looks for new forward topics
	dispatcher *dispatcher   // catches up with steps of the wall clock
	mover      *waitLogMover // stores stalled records
	inspector  *inspector    // finds slow calls

	trigger       trigger
	newPartitions []*partitionState // not maintained yet; guarded by the monitor
	slowCallLog   loglimit.Limiter
}

// A maintenanceState is the maintainer's state for one partition.
type maintenanceState struct {
	retentionWarnedOffset samsa.Offset // the retention warning has been logged for unfinished records below this offset
	trimmedOffset         samsa.Offset // requeued dead letters below this offset have been deleted
}

// wakeFor makes run maintain a new partition now. The caller must hold the monitor.
func (m *maintainer) wakeFor(s *partitionState) {
	m.newPartitions = append(m.newPartitions, s)
	m.trigger.fire()
}

// run does the background work that no record triggers: it checks for new forward
// topics, trims requeue topics, and detects expired records and slow calls. Until ctx is done, it runs after each
// assignment and metadata change, and periodically unless all partitions are idle.
func (m *maintainer) run(ctx context.Context) {
	ticker, view := m.tickers.maintenance, unexported.Router(m.client).View
	defer ticker.Stop()
	_, changed := view.Changed()
	ticker.Request() // the metadata may have changed since the subscription was made
	mismatches := m.warnOfMinISRMismatches(ctx, nil)
	for {
		all := false
		select {
		case <-ticker.C:
			all = true
			m.logSlowCall()
			ticker.RequestAt(m.cfg.Stats.prune(time.Now(), view))
			m.requeuer.resubscribeIfNeeded()
			mismatches = m.warnOfMinISRMismatches(ctx, mismatches)
		case <-changed:
			_, changed = view.Changed()
			ticker.Request()
			continue
		case <-m.trigger:
		case <-ctx.Done():
			return
		}
		m.mu.Lock()
		states := slices.DeleteFunc(m.newPartitions, (*partitionState).isGone)
		m.newPartitions = nil
		if all {
			states = m.partitions.list()
		}
		m.mu.Unlock()
		for _, s := range states {
			m.maintainPartition(ctx, s)
		}
	}
}

func (m *maintainer) logSlowCall() {
	slow := m.inspector.diagnose().Slow
	if slow.Running == 0 {
		return
	}
	if m.slowCallLog.Allow(slowCallLogInterval) {
		m.cfg.Logger.Warn("handler has not returned", "group", m.cfg.Group, "topic", slow.Topic, "partition", slow.Partition, "offset", slow.Offset,
			"running", slow.Running.Truncate(time.Second))
	}
}

// maintainPartition trims a requeue topic, moves stalled records to the wait log, and reports the
// unfinished records that have been deleted from their partition. After an error, the next call tries again.
func (m *maintainer) maintainPartition(ctx context.Context, s *partitionState) {
	ctx, cancel := context.WithTimeout(ctx, maintenanceInterval)
	defer cancel()
	if s.isRequeueTopic {
		m.trimRequeueTopic(ctx, s)
	}
	m.mu.Lock()
	if s.wait.log != nil && !s.wait.log.exists() {
		m.mover.restartAfterWaitLogFailure(s, errWaitLogChanged)
	}
	m.mover.moveWaitingRecords(s, time.Now(), true)
	m.dispatcher.resumePartition(s) // the wall clock may have jumped past a due time
	unread, inherited := s.window.FirstUnreadInheritedOffset()
	inherited = inherited && !s.dispatch.paused // if paused, the record may be in the consumer's buffer
	needed := !s.isRestoring() && (inherited || !s.window.Due().IsZero() || s.window.IsolatingCrashSuspects())
	m.mu.Unlock()
	if !needed {
		return
	}
	info, err := m.partitionHandle(s).Info(ctx)
	if err != nil || info.HighWatermark < 0 {
		return
	}
	if inherited { // advance to the first record that still exists
		rec, found, err := firstRecord(ctx, m.partitionHandle(s), max(unread, info.Start), info.Stable)
		if found {
			unread = rec.Offset
		} else if err == nil {
			unread = info.Stable
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if s.isGone() {
		return
	}
	s.window.LimitCrashSuspects(info.HighWatermark)
	m.reportExpiredRecords(s, s.window.DropInheritedBefore(unread))
	overtaken := slices.DeleteFunc(s.window.UnfinishedOffsets(), func(at samsa.Offset) bool { return at < s.maintenance.retentionWarnedOffset || at >= info.Start })
	if n := len(overtaken); n > 0 {
		s.maintenance.retentionWarnedOffset = overtaken[n-1] + 1
		m.cfg.Logger.Warn("retention overtook open records; their attempts continue until the next restart or rebalance",
			"topic", s.tp.Topic, "partition", s.tp.Partition, "records", n, "offsets", overtaken, "group", m.cfg.Group,
			"remedy", "raise the topic's Retention")
	}
}

// trimRequeueTopic deletes the finished records from a partition of a requeue topic.
func (m *maintainer) trimRequeueTopic(ctx context.Context, s *partitionState) {
	m.mu.Lock()
	finished, trimmed := s.commits.committedOffset, s.maintenance.trimmedOffset
	m.mu.Unlock()
	if finished <= trimmed {
		return
	}
	// Commits are keyed by topic ID, so this check fails if the topic was recreated after s was
	// assigned.
	info, err := m.client.Group(m.cfg.Group).Info(ctx)
	if err != nil || !slices.ContainsFunc(info.Partitions, func(p samsa.GroupPartition) bool {
		return p.TopicPartition == s.tp && p.Committed >= finished
	}) {
		return
	}
	_, err = m.partitionHandle(s).DeleteBefore(ctx, finished)
	switch {
	case errors.Is(err, samsa.ErrDenied):
		m.cfg.Logger.Warn("handled letters not deleted; allow this client to delete records of the topic",
			"group", m.cfg.Group, "topic", s.tp.Topic, "error", err)
	case err != nil:
		m.cfg.Logger.Debug("deletion of handled letters failed", "group", m.cfg.Group, "topic", s.tp.Topic, "error", err)
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.maintenance.trimmedOffset = max(s.maintenance.trimmedOffset, finished)
}

// cleanUpRevokedPartitions trims revoked requeue topics. It also reports the unfinished records of
// deleted topics, because those have no next owner to report them.
func (m *maintainer) cleanUpRevokedPartitions(states []*partitionState) {
	ctx, cancel := context.WithTimeout(context.Background(), revokedCleanupTimeout)
	defer cancel()
	for _, s := range states {
		if s.isRequeueTopic {
			m.trimRequeueTopic(ctx, s)
		}
		m.mu.Lock()
		open, topicID := s.window.UnfinishedOffsets(), s.topicID
		m.mu.Unlock()
		m.reportJobsOfDeletedTopic(ctx, s)
		if len(open) > 0 && m.topicWasDeleted(ctx, s.tp, topicID, open[0]) {
			m.reportExpiredRecords(s, open)
		}
	}
}

// reportJobsOfDeletedTopic reports the jobs of a revoked partition if its topic has been deleted.
func (m *maintainer) reportJobsOfDeletedTopic(ctx context.Context, s *partitionState) {
	m.mu.Lock()
	wait, jobs := s.wait, 0
	if wait.index != nil {
		c := wait.index.Checkpoint()
		jobs = c.Waiting + c.Scheduled
	}
	m.mu.Unlock()
	if jobs == 0 {
		return
	}
	id, _, _, err := wait.log.router.Bounds(ctx, s.tp.Topic, s.tp.Partition)
	if errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition) || err == nil && id.Topic != wait.topicID {
		s.counters.addN(outcomeExpired, jobs)
		m.cfg.Logger.Error("open records expired", "topic", s.tp.Topic, "partition", s.tp.Partition, "records", jobs, "wait_topic", wait.log.topic, "group", m.cfg.Group)
	}
}

// topicWasDeleted reports whether the topic with the given ID, from which the offset read was
// consumed, is known to have been deleted. Another topic may have the same name by now.
func (m *maintainer) topicWasDeleted(ctx context.Context, tp samsa.TopicPartition, topicID string, read samsa.Offset) bool {
	id, _, end, err := unexported.Router(m.client).Bounds(ctx, tp.Topic, tp.Partition)
	if err == nil {
		return end <= read || id.Topic.String() != topicID
	}
	return errors.Is(err, samsa.ErrUnknownTopic) || errors.Is(err, samsa.ErrUnknownPartition)
}

// firstRecord returns the first record in [from, to), if there is one.
func firstRecord(ctx context.Context, p *samsa.Partition, from, to samsa.Offset) (rec samsa.Record, found bool, err error) {
	for rec, err := range p.Range(ctx, from, to) {
		return rec, err == nil, err
	}
	return samsa.Record{}, false, nil
}
