package replica

import "github.com/samsalog/samsa/partition"

// NewReadSession returns an empty fetch session for a consumer (KIP-227). The session's first
// request has epoch 0.
func NewReadSession[P comparable]() *FetchSession[P] { return NewFetchSession[P](new(FetchRequest)) }

// Continue advances a consumer's session to the request with this epoch. It returns false if the
// session has been dropped, or if the previous request is missing or has not been responded to.
func (s *FetchSession[P]) Continue(epoch int32) bool {
	c := &s.epoch
	if s.dropped || c.inProgress || c.sequence+1 != int64(epoch) {
		return false
	}
	c.sequence, c.inProgress = int64(epoch), true
	return true
}

// TakeFirst removes and returns the entry of the partition that has been ready the longest, or
// false if none is ready. The others keep their order, so partitions that do not fit into one
// response come first in the next.
func (s *FetchSession[P]) TakeFirst() (p P, ok bool) {
	for !ok && len(s.readyQueue) > 0 {
		p, ok = s.takeIfReady(s.readyQueue[0])
		if len(s.readyQueue) == 1 {
			s.readyQueue = s.readyQueue[:0] // keep the capacity for reuse
		} else {
			s.readyQueue = s.readyQueue[1:]
		}
	}
	return p, ok
}

// takeIfReady removes and returns a partition's entry if it is ready. An ID in the ready queue may
// not be, if the partition has since been requested again or removed.
func (s *FetchSession[P]) takeIfReady(id partition.ID) (p P, ok bool) {
	c := s.entries[id]
	if !c.ready {
		return p, false
	}
	delete(s.entries, id)
	return c.value, true
}

// Forget removes and returns a partition's entry. It returns false if the partition is not in the
// session.
func (s *FetchSession[P]) Forget(id partition.ID) (P, bool) {
	c, ok := s.entries[id]
	delete(s.entries, id)
	return c.value, ok
}
