package consume

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A fetchSession is the consumer's side of its successive fetch sessions with one broker (KIP-227).
// The broker responds once for each requested partition, so a request lists only the partitions
// that are new to the session or have received their response.
//
// Requests may overlap, and a partition may be requested again before its response arrives. A
// response therefore counts for a partition only if its request is no older than the latest request
// that listed the partition.
type fetchSession struct {
	id         int64 // 0 if the broker has not opened a session
	epoch      int32 // epoch of the next request
	previousID int64 // session that the next request closes, or 0
	generation int   // incremented by reset; responses from earlier generations are ignored

	pending   map[partition.ID]*partitionState // requested partitions that await a response
	forgotten []partition.ID                   // partitions that the next request removes from the session
}

func newFetchSession() *fetchSession {
	return &fetchSession{pending: make(map[partition.ID]*partitionState)}
}

// add records that the next request lists p.
func (s *fetchSession) add(p *partitionState) {
	s.pending[p.id] = p
	p.pendingSession, p.requestGeneration, p.requestEpoch = s, p.generation, s.epoch
}

// remove removes p from the session, because it is suspended or has moved to another broker.
func (s *fetchSession) remove(p *partitionState) {
	if s.pending[p.id] == p {
		delete(s.pending, p.id)
		s.forgotten = append(s.forgotten, p.id)
	}
	p.pendingSession = nil
}

// removeSuspended removes all suspended partitions from the session.
func (s *fetchSession) removeSuspended() {
	for _, p := range s.pending {
		if p.suspended() {
			s.remove(p)
		}
	}
}

// hasPendingFetch reports whether any partition is waiting for a response that it can still use.
func (s *fetchSession) hasPendingFetch() bool {
	for _, p := range s.pending {
		if p.fetchPending() {
			return true
		}
	}
	return false
}

// nextRequest returns the next request, without its partitions. If noSession is set, a first
// request does not open a session.
func (s *fetchSession) nextRequest(noSession bool) partition.SessionRequest {
	req := partition.SessionRequest{Session: s.id, Epoch: s.epoch, Forgotten: s.forgotten}
	slices.SortFunc(req.Forgotten, partition.ID.Compare)
	if s.epoch == 0 {
		req.Session, s.previousID = s.previousID, 0
		if noSession {
			req.Epoch = partition.NoSession
		}
	}
	s.epoch++
	s.forgotten = nil
	return req
}

// takePending returns the partition that a response with the given request epoch is for, and marks
// it as no longer pending. It returns nil if the response is stale.
func (s *fetchSession) takePending(epoch int32, id partition.ID) *partitionState {
	p := s.pending[id]
	if p == nil || p.requestEpoch > max(epoch, 0) {
		return nil
	}
	delete(s.pending, id)
	p.pendingSession = nil
	return p
}

// reset ends the current session. It returns the partitions that were still pending, sorted by ID.
func (s *fetchSession) reset() []*partitionState {
	s.previousID, s.id, s.epoch, s.forgotten = s.id, 0, 0, nil
	s.generation++
	if len(s.pending) == 0 {
		return nil
	}
	parts := make([]*partitionState, 0, len(s.pending))
	for _, p := range s.pending {
		p.pendingSession = nil
		parts = append(parts, p)
	}
	slices.SortFunc(parts, func(a, b *partitionState) int { return a.id.Compare(b.id) })
	clear(s.pending)
	return parts
}

// closeFetchSessions cancels all fetches and asks the brokers to close the consumer's sessions. The
// caller must hold mu and have set closing.
func (c *Consumer) closeFetchSessions() {
	for b, s := range c.fetch.sessions {
		c.abandonFetches(b)
		if id := cmp.Or(s.id, s.previousID); id != 0 {
			c.cluster.EndSession(b, id)
		}
		s.reset()
	}
}
