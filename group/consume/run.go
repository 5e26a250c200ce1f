package consume

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// run is the consumer's main goroutine. It watches timers and metadata, and starts heartbeats,
// commits and fetches when they are due.
func (c *Consumer) run() {
	if c.membership.session == nil {
		c.goroutines.Go(c.watchTopics)
	}
	if m := c.cfg.Matcher; m != nil {
		c.goroutines.Go(func() { m.WatchMatches(c.ctx, c.subscribe) })
	}
	commitTicker := idle.NewTicker(time.Now(), c.cfg.CommitInterval)
	defer commitTicker.Stop()
	c.enableAutoCommit(commitTicker)
	timer := time.NewTimer(maxSleep)
	defer timer.Stop()
	for all := true; c.ctx.Err() == nil; {
		now := time.Now()
		c.tickGroupSession(now)
		if all {
			c.startBackgroundWork()
			c.scanPartitionsAndFetch()
		} else {
			c.sendQueuedFetches()
		}
		next, recheckAt, changed, resumed := c.nextWakeups(now)
		timer.Reset(max(time.Until(recheckAt), 1)) // a positive duration, so that the timer always blocks
		all = true
		select {
		case <-timer.C:
			all = !time.Now().Before(next)
		case <-c.checkFetchQueue:
			all = false
		case <-c.checkAllPartitions:
		case <-changed:
		case <-resumed:
			c.stepGroupSession(group.Tick{})
		case <-commitTicker.C:
			c.mu.Lock()
			c.membership.autoCommitDue = true
			c.mu.Unlock()
		case <-c.ctx.Done():
		}
	}
}

// maxSleep is how long run waits if it has no deadline.
const maxSleep = 24 * time.Hour

// enableAutoCommit has progress request the ticks for automatic commits, if the consumer makes any.
func (c *Consumer) enableAutoCommit(ticker *idle.Ticker) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.membership.session != nil && !c.cfg.Manual {
		c.onProgress = ticker.Request
		c.noteProgress()
	}
}

// tickGroupSession sends the group session its first Tick, and later ones when they are due.
func (c *Consumer) tickGroupSession(now time.Time) {
	if c.membership.session == nil {
		return
	}
	c.mu.Lock()
	first := !c.membership.started && c.cfg.Matcher == nil // with patterns, subscribe sends the join
	due := !c.membership.sessionEnded && (first || !c.membership.nextTickAt.IsZero() && !now.Before(c.membership.nextTickAt))
	c.membership.started = true
	c.mu.Unlock()
	if due {
		c.stepGroupSession(group.Tick{})
	}
}

// startBackgroundWork starts goroutines to resolve start offsets and to commit automatically, if
// either is due.
func (c *Consumer) startBackgroundWork() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.resolvingStartOffsets && len(c.partitionsWithoutPosition()) > 0 {
		c.resolvingStartOffsets = true
		c.goroutines.Go(c.resolveStartOffsets)
	}
	m := &c.membership
	if !m.autoCommitDue || m.autoCommitting || c.closing {
		return
	}
	m.autoCommitDue = false
	if len(c.uncommittedPositions(nil)) == 0 {
		return
	}
	m.autoCommitting = true
	ctx, cancel := context.WithCancel(c.ctx)
	m.cancelAutoCommit = cancel
	c.goroutines.Go(func() {
		defer cancel()
		if err := c.commitProcessedOffsets(ctx, nil); err != nil && ctx.Err() == nil {
			c.cfg.Logger.Debug("background commit failed", "error", err)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.membership.autoCommitting = false
		c.noteProgress() // a failed commit is repeated
		chans.Notify(c.checkAllPartitions)
	})
}

// nextWakeups returns when run must next check all partitions, and when it must next check the
// fetch queue. The channels are closed when the metadata changes, and when a parked heartbeat is resumed.
func (c *Consumer) nextWakeups(now time.Time) (next, recheckAt time.Time, changed, resumed <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	next = now.Add(maxSleep)
	soonest := func(at time.Time) {
		if !at.IsZero() && at.Before(next) {
			next = at
		}
	}
	if m := &c.membership; m.session != nil && !m.sessionEnded {
		soonest(m.nextTickAt)
		resumed = m.heartbeatResumed
	}
	soonest(c.fetch.retryAt)
	recheckAt = next
	if at := c.fetch.nextCheckAt; now.Before(at) && at.Before(next) {
		recheckAt = at
	}
	return next, recheckAt, c.fetch.metadataChanged, resumed
}

