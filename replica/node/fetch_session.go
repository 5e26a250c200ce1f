package node

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/samsalog/samsa/internal/base/chans"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// fetchSession holds the partitions for which one follower or consumer is waiting for updates,
// between its requests. A follower's session lasts as long as each incremental fetch continues the
// previous one.
type fetchSession struct {
	local.SessionState
	follower       partition.BrokerID
	dropped        chan struct{} // closed when the session is dropped
	timer          *time.Timer   // for the waiting request; only one waits at a time
	wake           chan struct{} // capacity 1
	queuedRequests atomic.Int32  // number of a consumer's requests queued behind the current one
	parked         atomic.Bool   // the current request is parked, so the session cannot expire
}

func (k *fetchSession) init(follower partition.BrokerID, set *replica.FetchSession[*local.Delayed]) {
	k.follower, k.dropped, k.wake = follower, make(chan struct{}), make(chan struct{}, 1)
	k.Init(follower, set, k.wakeWaitingRequest)
}

// handleIncrementalFetch serves a follower's incremental fetch. It sets resp.Lost if the follower
// must start a new session.
func (n *Node) handleIncrementalFetch(ctx context.Context, req *replica.FetchRequest, resp *replica.FetchResponse) [][]byte {
	k := n.followerSessions.sessionFor(req)
	if k == nil {
		resp.Lost = true
		return nil
	}
	n.awaitLeaderEpochs(ctx, req.Partitions)
	now := time.Now()
	s := new(activeFetch)
	s.Serving = replica.Serving{Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes), DeferInSession: req.DeferInSession}
	for i := range req.Partitions {
		p, part := &req.Partitions[i], new(local.Part)
		if !s.processFetchPartition(ctx, now, n.replica(p.ID), part, req, p) {
			n.followerSessions.remove(req.From, k)
			resp.Lost = true
			return nil
		}
		k.Add(&s.Request, part, p)
	}
	timeout := time.Duration(req.MaxWaitMs) * time.Millisecond
	if len(s.Parts) > 0 {
		timeout = 0
	}
	if !k.waitForUpdate(ctx, n, timeout) {
		n.followerSessions.remove(req.From, k) // the follower will not receive this response
		resp.Lost = true
		return nil
	}
	k.Complete(time.Now, &s.Request)
	s.FillResponse(resp)
	return s.Data
}

// waitForUpdate blocks until a partition has an update, another request queues behind this one, or
// the timeout expires. A deferred high watermark shortens the timeout. The result is false if the
// response cannot be delivered, because the session was dropped or a context was canceled.
func (k *fetchSession) waitForUpdate(ctx context.Context, n *Node, timeout time.Duration) bool {
	defer n.tickers.periodicTasks.Request() // the session may expire after this request
	if timeout <= 0 {
		return ctx.Err() == nil
	}
	if k.timer == nil {
		k.timer = time.NewTimer(timeout)
	} else {
		k.timer.Reset(timeout)
	}
	defer k.timer.Stop()
	shortened := false
	for !k.shouldRespond() {
		if !shortened && k.HasDeferred() {
			shortened = true
			k.timer.Reset(remoteHighWatermarkDelay)
		}
		select {
		case <-k.wake:
		case <-k.timer.C:
			if shortened {
				return ctx.Err() == nil
			}
			k.parked.Store(true)
			idle.Park(ctx, n.WhileIdle).Wait(ctx, k.wake)
			k.parked.Store(false)
			return ctx.Err() == nil
		case <-k.dropped:
			return false
		case <-ctx.Done():
			return false
		case <-n.ctx.Done():
			return false
		}
	}
	return ctx.Err() == nil
}

func (k *fetchSession) isParked() bool { return k.parked.Load() }

func (k *fetchSession) shouldRespond() bool { return k.queuedRequests.Load() > 0 || k.HasReady() }

// wakeWaitingRequest makes wait re-check its condition.
func (k *fetchSession) wakeWaitingRequest() { chans.Notify(k.wake) }

// drop removes the session from the wait lists of all its partitions, and ends any wait.
func (k *fetchSession) drop() {
	if k.Drop() {
		close(k.dropped)
	}
}

// followerSessions holds the fetch session of each follower.
type followerSessions struct {
	sessionCache[partition.BrokerID, *fetchSession]
}

// sessionFor returns the session that an incremental fetch continues or starts. It returns nil, and
// changes nothing, if the fetch does not follow the session's latest request.
func (s *followerSessions) sessionFor(req *replica.FetchRequest) *fetchSession {
	s.mu.Lock()
	k := s.sessions[req.From]
	switch k.state().Next(req) {
	case replica.SessionCreate:
		k = new(fetchSession)
		k.init(req.From, replica.NewFetchSession[*local.Delayed](req))
		s.replaceAndUnlock(req.From, k)
		return k
	case replica.SessionLost:
		k = nil
	case replica.SessionContinue:
	}
	s.mu.Unlock()
	return k
}

// state returns the session's state, or nil if k is nil.
func (k *fetchSession) state() *local.SessionState {
	if k == nil {
		return nil
	}
	return &k.SessionState
}

// sessionCache holds the fetch sessions of followers or consumers between their requests. The zero
// value is an empty cache.
type sessionCache[K comparable, S cachedSession] struct {
	mu       sync.Mutex // guards sessions
	sessions map[K]S
}

// cachedSession is a session that can be stored in a sessionCache.
type cachedSession interface {
	comparable
	IdleSince(then time.Time) bool // reports whether no request has arrived since then
	isParked() bool
	drop() // called without the cache's lock; idempotent
}

// replaceAndUnlock stores a session and drops the one that it replaces. The caller must hold s.mu,
// which is released.
func (s *sessionCache[K, S]) replaceAndUnlock(key K, session S) {
	old, ok := s.sessions[key]
	if s.sessions == nil {
		s.sessions = make(map[K]S)
	}
	s.sessions[key] = session
	s.mu.Unlock()
	if ok {
		old.drop()
	}
}

func (s *sessionCache[K, S]) remove(key K, session S) {
	s.mu.Lock()
	if s.sessions[key] == session {
		delete(s.sessions, key)
	}
	s.mu.Unlock()
	session.drop()
}

// expireIdle removes the sessions that have had no request since then. It reports whether another one
// may expire later.
func (s *sessionCache[K, S]) expireIdle(then time.Time) (more bool) {
	s.mu.Lock()
	all := maps.Clone(s.sessions)
	s.mu.Unlock()
	for key, session := range all {
		if session.IdleSince(then) {
			s.remove(key, session)
		} else if !session.isParked() {
			more = true
		}
	}
	return more
}
