package produce

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A metadataCache serves topic lookups from local metadata, without waiting. A [Cluster] may
// implement it.
type metadataCache interface {
	// CachedTopic returns a topic. The error matches partition.UnknownTopic if there is none.
	CachedTopic(name string) (Topic, error)
	// Outdated returns a flag that is set at the next metadata change. The producer reads it for
	// each record.
	Outdated() *atomic.Bool
}

// polledCache adapts a Cluster that does not announce changes. Its results expire after a second.
type polledCache struct{ Cluster }

func (c polledCache) CachedTopic(name string) (Topic, error) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return c.Topic(ctx, name)
}

func (polledCache) Outdated() *atomic.Bool {
	expired := new(atomic.Bool)
	time.AfterFunc(time.Second, func() { expired.Store(true) })
	return expired
}

func cacheOf(c Cluster) metadataCache {
	if cache, ok := c.(metadataCache); ok {
		return cache
	}
	return polledCache{c}
}

// currentTopics returns the topic index, refreshing it first if the metadata has changed.
func (p *Producer) currentTopics() *topicIndex {
	if d := p.topics.Load(); !d.stale.Load() {
		return d
	}
	return p.refreshTopics()
}

// refreshTopics updates all topics and drops the deleted ones. A deleted topic with batches in
// flight stays in byID until a later refresh, so that Flush and Close still wait for them.
func (p *Producer) refreshTopics() *topicIndex {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.topics.Load()
	if !d.stale.Load() || p.closed.Load() { // another caller may have refreshed it already
		return d
	}
	next := *d
	next.stale = p.metadata.Outdated() // before the lookups, so that no change is missed
	var deleted []string
	for id, t := range p.byID {
		switch found, err := p.metadata.CachedTopic(t.name); {
		case err == nil && found.ID == id:
			t.update(p, found)
		case err == nil || errors.Is(err, partition.UnknownTopic):
			if d.find(t.name) == t {
				deleted = append(deleted, t.name)
				p.setMissing(t.name, missingTopic{notifyUntil: t.lastWrite().Add(topicIdleAfter)})
			}
			if t.retire() {
				delete(p.byID, id)
			}
		}
	}
	if len(deleted) > 0 {
		next.byName = maps.Clone(d.byName)
		for _, name := range deleted {
			delete(next.byName, name)
		}
		next.newest = next.byName[next.newestName]
	}
	p.topics.Store(&next)
	return &next
}

// refreshTopic updates one topic from the cached metadata.
func (p *Producer) refreshTopic(t *topic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found, err := p.metadata.CachedTopic(t.name); err == nil && found.ID == t.id {
		t.update(p, found)
	}
}

// topicIdleAfter is how long after its last acknowledged batch a producer still counts as writing
// to a topic.
const topicIdleAfter = 10 * time.Second

// lastWrite returns when the last batch for t was acknowledged.
func (t *topic) lastWrite() (last time.Time) {
	for _, q := range *t.queues.Load() {
		q.mu.Lock()
		if q.lastAck.After(last) {
			last = q.lastAck
		}
		q.mu.Unlock()
	}
	return last
}

// retire releases the queues of a deleted topic, unless one of them still has a sender. The caller
// holds the producer's mu.
func (t *topic) retire() bool {
	queues := *t.queues.Load()
	for _, q := range queues {
		q.mu.Lock()
		defer q.mu.Unlock()
	}
	if slices.ContainsFunc(queues, func(q *queue) bool { return q.hasSender }) {
		return false
	}
	for _, q := range queues {
		q.retired = true
		q.closeContexts()
	}
	return true
}

// A topicWait selects how long a send waits for a topic that does not exist.
type topicWait bool

const (
	waitPerCall  topicWait = false // a full DeliveryTimeout, for synchronous sends
	waitPerTopic topicWait = true  // the part of DeliveryTimeout that earlier sends have not used up
)

// maxMissing bounds the number of missing topics that a producer remembers.
const maxMissing = 1024

// A missingTopic is the history of the failed lookups of one name.
type missingTopic struct {
	waited time.Duration // total time spent waiting; concurrent waits count once
	err    error         // error of the last lookup that timed out

	// notifyUntil is set if the topic was deleted while the producer was writing to it. The next
	// send before this time fails, so that the application learns of the deletion even if the topic
	// has been recreated.
	notifyUntil time.Time
}

// lookUpTopic fetches a topic's metadata from the cluster, and waits if the topic does not exist.
func (p *Producer) lookUpTopic(ctx context.Context, name string, wait topicWait) (*topic, error) {
	if p.closed.Load() {
		return nil, ErrClosed
	}
	stale := p.topics.Load().stale
	p.mu.Lock()
	before := p.missing[name]
	if time.Now().Before(before.notifyUntil) {
		delete(p.missing, name)
		p.mu.Unlock()
		return nil, partition.TopicDeleted
	}
	p.mu.Unlock()
	limit := p.cfg.DeliveryTimeout
	if wait == waitPerTopic {
		if before.err != nil {
			if found, err := p.metadata.CachedTopic(name); err == nil {
				return p.cacheTopic(name, found, stale)
			}
			return nil, before.err
		}
		limit = max(limit-before.waited, limit/30) // always wait long enough to learn why the lookup fails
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
	p.recordFailedLookup(name, before.waited+time.Since(began), err)
	return nil, err
}

// recordFailedLookup records a lookup whose wait ended without finding the topic.
func (p *Producer) recordFailedLookup(name string, waited time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.missing[name]
	m.waited = max(m.waited, waited)
	switch {
	case errors.Is(err, ErrTimeout):
		m.err = err
	case m.err == nil && m.waited >= p.cfg.DeliveryTimeout: // err concerns only one caller's context
		m.err = fmt.Errorf("%w: %w", ErrTimeout, partition.UnknownTopic)
	}
	p.setMissing(name, m)
}

// setMissing stores m, and evicts an arbitrary entry if the table is full. The caller holds mu.
func (p *Producer) setMissing(name string, m missingTopic) {
	if _, known := p.missing[name]; !known && len(p.missing) >= maxMissing {
		for other := range p.missing {
			delete(p.missing, other)
			break
		}
	}
	p.missing[name] = m
}
