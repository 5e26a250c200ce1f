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

// A metadataCache answers from local metadata, without waiting. A [Cluster] may implement it.
type metadataCache interface {
	// CachedTopic returns a topic. The error matches partition.UnknownTopic if there is none.
	CachedTopic(name string) (Topic, error)
	// Outdated returns a flag that is set at the next change. The producer reads it for each record.
	Outdated() *atomic.Bool
}

// polledCache adapts a Cluster that does not announce changes. Its answers expire after a second.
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

// current returns the directory, refreshed first if the metadata has changed.
func (p *Producer) current() *directory {
	if d := p.topics.Load(); !d.stale.Load() {
		return d
	}
	return p.refreshAll()
}

// refreshAll updates all topics, and forgets the deleted ones. A deleted topic with batches in
// flight stays in byID until a later refresh, so that Flush and Close still wait for them.
func (p *Producer) refreshAll() *directory {
	p.mu.Lock()
	defer p.mu.Unlock()
	d := p.topics.Load()
	if !d.stale.Load() || p.closed.Load() { // another sender may have been first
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
				p.setMissing(t.name, missingTopic{notifyUntil: t.lastWrite().Add(idleAfter)})
			}
			if t.retire() {
				delete(p.byID, id)
			}
		}
	}
	if len(deleted) > 0 {
		next.all = maps.Clone(d.all)
		for _, name := range deleted {
			delete(next.all, name)
		}
		next.one = next.all[next.name]
	}
	p.topics.Store(&next)
	return &next
}

// refresh updates one topic.
func (p *Producer) refresh(t *topic) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if found, err := p.metadata.CachedTopic(t.name); err == nil && found.ID == t.id {
		t.update(p, found)
	}
}

// idleAfter is how long after its last acknowledged batch a producer counts as writing to a topic.
const idleAfter = 10 * time.Second

// lastWrite returns when the last batch for t was acknowledged.
func (t *topic) lastWrite() (last time.Time) {
	for _, q := range *t.queues.Load() {
		q.mu.Lock()
		if q.wrote.After(last) {
			last = q.wrote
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
	if slices.ContainsFunc(queues, func(q *queue) bool { return q.active }) {
		return false
	}
	for _, q := range queues {
		q.retired = true
		q.closeWaits()
	}
	return true
}

// A topicWait says how long a send waits for a topic that does not exist.
type topicWait bool

const (
	waitPerCall  topicWait = false // DeliveryTimeout, for a caller that waits for the result anyway
	waitPerTopic topicWait = true  // the part of DeliveryTimeout that earlier sends have not used up
)

// maxMissing bounds the number of missing topics that a producer remembers.
const maxMissing = 1024

// A missingTopic is the history of the failed lookups of one name.
type missingTopic struct {
	waited time.Duration // in total; concurrent waits count once
	err    error         // of the last lookup that timed out

	// If the topic was deleted while the producer was writing to it, the next send before this time
	// fails. So the application learns of the deletion even if the name exists again.
	notifyUntil time.Time
}

// lookUp asks the cluster for a topic, and waits if it does not exist.
func (p *Producer) lookUp(ctx context.Context, name string, wait topicWait) (*topic, error) {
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
				return p.remember(name, found, stale)
			}
			return nil, before.err
		}
		limit = max(limit-before.waited, limit/30) // long enough to learn the cause
	}
	began := time.Now()
	asking, cancel := context.WithTimeoutCause(ctx, limit, ErrTimeout)
	defer cancel()
	defer context.AfterFunc(p.ctx, cancel)()
	found, err := p.cluster.Topic(asking, name)
	why := ctx.Err()
	switch {
	case err == nil:
		return p.remember(name, found, stale)
	case why == nil && p.ctx.Err() != nil:
		return nil, ErrClosed
	case asking.Err() == nil || errors.Is(err, partition.InvalidTopic):
		return nil, err
	case why == nil:
		why = ErrTimeout
	}
	if !errors.Is(err, why) {
		err = fmt.Errorf("%w: %w", why, err) // err says what was waited for
	}
	p.noteMissing(name, before.waited+time.Since(began), err)
	return nil, err
}

// noteMissing records a lookup that has waited in vain.
func (p *Producer) noteMissing(name string, waited time.Duration, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.missing[name]
	m.waited = max(m.waited, waited)
	switch {
	case errors.Is(err, ErrTimeout):
		m.err = err
	case m.err == nil && m.waited >= p.cfg.DeliveryTimeout: // err is about one caller's context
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
