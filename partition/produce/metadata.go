package produce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/samsalog/samsa/internal/base/times"
	"github.com/samsalog/samsa/partition"
)

// currentTopics returns the topic index, refreshing it first if the metadata has changed.
func (p *Producer) currentTopics() *topicIndex {
	if d := p.topics.Load(); !d.stale.Load() {
		return d
	}
	return p.refreshTopics()
}

// currentTopic returns the topic with the given name and current metadata, or nil if it is not cached.
func (p *Producer) currentTopic(name string) *topic {
	d := p.currentTopics()
	t := d.find(name)
	if t == nil || t.refreshedFor.Load() == d.stale {
		return t
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	next := *p.topics.Load()
	if !p.closed.Load() {
		p.refreshAndPublish(&next, t)
	}
	return next.find(name)
}

// topicsPerRefresh bounds the work for a metadata change. The other topics are refreshed when they
// are used, or drawn after a later change.
const topicsPerRefresh = 32

// refreshTopics starts to follow the current metadata, and refreshes a random sample of the topics.
func (p *Producer) refreshTopics() *topicIndex {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.topics.Load()
	if !d.stale.Load() || p.closed.Load() { // another caller may have refreshed it already
		return d
	}
	next := *d
	next.stale = p.cluster.Outdated() // before the lookups, so that no change is missed
	var sample []*topic
	for _, t := range p.topicsByID {
		sample = append(sample, t)
		if len(sample) == topicsPerRefresh {
			break
		}
	}
	p.refreshAndPublish(&next, sample...)
	return &next
}

// refreshAndPublish updates topics, drops the deleted ones from next, and makes that the index. A
// deleted topic with batches in flight stays in topicsByID until a later refresh, so that Flush and
// Close still wait for them. The caller holds mu.
func (p *Producer) refreshAndPublish(next *topicIndex, topics ...*topic) {
	var deleted []string
	for _, t := range topics {
		switch found, err := p.cluster.CachedTopic(t.name); {
		case err == nil && found.ID == t.id:
			t.applyMetadata(p, found)
		case err == nil || errors.Is(err, partition.UnknownTopic):
			if next.find(t.name) == t {
				deleted = append(deleted, t.name)
				p.rememberMissingTopic(t.name, missingTopic{reportDeletionUntil: t.lastAckTime().Add(topicIdleTimeout)})
			}
			if t.releaseQueuesIfIdle() {
				delete(p.topicsByID, t.id)
			}
			continue // a caller with the former index must not take t for current
		}
		t.refreshedFor.Store(next.stale)
	}
	if len(deleted) > 0 {
		next.byName = maps.Clone(next.byName)
		for _, name := range deleted {
			delete(next.byName, name)
		}
		next.lastAddedTopic = next.byName[next.lastAddedName]
	}
	p.topics.Store(next)
}

// refreshTopic updates one topic from the cached metadata.
func (p *Producer) refreshTopic(t *topic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found, err := p.cluster.CachedTopic(t.name); err == nil && found.ID == t.id {
		t.applyMetadata(p, found)
	}
}

// topicIdleTimeout is how long after its last acknowledged batch a producer still counts as writing
// to a topic.
const topicIdleTimeout = 10 * time.Second

// lastAckTime returns when the last batch for t was acknowledged.
func (t *topic) lastAckTime() (last time.Time) {
	for _, q := range *t.queues.Load() {
		q.mu.Lock()
		last = times.Later(last, q.lastAck)
		q.mu.Unlock()
	}
	return last
}

// releaseQueuesIfIdle releases the queues of a deleted topic, unless one of them still has a
// sender. The caller holds the producer's mu.
func (t *topic) releaseQueuesIfIdle() bool {
	queues := *t.queues.Load()
	for _, q := range queues {
		q.mu.Lock()
		defer q.mu.Unlock()
	}
	if slices.ContainsFunc(queues, func(q *partitionQueue) bool { return q.isSending() }) {
		return false
	}
	for _, q := range queues {
		q.topicDeleted = true
		q.closeContexts()
	}
	return true
}

// A missingTopicWaitMode selects how long a send waits for a topic that does not exist.
type missingTopicWaitMode bool

const (
	waitFullDeliveryTimeout      missingTopicWaitMode = false // a full DeliveryTimeout, for synchronous sends
	waitRemainingDeliveryTimeout missingTopicWaitMode = true  // the part of DeliveryTimeout that earlier sends have not used up
)

// maxMissingTopics bounds the number of missing topics that a producer remembers.
const maxMissingTopics = 1024

// A missingTopic is the history of the failed lookups of one name.
type missingTopic struct {
	totalWaitTime time.Duration // total time spent waiting; concurrent waits count once
	err           error         // error of the last lookup that timed out

	// reportDeletionUntil is set if the topic was deleted while the producer was writing to it. The
	// next send before this time fails, so that the application learns of the deletion even if the
	// topic has been recreated.
	reportDeletionUntil time.Time
}

// lookUpTopic fetches a topic's metadata from the cluster, and waits if the topic does not exist.
func (p *Producer) lookUpTopic(ctx context.Context, name string, wait missingTopicWaitMode) (*topic, error) {
	if p.closed.Load() {
		return nil, ErrClosed
	}
	stale := p.topics.Load().stale
	p.mu.Lock()
	before := p.missingTopics[name]
	if time.Now().Before(before.reportDeletionUntil) {
		delete(p.missingTopics, name)
		p.mu.Unlock()
		return nil, partition.TopicDeleted
	}
	p.mu.Unlock()
	limit := p.cfg.DeliveryTimeout
	if wait == waitRemainingDeliveryTimeout {
		if before.err != nil {
			if found, err := p.cluster.CachedTopic(name); err == nil {
				return p.cacheTopic(name, found, stale)
			}
			return nil, before.err
		}
		limit = max(limit-before.totalWaitTime, limit/30) // always wait long enough to learn why the lookup fails
	}
	began := time.Now()
	lookupCtx, cancel := context.WithTimeoutCause(ctx, limit, ErrTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	found, err := p.cluster.Topic(lookupCtx, name)
	reason := ctx.Err()
	switch {
	case err == nil:
		return p.cacheTopic(name, found, stale)
	case reason == nil && p.ctx.Err() != nil:
		return nil, ErrClosed
	case lookupCtx.Err() == nil || errors.Is(err, partition.InvalidTopic):
		return nil, err
	case reason == nil:
		reason = ErrTimeout
	}
	if !errors.Is(err, reason) {
		err = fmt.Errorf("%w: %w", reason, err) // err describes what the lookup was waiting for
	}
	p.recordFailedLookup(name, before.totalWaitTime+time.Since(began), err)
	return nil, err
}

// recordFailedLookup records a lookup whose wait ended without finding the topic.
func (p *Producer) recordFailedLookup(name string, waited time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.missingTopics[name]
	m.totalWaitTime = max(m.totalWaitTime, waited)
	switch {
	case errors.Is(err, ErrTimeout):
		m.err = err
	case m.err == nil && m.totalWaitTime >= p.cfg.DeliveryTimeout: // err concerns only one caller's context
		m.err = fmt.Errorf("%w: %w", ErrTimeout, partition.UnknownTopic)
	}
	p.rememberMissingTopic(name, m)
}

// rememberMissingTopic stores m, and evicts an arbitrary entry if the table is full. The caller
// holds mu.
func (p *Producer) rememberMissingTopic(name string, m missingTopic) {
	if _, known := p.missingTopics[name]; !known && len(p.missingTopics) >= maxMissingTopics {
		for other := range p.missingTopics {
			delete(p.missingTopics, other)
			break
		}
	}
	p.missingTopics[name] = m
}
