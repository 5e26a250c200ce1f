package cluster

import (
	"errors"
	"sync"
	"time"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/internal/base/idle"
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/transport"
)

const (
	// minSilence is how long requests must be overdue before their broker counts as unresponsive.
	minSilence = time.Second

	// failureLifetime is how long a failure describes a broker. It exceeds every backoff, so a caller
	// that keeps retrying renews the failure in time.
	failureLifetime = 3 * time.Second

	// unknownWait is the maxWait of a request that the broker may hold for a time of its own choice. Such a
	// request is never overdue, and never on schedule.
	unknownWait = 100 * 365 * 24 * time.Hour
)

// reachability tracks the outcomes of a client's requests, to tell which brokers it cannot reach now.
// It has no timers. The zero value is ready to use, and it is safe for concurrent use.
type reachability struct {
	mu          sync.Mutex
	brokers     map[partition.BrokerID]*contact
	lastRequest uint64
}

// A contact is the state of the requests to one broker.
type contact struct {
	inFlight map[uint64]pendingRequest
	trouble
}

// trouble is the evidence against a broker since its last response.
type trouble struct {
	failure  error // of the transport
	failedAt time.Time

	silence    time.Duration // for which abandoned requests were overdue, up to countedTo
	countedTo  time.Time
	missedPoll bool // one of them was a long poll
}

type pendingRequest struct {
	sent    time.Time
	maxWait time.Duration // for which the request lets the broker delay its response
	poll    *idle.Poll    // may be nil
}

// due returns the time from which the response is overdue. For a parked poll, that is never in the past.
func (p pendingRequest) due() time.Time { return p.poll.SentAt(p.sent).Add(p.maxWait) }

// isPollOnSchedule reports whether p is a long poll that gives no reason to doubt its broker.
func (p pendingRequest) isPollOnSchedule(now time.Time) bool {
	return p.poll != nil && p.maxWait != unknownWait && now.Sub(p.due()) < minSilence
}

// begin records a request, and returns its number for end.
func (r *reachability) begin(to partition.BrokerID, req pendingRequest) uint64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.brokers[to]
	if c == nil {
		if r.brokers == nil {
			r.brokers = make(map[partition.BrokerID]*contact)
		}
		c = &contact{inFlight: make(map[uint64]pendingRequest)}
		r.brokers[to] = c
	}
	c.expireSilence(req.sent)
	r.lastRequest++
	c.inFlight[r.lastRequest] = req
	return r.lastRequest
}

// end records the outcome of a request. abandoned says that its context has ended. The result reports
// whether the outcome is evidence of an outage.
func (r *reachability) end(to partition.BrokerID, number uint64, now time.Time, err error, abandoned bool) (suspect bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.brokers[to]
	req := c.inFlight[number]
	delete(c.inFlight, number)
	switch {
	case isResponse(err), err == errLostInOutage: // a ping got a response, so the retry has its full timeout
		c.trouble = trouble{countedTo: now}
		return false
	case !abandoned:
		c.failure = err
		c.failedAt = now
		return true
	}
	if overdue := c.uncountedSilence(req, now); overdue > 0 {
		c.silence += overdue
		c.countedTo = now
	}
	if req.poll != nil && now.Sub(req.due()) >= minSilence {
		c.missedPoll = true
	}
	return c.silence >= minSilence
}

// isResponse reports whether the result of a call has come from the broker.
func isResponse(err error) bool {
	if err == nil {
		return true
	}
	_, isRemote := errors.AsType[*transport.RemoteError](err)
	_, hasCode := errors.AsType[partition.Code](err)
	return isRemote || errors.Is(err, transport.ErrUnknownKind) || hasCode && !errors.Is(err, transport.ErrRefused)
}

// failure returns the transport's error for the latest request to a broker, or nil if that is
// outdated or the broker has responded since.
func (r *reachability) failure(id partition.BrokerID, now time.Time) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.brokers[id]
	if c == nil || now.Sub(c.failedAt) >= failureLifetime {
		return nil
	}
	return c.failure
}

// isSilent reports whether requests to a broker have been overdue for minSilence without any response.
//
// A broker may hold a request for good reasons, such as an open transaction. That must not make it look
// silent to an idle reader, so with trustPolls, a long poll that is on schedule outweighs other requests.
func (r *reachability) isSilent(id partition.BrokerID, now time.Time, trustPolls bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.brokers[id]
	if c == nil {
		return false
	}
	c.expireSilence(now)
	var longest time.Duration
	for _, req := range c.inFlight {
		if trustPolls && !c.missedPoll && req.isPollOnSchedule(now) {
			return false
		}
		longest = max(longest, c.uncountedSilence(req, now))
	}
	return c.silence+longest >= minSilence
}

// countedSilence returns for how long abandoned requests were overdue. It must follow begin.
func (r *reachability) countedSilence(id partition.BrokerID) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.brokers[id].silence
}

// uncountedSilence returns for how long req has been overdue since c.countedTo. It may be negative.
func (c *contact) uncountedSilence(req pendingRequest, now time.Time) time.Duration {
	return min(now.Sub(req.due()), now.Sub(c.countedTo))
}

// expireSilence forgets the silence of a broker that the client has stopped calling.
func (c *contact) expireSilence(now time.Time) {
	if c.silence > 0 && len(c.inFlight) == 0 && now.Sub(c.countedTo) >= failureLifetime {
		c.silence = 0
		c.missedPoll = false
	}
}

// maxWaitOf returns for how long a request, given by pointer, lets the broker delay its response.
func maxWaitOf(req any) time.Duration {
	switch req := req.(type) {
	case *partition.ReadRequest:
		return time.Duration(req.MaxWaitMs) * time.Millisecond
	case *partition.SessionRequest:
		return time.Duration(req.MaxWaitMs) * time.Millisecond
	case *group.HeartbeatRequest:
		if req.Epoch != group.Join { // the coordinator sets the interval
			return unknownWait
		}
	}
	return 0
}
