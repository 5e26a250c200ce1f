package kafka

import (
	"sync"
	"time"
)

// The bounds of all fetch sessions of a listener.
const (
	maxSessions = 1000    // as in Kafka
	maxKept     = 200_000 // partitions
	// sessionRest is after how long without a request a session makes room for any other. A younger session is not
	// taken away at all, so that two clients do not take the place from each other. Both are as in Kafka.
	sessionRest = 2 * time.Minute
)

// A slot is the place of one fetch session among those of a listener.
type slot struct {
	size         int // partitions
	opened, used time.Time
	drop         func() // frees the memory of a session that has lost its slot
}

// slots shares out places for fetch sessions. The zero value has given none.
type slots struct {
	mu   sync.Mutex // guards all below
	all  map[*slot]struct{}
	size int // partitions of all
}

// open gives a session a slot, and may take that of another session, which it returns. It reports whether there
// is room.
func (s *slots) open(k *slot, now time.Time) (lost *slot, ok bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.all) >= maxSessions || s.size+k.size > maxKept {
		if lost = s.least(k, now); lost == nil || s.size-lost.size+k.size > maxKept {
			return nil, false
		}
		s.remove(lost)
	}
	if s.all == nil {
		s.all = make(map[*slot]struct{})
	}
	s.all[k], s.size, k.opened, k.used = struct{}{}, s.size+k.size, now, now
	return lost, true
}

// least returns the slot that has been unused for longest, if that is long. Otherwise it returns the smallest one
// that is not young, if it is smaller than k. Nil means that all others keep their slots.
func (s *slots) least(k *slot, now time.Time) *slot {
	var oldest, smallest *slot
	for other := range s.all {
		if now.Sub(other.used) > sessionRest && (oldest == nil || other.used.Before(oldest.used)) {
			oldest = other
		}
		if now.Sub(other.opened) > sessionRest && other.size < k.size && (smallest == nil || other.size < smallest.size) {
			smallest = other
		}
	}
	if oldest != nil {
		return oldest
	}
	return smallest
}

// use notes a request that leaves the session with so many partitions. It returns false if the session has lost its
// slot, or loses it now because it has grown too large.
func (s *slots) use(k *slot, size int, now time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, open := s.all[k]; !open {
		return false
	}
	if size > k.size && s.size-k.size+size > maxKept {
		s.remove(k)
		return false
	}
	s.size += size - k.size
	k.size, k.used = size, now
	return true
}

// close gives a slot back.
func (s *slots) close(k *slot) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(k)
}

func (s *slots) remove(k *slot) {
	if _, open := s.all[k]; open {
		delete(s.all, k)
		s.size -= k.size
	}
}
