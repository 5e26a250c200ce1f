package replica

import (
	"maps"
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
	epoch           sessionEpoch
	entries         map[partition.ID]sessionEntry[P]
	readyPartitions []partition.ID // partitions with an update, in the order in which they became ready
	dropped         bool
}

// A sessionEntry is a partition that a session watches.
type sessionEntry[P comparable] struct {
	value             P
	hasChangeToReport bool // the partition has an update to report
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
	case req.After == 0 && (s == nil || s.epoch.isNewerRequest(req)):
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
	if !ok || c.value != p || c.hasChangeToReport {
		return false
	}
	c.hasChangeToReport = true
	s.entries[id] = c
	s.readyPartitions = append(s.readyPartitions, id)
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
func (s *FetchSession[P]) HasReady() bool { return len(s.readyPartitions) > 0 }

// Take removes and returns the entries of all ready partitions.
func (s *FetchSession[P]) Take() []P {
	list := make([]P, 0, len(s.readyPartitions))
	for _, id := range s.readyPartitions {
		if p, ok := s.takeIfReady(id); ok {
			list = append(list, p)
		}
	}
	s.readyPartitions = nil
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
	ids := slices.SortedFunc(maps.Keys(s.entries), partition.ID.Compare)
	list := make([]P, len(ids))
	for i, id := range ids {
		list[i] = s.entries[id].value
	}
	s.dropped, s.entries, s.readyPartitions = true, nil, nil
	return list
}

// NewReadSession returns an empty fetch session for a consumer (KIP-227). The session's first
// request has epoch 0.
func NewReadSession[P comparable]() *FetchSession[P] { return NewFetchSession[P](new(FetchRequest)) }

// Continue advances a consumer's session to the request with this epoch. It returns false if the
// session has been dropped, or if the previous request is missing or has not been responded to.
func (s *FetchSession[P]) Continue(epoch int32) bool {
	c := &s.epoch
	if s.dropped || c.fetchInProgress || c.lastFetchSequence+1 != int64(epoch) {
		return false
	}
	c.lastFetchSequence, c.fetchInProgress = int64(epoch), true
	return true
}

// TakeFirst removes and returns the entry of the partition that has been ready the longest, or
// false if none is ready. The others keep their order, so partitions that do not fit into one
// response come first in the next.
func (s *FetchSession[P]) TakeFirst() (p P, ok bool) {
	for !ok && len(s.readyPartitions) > 0 {
		p, ok = s.takeIfReady(s.readyPartitions[0])
		if len(s.readyPartitions) == 1 {
			s.readyPartitions = s.readyPartitions[:0] // keep the capacity for reuse
		} else {
			s.readyPartitions = s.readyPartitions[1:]
		}
	}
	return p, ok
}

// takeIfReady removes and returns a partition's entry if it is ready. An ID in the ready queue may
// not be, if the partition has since been requested again or removed.
func (s *FetchSession[P]) takeIfReady(id partition.ID) (p P, ok bool) {
	c := s.entries[id]
	if !c.hasChangeToReport {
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

// A sessionEpoch is the leader's position in the sequence of incremental fetches of one session.
// Each fetch after the first names its predecessor, so the leader detects any gap. The session is
// valid only as long as there is none.
type sessionEpoch struct {
	brokerEpoch       partition.BrokerEpoch
	lastFetchSequence int64     // sequence number of the latest fetch
	fetchInProgress   bool      // the latest fetch has not been responded to yet
	respondedAt       time.Time // time of the last response
}

// newSessionEpoch returns the epoch of a session whose first fetch is req.
func newSessionEpoch(req *FetchRequest) sessionEpoch {
	return sessionEpoch{brokerEpoch: req.BrokerEpoch, lastFetchSequence: req.Sequence, fetchInProgress: true}
}

// isNewerRequest reports whether req was sent after every fetch of the session.
func (c *sessionEpoch) isNewerRequest(req *FetchRequest) bool {
	return req.BrokerEpoch > c.brokerEpoch || req.BrokerEpoch == c.brokerEpoch && req.Sequence > c.lastFetchSequence
}

// advance makes req the latest fetch of the session, provided that req names the current latest
// fetch as its predecessor and that one has been responded to. Otherwise it changes nothing and
// returns false: the leader has restarted, a response was lost, or req is late or a duplicate.
func (c *sessionEpoch) advance(req *FetchRequest) bool {
	if c.fetchInProgress || req.BrokerEpoch != c.brokerEpoch || req.After != c.lastFetchSequence || !c.isNewerRequest(req) {
		return false
	}
	c.lastFetchSequence, c.fetchInProgress = req.Sequence, true
	return true
}

// markResponded records that the response to the latest fetch was sent.
func (c *sessionEpoch) markResponded(now time.Time) { c.fetchInProgress, c.respondedAt = false, now }

// idleSince reports whether no fetch has been in progress since then.
func (c *sessionEpoch) idleSince(then time.Time) bool {
	return !c.fetchInProgress && c.respondedAt.Before(then)
}
