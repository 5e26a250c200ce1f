package replica

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A FetchSession is the leader's state for the incremental fetches of one follower. It holds an
// entry of type P for each watched partition, which the follower omits from its requests until the
// leader has reported an update for it. The session lasts as long as the fetches form an unbroken
// sequence; see [FetchScheduler]. Consumers use the same type; see [NewReadSession].
//
// A FetchSession is not safe for concurrent use.
type FetchSession[P comparable] struct {
	epoch      sessionEpoch
	entries    map[partition.ID]sessionEntry[P]
	readyQueue []partition.ID // partitions with an update, in the order in which they became ready
	dropped    bool
}

// A sessionEntry is a partition that a session watches.
type sessionEntry[P comparable] struct {
	value P
	ready bool // the partition has an update to report
}

// NewFetchSession returns an empty session whose first fetch is req.
func NewFetchSession[P comparable](req *FetchRequest) *FetchSession[P] {
	return &FetchSession[P]{epoch: newSessionEpoch(req), entries: make(map[partition.ID]sessionEntry[P], len(req.Partitions))}
}

// A SessionAction is the effect of an incremental fetch on the follower's existing session.
type SessionAction uint8

const (
	// SessionLost means that the fetch does not follow the latest one. It changes nothing, and the
	// response has Lost set.
	SessionLost SessionAction = iota
	// SessionContinue means that the fetch adds its partitions to the session.
	SessionContinue
	// SessionCreate means that the fetch starts a new session. The caller drops the existing one.
	SessionCreate
)

// Next classifies the follower's next incremental fetch, and advances the session if the fetch
// continues it. The receiver is nil if the follower has no session.
func (s *FetchSession[P]) Next(req *FetchRequest) SessionAction {
	switch {
	case req.After == 0 && (s == nil || s.epoch.isNewer(req)):
		return SessionCreate
	case req.After != 0 && s != nil && !s.dropped && s.epoch.advance(req):
		return SessionContinue
	default:
		return SessionLost
	}
}

// Watch adds a partition with the entry p, replacing any previous entry. It returns false if the
// session has been dropped.
func (s *FetchSession[P]) Watch(id partition.ID, p P) bool {
	if !s.dropped {
		s.entries[id] = sessionEntry[P]{value: p}
	}
	return !s.dropped
}

// MarkReady records that a partition has an update. It returns false if the partition was already
// marked or p is not its current entry.
func (s *FetchSession[P]) MarkReady(id partition.ID, p P) bool {
	c, ok := s.entries[id]
	if !ok || c.value != p || c.ready {
		return false
	}
	c.ready = true
	s.entries[id] = c
	s.readyQueue = append(s.readyQueue, id)
	return true
}

// Unwatch removes a partition that another request has taken over, provided that p is its current
// entry.
func (s *FetchSession[P]) Unwatch(id partition.ID, p P) {
	if s.entries[id].value == p {
		delete(s.entries, id)
	}
}

// HasReady reports whether any partition has been marked ready and is waiting to be taken.
func (s *FetchSession[P]) HasReady() bool { return len(s.readyQueue) > 0 }

// Take removes and returns the entries of all ready partitions.
func (s *FetchSession[P]) Take() []P {
	list := make([]P, 0, len(s.readyQueue))
	for _, id := range s.readyQueue {
		if p, ok := s.takeIfReady(id); ok {
			list = append(list, p)
		}
	}
	s.readyQueue = nil
	return list
}

// MarkResponded records that the response to the latest fetch was sent.
func (s *FetchSession[P]) MarkResponded(now time.Time) { s.epoch.markResponded(now) }

// IdleSince reports whether no fetch has been in progress since then.
func (s *FetchSession[P]) IdleSince(then time.Time) bool { return s.epoch.idleSince(then) }

// Dropped reports whether [FetchSession.Drop] has been called.
func (s *FetchSession[P]) Dropped() bool { return s.dropped }

// Drop ends the session and returns all its entries, sorted by partition ID.
func (s *FetchSession[P]) Drop() []P {
	ids := make([]partition.ID, 0, len(s.entries))
	for id := range s.entries {
		ids = append(ids, id)
	}
	slices.SortFunc(ids, partition.ID.Compare)
	list := make([]P, len(ids))
	for i, id := range ids {
		list[i] = s.entries[id].value
	}
	s.dropped, s.entries, s.readyQueue = true, nil, nil
	return list
}
