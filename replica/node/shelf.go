package node

import (
	"maps"
	"sync"
	"time"
)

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
	drop()                         // called without the cache's lock; idempotent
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

// expireIdle removes the sessions that have had no request since then.
func (s *sessionCache[K, S]) expireIdle(then time.Time) {
	s.mu.Lock()
	all := maps.Clone(s.sessions)
	s.mu.Unlock()
	for key, session := range all {
		if session.IdleSince(then) {
			s.remove(key, session)
		}
	}
}
