package host

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/unexported"
	"github.com/samsalog/samsa/partition/acl"
)

const (
	maxSessions        = 32 // each has a copy of the metadata, and checks the cluster's health
	sessionIdleTimeout = 10 * time.Minute
	sessionDialTimeout = 3 * time.Second
)

// VisitorPages applies the ACLs to a web page. The page needs no rules: each restricted visitor gets a separate
// instance, with separate caches, and with a client whose requests the brokers authorize as that visitor's.
// Visitors without restrictions share an instance on the broker's own client.
type VisitorPages struct {
	broker  *samsa.Broker
	newPage func(*samsa.Client) http.Handler
	shared  http.Handler

	mu       sync.Mutex
	sessions map[visitor]*session // nil after Close
}

// A session is the page of one visitor under one policy. After a change of the policy, its caches may
// hold data that the visitor may no longer see.
type session struct {
	visitor visitor
	policy  *acl.Policy
	client  *samsa.Client
	page    http.Handler

	// VisitorPages.mu guards these.
	references int // the requests in progress, and VisitorPages.sessions
	lastUsed   time.Time
	expiry     *time.Timer
}

// NewVisitorPages returns a handler for the pages that newPage builds. They must reach the cluster only
// through the given client. See also [WithLogin].
func NewVisitorPages(broker *samsa.Broker, newPage func(*samsa.Client) http.Handler) *VisitorPages {
	return &VisitorPages{broker: broker, newPage: newPage, shared: newPage(broker.Client()), sessions: make(map[visitor]*session)}
}

func (p *VisitorPages) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v := visitorOf(r)
	policy, current := unexported.Router(p.broker.Client()).ACLs().StoredPolicy()
	if current && (!policy.Enforced() || policy.IsSuperUser(v.caller().Principal)) {
		p.shared.ServeHTTP(w, r)
		return
	}
	s := p.acquire(v, policy)
	if s == nil {
		ctx, cancel := context.WithTimeout(r.Context(), sessionDialTimeout)
		defer cancel()
		client, err := v.dial(ctx, p.broker)
		if err != nil {
			http.Error(w, "The broker does not respond. /ready and its log give the reason.", http.StatusServiceUnavailable)
			return
		}
		s = &session{visitor: v, policy: policy, client: client, page: p.newPage(client), references: 1}
		p.add(s)
	}
	defer p.release(s)
	s.page.ServeHTTP(w, r)
}

// acquire returns a reference to the visitor's session, or nil if there is none for the policy.
func (p *VisitorPages) acquire(v visitor, policy *acl.Policy) *session {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.sessions[v]
	if s == nil || s.policy != policy {
		return nil
	}
	s.references++
	s.lastUsed = time.Now()
	s.expiry.Reset(sessionIdleTimeout)
	return s
}

// add keeps s for later requests. It replaces the visitor's previous session or, at the limit, the least
// recently used one.
func (p *VisitorPages) add(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sessions == nil {
		return
	}
	if previous := p.sessions[s.visitor]; previous != nil {
		p.evictLocked(previous)
	} else if len(p.sessions) >= maxSessions {
		p.evictLocked(slices.MinFunc(slices.Collect(maps.Values(p.sessions)), func(a, b *session) int { return a.lastUsed.Compare(b.lastUsed) }))
	}
	s.references++
	p.sessions[s.visitor], s.lastUsed = s, time.Now()
	s.expiry = time.AfterFunc(sessionIdleTimeout, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.evictLocked(s)
	})
}

func (p *VisitorPages) evictLocked(s *session) {
	if p.sessions[s.visitor] == s {
		delete(p.sessions, s.visitor)
		s.expiry.Stop()
		s.releaseLocked()
	}
}

func (p *VisitorPages) release(s *session) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s.releaseLocked()
}

func (s *session) releaseLocked() {
	if s.references--; s.references == 0 {
		go func() { _ = s.client.Close() }() // each request has reported the outcome of its records
	}
}

// Close makes the visitors' clients close once their requests have ended.
func (p *VisitorPages) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range p.sessions {
		p.evictLocked(s)
	}
	p.sessions = nil
}
