package page

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/internal/cluster"
)

const (
	queryTimeout         = 30 * time.Second
	maxConcurrentQueries = 2
	// A result serves for queryCostFactor times as long as its query took, so a view that stays open
	// keeps at most a tenth of a core busy.
	queryCostFactor = 10
	// maxResultLifetime overrides that, because a query may have been slow only during an outage.
	maxResultLifetime = time.Minute
	// A query that is faster than cheapQuery is repeated for each page load, though not for each refresh.
	cheapQuery = 100 * time.Millisecond
	// resultExpiry is how long a result stays in memory after its last use.
	resultExpiry = time.Minute
)

// errPending means that a query has no result yet. A later request will find it.
var errPending = errors.New("the query is still running")

// A queryCache shares the results of queries between all visitors, and limits the time spent on them.
type queryCache[K comparable, V any] struct {
	query    func(context.Context, K) (V, error)
	capacity int
	slots    chan struct{} // has an element for each running query

	mu      sync.Mutex // guards the map and its entries
	entries map[K]*queryEntry[V]
}

type queryEntry[V any] struct {
	queryResult[V]
	done    chan struct{} // closed when the running query ends; nil if there is none
	lastUse time.Time
	expiry  *time.Timer
	ctx     context.Context // ends when the entry is removed
	cancel  context.CancelFunc
}

type queryResult[V any] struct {
	value      V
	err        error
	finishedAt time.Time
	cost       time.Duration
}

func newQueryCache[K comparable, V any](capacity int, query func(context.Context, K) (V, error)) *queryCache[K, V] {
	return &queryCache[K, V]{query: query, capacity: capacity, slots: make(chan struct{}, maxConcurrentQueries), entries: make(map[K]*queryEntry[V])}
}

func (r queryResult[V]) isCurrent(isRefresh bool) bool {
	lifetime := refreshInterval
	if r.err == nil {
		lifetime = min(max(lifetime, queryCostFactor*r.cost), maxResultLifetime)
	}
	return (isRefresh || r.cost >= cheapQuery) && time.Since(r.finishedAt) < lifetime
}

// get returns the latest result for key, and repeats the query if that is due. It waits until ctx ends
// for a first result or a cheap query, but not for the repetition of an expensive one.
func (c *queryCache[K, V]) get(ctx context.Context, key K, isRefresh bool) queryResult[V] {
	c.mu.Lock()
	defer c.mu.Unlock()
	e := c.useLocked(key)
	if e.done == nil && !e.isCurrent(isRefresh) {
		e.done = make(chan struct{})
		go c.run(key, e)
	}
	if done := e.done; done != nil && e.cost < cheapQuery {
		c.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		c.mu.Lock()
	}
	return e.queryResult
}

// useLocked returns the entry for key. A new one may replace the least recently used.
func (c *queryCache[K, V]) useLocked(key K) *queryEntry[V] {
	if e := c.entries[key]; e != nil {
		e.lastUse = time.Now()
		e.expiry.Reset(resultExpiry)
		return e
	}
	if len(c.entries) == c.capacity {
		oldest, usedAt := key, time.Now()
		for k, e := range c.entries {
			if !e.lastUse.After(usedAt) {
				oldest, usedAt = k, e.lastUse
			}
		}
		c.removeLocked(oldest)
	}
	e := &queryEntry[V]{err: errPending, lastUse: time.Now()}
	e.ctx, e.cancel = context.WithCancel(cluster.WithoutRecoveryWait(context.Background()))
	e.expiry = time.AfterFunc(resultExpiry, func() { c.invalidate(func(k K) bool { return k == key }) })
	c.entries[key] = e
	return e
}

// run does not depend on any request, because it serves all of them.
func (c *queryCache[K, V]) run(key K, e *queryEntry[V]) {
	var r queryResult[V]
	select {
	case c.slots <- struct{}{}:
		ctx, cancel := context.WithTimeout(e.ctx, queryTimeout)
		start := time.Now()
		r.value, r.err = c.query(ctx, key)
		r.finishedAt, r.cost = time.Now(), time.Since(start)
		cancel()
		<-c.slots
	case <-e.ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if e.ctx.Err() == nil {
		e.queryResult = r
	}
	close(e.done)
	e.done = nil
}

// invalidate discards the results and the running queries of the matching keys.
func (c *queryCache[K, V]) invalidate(matches func(K) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.entries {
		if matches(key) {
			c.removeLocked(key)
		}
	}
}

func (c *queryCache[K, V]) removeLocked(key K) {
	c.entries[key].cancel()
	c.entries[key].expiry.Stop()
	delete(c.entries, key)
}
