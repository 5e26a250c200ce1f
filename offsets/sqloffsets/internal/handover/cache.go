package handover

import (
	"sync/atomic"
	"time"
)

// maxCacheAge is below any useful session timeout, so a member that has lost its partitions in a
// pause learns of its successor before it begins another transaction.
const maxCacheAge = time.Second

// A Cache holds the result of a search for the tables of the other kind of consumer, which most
// groups never have. The zero value is ready for concurrent use.
type Cache[T any] struct{ latest atomic.Pointer[cached[T]] }

type cached[T any] struct {
	value    T
	loadedAt time.Time
}

// Get returns a recent result of load.
func (c *Cache[T]) Get(load func() (T, error)) (T, error) {
	now := time.Now()
	if latest := c.latest.Load(); latest != nil && now.Sub(latest.loadedAt) < maxCacheAge {
		return latest.value, nil
	}
	value, err := load()
	if err == nil {
		c.latest.Store(&cached[T]{value, now})
	}
	return value, err
}

// Clear makes the next Get load the value.
func (c *Cache[T]) Clear() { c.latest.Store(nil) }
