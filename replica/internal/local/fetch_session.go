package local

import (
	"sync"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// A SessionState is a broker's state for the fetch session of one follower or consumer. It keeps an
// entry in the wait list of each partition in the session, and acts as the [Waker] of those
// entries. The cost of a fetch therefore depends only on the number of partitions with updates, not
// on the size of the session.
type SessionState struct {
	follower         partition.BrokerID // NoBroker for a consumer
	wakeDelayedFetch func()             // wakes the session's delayed request; must not block

	mu       sync.Mutex // guards the fields below; acquired after a replica's wait list lock, never before
	session  *replica.FetchSession[*Delayed]
	deferred []*Delayed // entries with a new high watermark; they stay in their wait lists, for records
}

// sessionPartition is a partition in a fetch session, with the request that added it.
type sessionPartition struct {
	replica    *Replica
	request    replica.FetchPartition
	isDeferred bool // the entry has been added to SessionState.deferred
}

// Init initializes the state with a session. wake is called whenever a partition becomes ready,
// and when [SessionState.HasDeferred] becomes true.
func (s *SessionState) Init(follower partition.BrokerID, session *replica.FetchSession[*Delayed], wake func()) {
	s.follower, s.session, s.wakeDelayedFetch = follower, session, wake
}

// Next classifies the follower's next incremental fetch; see [replica.FetchSession.Next]. The
// receiver may be nil.
func (s *SessionState) Next(req *replica.FetchRequest) replica.SessionAction {
	if s == nil {
		return (*replica.FetchSession[*Delayed])(nil).Next(req)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.Next(req)
}

// Continue advances a consumer's session to the request with this epoch. It returns false if the
// session is lost.
func (s *SessionState) Continue(epoch int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.Continue(epoch)
}

// HasReady reports whether any partition has been marked ready and is waiting to be taken.
func (s *SessionState) HasReady() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.HasReady()
}

// HasDeferred reports whether a partition has a new high watermark that did not make it ready. The
// next response carries it, and the host must limit the wait for that as after [Waker.Soon].
func (s *SessionState) HasDeferred() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.deferred) > 0
}

// Dropped reports whether [SessionState.Drop] has been called.
func (s *SessionState) Dropped() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.Dropped()
}

// MarkResponded records that the response to the latest request was sent.
func (s *SessionState) MarkResponded(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.session.MarkResponded(now)
}

// IdleSince reports whether no request has been in progress since then.
func (s *SessionState) IdleSince(then time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.IdleSince(then)
}

// Watch adds a partition to the session and to its replica's wait list. If the partition already
// has an update, it becomes ready immediately.
func (s *SessionState) Watch(n replica.FetchNumber, part *Part, req replica.FetchPartition) {
	s.watch(n, part, req, false)
}

func (s *SessionState) watch(n replica.FetchNumber, part *Part, req replica.FetchPartition, deferHighWatermark bool) {
	var m struct { // one allocation for both
		Delayed
		sessionPartition
	}
	e := &m.Delayed
	m.sessionPartition = sessionPartition{replica: part.Replica, request: req}
	m.Delayed = Delayed{
		Waker: s, Role: part.Role, fetchSessionPartition: &m.sessionPartition,
		Follower: s.follower, Number: n, High: req.HighWatermark, End: req.Fetch, Cold: !deferHighWatermark, Start: req.Start,
		Uncommitted: part.Uncommitted,
	}
	if !s.addEntry(e) {
		return
	}
	part.Replica.AddDelayedFetch(e)
	if s.Dropped() {
		part.Replica.RemoveDelayedFetch(e) // the session was dropped before the entry reached the wait list
	}
}

func (s *SessionState) addEntry(e *Delayed) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.session.Watch(e.fetchSessionPartition.request.ID, e)
}

// Ring implements [Waker] by marking the entry's partition as ready.
func (s *SessionState) Ring(p *Delayed) {
	s.mu.Lock()
	newlyReady := s.session.MarkReady(p.fetchSessionPartition.request.ID, p)
	s.mu.Unlock()
	if newlyReady {
		s.wakeDelayedFetch()
	}
}

// Soon implements [Waker]. It does nothing, because a session needs to know the entry; see deferEntry.
func (s *SessionState) Soon() {}

// deferEntry adds an entry that is [replica.ReadySoon] to the next response.
func (s *SessionState) deferEntry(p *Delayed) {
	s.mu.Lock()
	isFirst := false
	if !p.fetchSessionPartition.isDeferred {
		p.fetchSessionPartition.isDeferred = true
		isFirst = len(s.deferred) == 0
		s.deferred = append(s.deferred, p)
	}
	s.mu.Unlock()
	if isFirst {
		s.wakeDelayedFetch()
	}
}

// Left implements [Waker] by removing the entry from the session.
func (s *SessionState) Left(p *Delayed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.session.Unwatch(p.fetchSessionPartition.request.ID, p)
}

// Take removes and returns all ready partitions, followed by those with a deferred high watermark.
func (s *SessionState) Take() []Part {
	s.mu.Lock()
	for _, p := range s.deferred {
		s.session.MarkReady(p.fetchSessionPartition.request.ID, p)
	}
	clear(s.deferred)
	s.deferred = s.deferred[:0]
	ready := s.session.Take()
	s.mu.Unlock()
	list := make([]Part, len(ready))
	for i, p := range ready {
		list[i] = p.removeFromWaitList()
	}
	return list
}

// removeFromWaitList removes a session entry from its wait list and returns the partition for
// serving.
func (p *Delayed) removeFromWaitList() Part {
	p.fetchSessionPartition.replica.RemoveDelayedFetch(p)
	return Part{Replica: p.fetchSessionPartition.replica, Role: p.Role, Served: replica.ResumeIncrementalFetch(&p.fetchSessionPartition.request, &p.Delayed)}
}

// TakeFirst removes and returns the partition that has been ready the longest, along with the
// request that added it. It returns false if none is ready.
func (s *SessionState) TakeFirst() (part Part, req replica.FetchPartition, ok bool) {
	s.mu.Lock()
	p, ok := s.session.TakeFirst()
	s.mu.Unlock()
	if !ok {
		return part, req, false
	}
	return p.removeFromWaitList(), p.fetchSessionPartition.request, true
}

// Forget removes a partition from the session.
func (s *SessionState) Forget(id partition.ID) {
	s.mu.Lock()
	p, ok := s.session.Forget(id)
	s.mu.Unlock()
	if ok {
		p.fetchSessionPartition.replica.RemoveDelayedFetch(p)
	}
}

// Drop ends the session and removes its entries from their wait lists. It returns false if the
// session had already been dropped.
func (s *SessionState) Drop() bool {
	s.mu.Lock()
	wasActive := !s.session.Dropped()
	parts := s.session.Drop()
	s.mu.Unlock()
	for _, p := range parts {
		p.fetchSessionPartition.replica.RemoveDelayedFetch(p)
	}
	return wasActive
}

// Add handles a validated partition of an incremental fetch. If its result is final or it requests
// no records, Add appends it to the response. Otherwise the session watches it.
func (s *SessionState) Add(q *Request, part *Part, req *replica.FetchPartition) {
	if part.MustRespondNow() || !part.Read {
		q.Parts = append(q.Parts, *part)
	} else {
		s.watch(q.Number, part, *req, q.DeferInSession)
	}
}

// Complete adds all ready partitions to the response, reads their records, and marks the fetch as
// responded to.
func (s *SessionState) Complete(now func() time.Time, q *Request) {
	q.Parts = append(q.Parts, s.Take()...)
	q.Gather(true)
	s.MarkResponded(now())
}