// watchTopics tracks the partitions of a consumer without a group. It waits for partitions that do
// not exist yet, and follows topics that are deleted and recreated.
func (c *Consumer) watchTopics() {
	warned := make(map[TopicPartition]bool)
	for {
		subscribed := c.subscribedTopics()
		topics, changed := c.lookUpTopics(subscribed)
		for i, tp := range c.cfg.Partitions {
			if n := topics[len(subscribed)+i].Partitions; n > 0 && int(tp.Partition) >= n && !warned[tp] {
				warned[tp] = true
				c.cfg.Logger.Warn("partition not found; its consumer waits until it is added", "topic", tp.Topic, "partition", tp.Partition, "partitions", n)
			}
		}
		c.mu.Lock()
		if c.cfg.Matcher != nil {
			c.dropUnmatchedPartitions(subscribed)
		}
		c.trackTopics(subscribed, topics)
		c.mu.Unlock()
		chans.Notify(c.checkAllPartitions)
		select {
		case <-changed:
		case <-c.reportHiddenTopics(topics):
		case <-c.subscription.changed:
		case <-c.ctx.Done():
			return
		}
	}
}

// trackBeforeFirstRead gives a consumer without a group or patterns its partitions, so that the
// application can position or pause them before it reads. The caller must hold mu.
func (c *Consumer) trackBeforeFirstRead() {
	if c.started || c.closing || c.membership.session != nil || c.cfg.Matcher != nil {
		return
	}
	topics, _ := c.lookUpTopics(c.subscription.names)
	c.trackTopics(c.subscription.names, topics)
}

// lookUpTopics returns the subscribed topics, and then the topic of each of Config.Partitions.
func (c *Consumer) lookUpTopics(subscribed []string) (topics []Topic, changed <-chan struct{}) {
	names := slices.Clone(subscribed)
	for _, tp := range c.cfg.Partitions {
		names = append(names, tp.Topic)
	}
	return c.cluster.Topics(names)
}

// trackTopics tracks the partitions in a result of lookUpTopics. The caller must hold mu.
func (c *Consumer) trackTopics(subscribed []string, topics []Topic) {
	parts := make(map[TopicPartition]*partitionState, len(c.partitions))
	for _, p := range c.partitions {
		parts[p.name] = p
	}
	for i, t := range topics {
		if i < len(subscribed) {
			c.trackTopic(parts, t)
		} else {
			c.trackPartition(parts, t, c.cfg.Partitions[i-len(subscribed)])
		}
	}
}

// trackPartition starts reading a partition if it exists and is not being read yet, or if its topic
// was recreated. A partition that is younger than the consumer is read from its first record, even
// if Start is Latest. The caller must hold mu.
func (c *Consumer) trackPartition(parts map[TopicPartition]*partitionState, t Topic, tp TopicPartition) {
	switch old := parts[tp]; {
	case int(tp.Partition) >= t.Partitions: // the partition does not exist at the moment
	case old == nil:
		p := c.addPartition(tp, partitionIDOf(t, tp.Partition))
		parts[tp] = p
		if c.cfg.Start == Latest && c.cfg.Baseline != nil && c.cfg.Baseline.CreatedLater(p.id) {
			p.resetPosition(offsetEpoch{0, log.NoEpoch})
		}
	case old.id.Topic != t.ID:
		parts[tp] = c.replaceRecreatedPartition(old, partitionIDOf(t, tp.Partition))
	}
}

// trackTopic tracks all partitions of a topic. Partitions that are added later are read from their
// first record, even if Start is Latest. The caller must hold mu.
func (c *Consumer) trackTopic(parts map[TopicPartition]*partitionState, t Topic) {
	known := parts[TopicPartition{t.Name, 0}] != nil
	for n := range partition.PartitionID(t.Partitions) {
		tp := TopicPartition{t.Name, n}
		added := known && parts[tp] == nil
		c.trackPartition(parts, t, tp)
		if added && c.cfg.Start == Latest {
			parts[tp].resetPosition(offsetEpoch{0, log.NoEpoch})
		}
	}
}

// replaceRecreatedPartition switches to the new partition of a topic that was deleted and
// recreated, and reads it from the start. If Start is At, it reports an error instead, because the
// offset belongs to the old topic. It returns the state to use from now on. The caller must hold
// mu.
func (c *Consumer) replaceRecreatedPartition(old *partitionState, id partition.ID) *partitionState {
	if c.cfg.Start == At {
		if !old.removed {
			c.pendingErr = &Error{old.name, fmt.Errorf("%w any more; another one with its name was created, whose offsets begin anew", partition.UnknownTopic)}
			c.stopReading(old)
			chans.Notify(c.wakeDelivery)
		}
		return old
	}
	c.cfg.Logger.Warn("topic deleted and created again; the new one is read from its start", "topic", old.name.Topic, "partition", old.name.Partition)
	c.removePartitions([]*partitionState{old})
	p := c.addPartition(old.name, id)
	p.paused = old.paused
	p.resetPosition(offsetEpoch{0, log.NoEpoch})
	return p
}
