package replicatest

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/internal/local"
)

// A fetchSession is the leader's side of one follower's incremental fetches.
type fetchSession struct {
	local.SessionState
	p             *brokerProcess
	follower      partition.BrokerID
	completeFetch func(exists bool) // completes the delayed fetch; nil if there is none
}

// sessionFor returns the session that an incremental fetch continues or creates. If the fetch does
// not follow the session's latest one, sessionFor changes nothing and returns nil.
func (p *brokerProcess) sessionFor(req replica.FetchRequest) *fetchSession {
	sess := p.fetchSessions[req.From]
	var state *local.SessionState
	if sess != nil {
		state = &sess.SessionState
	}
	switch state.Next(&req) {
	case replica.SessionLost:
		return nil
	case replica.SessionContinue:
		return sess
	case replica.SessionCreate:
	}
	if sess != nil {
		sess.close()
	}
	sess = &fetchSession{p: p, follower: req.From}
	sess.Init(req.From, replica.NewFetchSession[*local.Delayed](&req), sess.wake)
	p.fetchSessions[req.From] = sess
	return sess
}

// serveIncrementalFetch serves a fetch within a session. The caller has already waited for the
// roles of its partitions.
func (p *brokerProcess) serveIncrementalFetch(sess *fetchSession, req replica.FetchRequest, respond func(*fetchResult)) {
	timeout := time.Duration(req.MaxWaitMs) * time.Millisecond
	s := p.newPendingFetch(timeout, replica.Serving{
		Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes), DeferInSession: req.DeferInSession,
	})
	for _, part := range req.Partitions {
		at := p.handleFetchPartition(req, part)
		sess.Add(&s.Request, &at, &part)
	}
	if len(s.Parts) > 0 {
		timeout = 0
	}
	sess.waitForUpdate(timeout, func(alive bool) {
		if !alive {
			if p.fetchSessions[sess.follower] == sess {
				delete(p.fetchSessions, sess.follower)
			}
			sess.close()
			respond(sessionLostResult())
			return
		}
		sess.Complete(p.w.clock, &s.Request)
		respond(s.result())
	})
}

func sessionLostResult() *fetchResult { return &fetchResult{resp: replica.FetchResponse{Lost: true}} }

// waitForUpdate calls done when a partition is ready, the timeout expires or the session is
// dropped. alive is false if the session was dropped.
func (sess *fetchSession) waitForUpdate(timeout time.Duration, done func(alive bool)) {
	if sess.Dropped() || sess.HasReady() || timeout <= 0 {
		done(!sess.Dropped())
		return
	}
	completed := false
	sess.completeFetch = func(alive bool) {
		if !completed {
			completed, sess.completeFetch = true, nil
			done(alive)
		}
	}
	end := sess.completeFetch
	sess.p.w.scheduleCancelable(&completed, timeout, sess.p.broker, needsResponsiveDisk, "wait over", func() { end(!sess.Dropped()) })
	if sess.HasDeferred() {
		sess.wake()
	}
}

// wake completes the delayed fetch, after a short delay if it has only high watermarks to report.
func (sess *fetchSession) wake() {
	end := sess.completeFetch
	if end == nil {
		return
	}
	var delay time.Duration
	if sess.HasDeferred() && !sess.HasReady() {
		delay = replica.HighWatermarkDelay
	}
	sess.p.w.schedule(delay, sess.p.broker, needsResponsiveDisk, "woken", func() { end(!sess.Dropped()) })
}

// close drops the session with all its wait list entries, and fails the delayed fetch, if any.
func (sess *fetchSession) close() {
	sess.Drop()
	if end := sess.completeFetch; end != nil {
		end(false)
	}
}

// expireFetchSessions closes the fetch sessions that have been idle for sessionTimeout.
func (p *brokerProcess) expireFetchSessions() {
	cutoff := p.w.clock().Add(-sessionTimeout)
	for _, b := range p.w.brokers {
		if sess := p.fetchSessions[b.id]; sess != nil && sess.IdleSince(cutoff) {
			delete(p.fetchSessions, b.id)
			sess.close()
		}
	}
}
