package kafka

import (
	"sync"
	"time"
)

// The limits on all fetch sessions of a listener together.
const (
	maxSessions          = 1000 // as in Kafka
	maxSessionPartitions = 200_000
	// sessionEvictionAge is how long a session must be idle before any new session may evict it. A
	// session that was opened more recently than this is never evicted, so that two clients do not
	// keep evicting each other. Both rules are Kafka's.
	sessionEvictionAge = 2 * time.Minute
)

// A sessionSlot is the entry of one fetch session in the sessionCache.
type sessionSlot struct {
	size             int // number of partitions
	opened, lastUsed time.Time
	release          func() // frees the session after an eviction
}

// A sessionCache enforces the limits on fetch sessions and decides which to evict. The zero value
// is an empty cache.
type sessionCache struct {
	mu    sync.Mutex // guards the fields below
	slots map[*sessionSlot]struct{}
	size  int // total number of partitions
}

// add inserts a slot, and reports whether there was space for it. It may evict one other slot,
// which the caller must release.
func (c *sessionCache) add(slot *sessionSlot, now time.Time) (evicted *sessionSlot, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.slots) >= maxSessions || c.size+slot.size > maxSessionPartitions {
		if evicted = c.evictionCandidate(slot, now); evicted == nil || c.size-evicted.size+slot.size > maxSessionPartitions {
			return nil, false
		}
		c.removeLocked(evicted)
	}
	if c.slots == nil {
		c.slots = make(map[*sessionSlot]struct{})
	}
	c.slots[slot], c.size, slot.opened, slot.lastUsed = struct{}{}, c.size+slot.size, now, now
	return evicted, true
}

// evictionCandidate returns the least recently used slot if it has been idle for
// sessionEvictionAge. Otherwise it returns the smallest slot that is older than that and smaller
// than the new slot, or nil.
func (c *sessionCache) evictionCandidate(slot *sessionSlot, now time.Time) *sessionSlot {
	var oldest, smallest *sessionSlot
	for other := range c.slots {
		if now.Sub(other.lastUsed) > sessionEvictionAge && (oldest == nil || other.lastUsed.Before(oldest.lastUsed)) {
			oldest = other
		}
		if now.Sub(other.opened) > sessionEvictionAge && other.size < slot.size && (smallest == nil || other.size < smallest.size) {
			smallest = other
		}
	}
	if oldest != nil {
		return oldest
	}
	return smallest
}

// touch records a request after which the session has size partitions. It returns false if the slot
// has been evicted, or is evicted now because the session has outgrown the cache.
func (c *sessionCache) touch(slot *sessionSlot, size int, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, open := c.slots[slot]; !open {
		return false
	}
	if size > slot.size && c.size-slot.size+size > maxSessionPartitions {
		c.removeLocked(slot)
		return false
	}
	c.size += size - slot.size
	slot.size, slot.lastUsed = size, now
	return true
}

// remove deletes a slot, if it is still in the cache.
func (c *sessionCache) remove(slot *sessionSlot) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(slot)
}

func (c *sessionCache) removeLocked(slot *sessionSlot) {
	if _, open := c.slots[slot]; open {
		delete(c.slots, slot)
		c.size -= slot.size
	}
}
