package replicatest

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/identity"
	"github.com/samsalog/samsa/replica/internal/local"
)

// admitFetch calls serve if a fetch has the follower's registered broker epoch, and otherwise rejects it.
func (p *brokerProcess) admitFetch(follower *brokerProcess, req replica.FetchRequest, needs eventPrecondition, respond func(any), serve func()) {
	check := func() identity.Verdict {
		registered, applied := p.Registration(req.From)
		return identity.CheckFetch(req.BrokerEpoch, registered, applied)
	}
	p.awaitVerdict(needs, check, func(v identity.Verdict) func() {
		if v != identity.Admitted {
			return func() { respond(&fetchResult{resp: replica.FetchResponse{Code: partition.StaleBroker}}) }
		}
		if !p.checkFetchAdmission(follower, &req) {
			return func() {}
		}
		return serve
	})
}

// serveFetch handles a follower's fetch request.
func (p *brokerProcess) serveFetch(req replica.FetchRequest, respond func(*fetchResult)) {
	var session *fetchSession
	if req.Cold {
		if session = p.sessionFor(req); session == nil {
			respond(sessionLostResult())
			return
		}
	}
	// The follower may have newer metadata, so wait briefly for the local replicas to reach the
	// leader epochs in the request.
	p.awaitMetadata(metadataWaitTimeout, func(last bool) bool {
		for _, part := range req.Partitions {
			if c := p.findReplica(part.ID); (c == nil || c.Role().Epoch < part.Epoch) && !last {
				return false
			}
		}
		p.w.schedule(0, p.broker, needsResponsiveDisk, "fetches", func() {
			if session != nil {
				p.serveIncrementalFetch(session, req, respond)
				return
			}
			p.serveFullFetch(req, respond)
		})
		return true
	})
}

// serveFullFetch serves a fetch outside a session. An ack-only request is completed immediately.
func (p *brokerProcess) serveFullFetch(req replica.FetchRequest, respond func(*fetchResult)) {
	s := p.newPendingFetch(time.Duration(req.MaxWaitMs)*time.Millisecond, replica.Serving{
		Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes), Least: int(req.MinBytes),
		DeferInSession: req.DeferInSession,
	})
	s.respond = func() { respond(s.result()) }
	ackOnly := true
	for _, part := range req.Partitions {
		s.Parts = append(s.Parts, p.handleFetchPartition(req, part))
		ackOnly = ackOnly && part.MaxBytes == 0
	}
	if ackOnly {
		s.complete()
		return
	}
	s.completeOrDelay()
}

// handleFetchPartition passes one partition of a fetch request to the local replica's leader state
// machine.
func (p *brokerProcess) handleFetchPartition(req replica.FetchRequest, part replica.FetchPartition) local.Part {
	s := local.Part{Served: replica.ServeFetch(&part, partition.UnknownPartition)}
	c := p.findReplica(part.ID)
	if c == nil || p.w.refusesFetch(fetchRoute{part.ID, p.id, req.From}) {
		return s
	}
	p.w.checker.markReplicaChanged(c)
	high := c.HighWatermark()
	role, v := c.HandleFetch(c.now(), req.From, req.Number(), &part, &s.Served)
	s.Replica, s.Role = &c.Replica, role
	if v == nil {
		return s
	}
	if c.HighWatermark() != high {
		c.highWatermarkEpoch = c.State.Epoch
	}
	switch v.Code {
	case partition.FencedEpoch, partition.UnknownEpoch, partition.StaleBroker:
	default:
		p.w.checker.onFollowerFetch(c, req.From, req.Number())
	}
	if v.Code == partition.OK && !v.Diverging && !v.Stale {
		p.w.checker.onFollowerLogMatchesLeader(c, req.From)
	}
	c.completeRequests()
	return s
}

// A pendingFetch is a follower's or consumer's fetch request that the leader is serving. It is the
// [local.Waker] of its wait list entries.
type pendingFetch struct {
	local.Request
	p                *brokerProcess
	maxWait          time.Duration
	wakeScheduled    bool
	timeoutShortened bool // the timeout has been shortened to replica.HighWatermarkDelay
	completed        bool
	respond          func()
}

func (p *brokerProcess) newPendingFetch(timeout time.Duration, s replica.Serving) *pendingFetch {
	return &pendingFetch{p: p, maxWait: timeout, Serving: s}
}

// completeOrDelay collects the available records, and delays the request if they are not enough.
func (s *pendingFetch) completeOrDelay() {
	if s.Gather(false) || s.maxWait <= 0 {
		s.complete()
		return
	}
	s.expireAfter(s.maxWait)
	if s.HasUpdate() {
		s.Soon()
	}
	s.StartWaiting(s)
}

// expireAfter completes the request after a timeout, unless it has completed by then.
func (s *pendingFetch) expireAfter(timeout time.Duration) {
	s.p.w.scheduleCancelable(&s.completed, timeout, s.p.broker, needsResponsiveDisk, "wait over", func() {
		s.Gather(true)
		s.complete()
	})
}

// Left does nothing, so a request that a newer one has displaced waits for its timeout.
func (s *pendingFetch) Left(*local.Delayed) {}

// Soon makes the request complete within [replica.HighWatermarkDelay].
func (s *pendingFetch) Soon() {
	if deferred := s.p.w.hasRemoteFollowers() && s.MayDeferHighWatermarks(); !deferred && !s.timeoutShortened {
		s.timeoutShortened = true
		s.expireAfter(replica.HighWatermarkDelay)
	}
}

// Ring schedules a wake-up of the request. Further calls before the wake-up have no effect.
func (s *pendingFetch) Ring(*local.Delayed) {
	if s.wakeScheduled || s.completed {
		return
	}
	s.wakeScheduled = true
	s.p.w.schedule(0, s.p.broker, needsResponsiveDisk, "woken", func() {
		s.wakeScheduled = false
		switch {
		case s.completed:
		case !s.Gather(true):
			s.StartWaiting(s)
		case !s.deliverBypassingNetwork():
			s.complete()
		}
	})
}

func (s *pendingFetch) complete() {
	if s.completed {
		return
	}
	s.completed = true
	s.StopWaiting()
	s.respond()
}

func (s *pendingFetch) result() *fetchResult {
	a := &fetchResult{data: s.Data}
	s.FillResponse(&a.resp)
	return a
}
