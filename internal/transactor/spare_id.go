package transactor

import (
	"context"
	"time"

	"github.com/samsalog/samsa/group/txn"
	"github.com/samsalog/samsa/internal/cluster"
	"github.com/samsalog/samsa/partition"
)

// A transaction can store its offsets only once the previous one of its ID has committed all markers. So a busy
// transactor alternates between two generated IDs (rule T17 of package txn).

const (
	// minBusyTransactions is how many transactions in a row must have had that wait before a second ID is worth its Init.
	minBusyTransactions = 4

	// spareRetryInterval separates the attempts to obtain it, which a limit on IDs may refuse.
	spareRetryInterval = 10 * time.Second
)

// A spareID is the generated ID that a transactor is not using. The holder of busy owns it.
type spareID struct {
	pooledID
	ready       bool           // its identity has no open transaction, and its markers are expected to commit
	initialized chan spareInit // nil unless an Init is in flight
	retryAt     time.Time

	markersDueAt     time.Time // when the latest transaction's markers should be committed
	busyTransactions int
}

type spareInit struct {
	resp txn.InitResponse
	err  error
	at   time.Time
}

// noteCommit estimates that the markers of a transaction take as long as its verdict has.
func (s *spareID) noteCommit(took time.Duration) { s.markersDueAt = time.Now().Add(took) }

// alternateID continues with the spare ID if the present one would have to wait. It never blocks.
func (t *Transactor) alternateID() {
	s := &t.spare
	if !t.offsetsWouldWait(time.Now()) || !t.defersJoins() {
		s.busyTransactions = 0
		return
	}
	s.busyTransactions++
	s.collectInit()
	switch {
	case s.usable(time.Now(), t.maxIdleTime()):
		next := s.pooledID
		s.pooledID, s.markersDueAt = t.presentID(), time.Time{}
		t.resumeID(next)
	case s.initIsDue(time.Now()):
		t.startSpareInit()
	}
}

// offsetsWouldWait reports whether the next transaction's offsets would wait for the markers of the latest commit.
func (t *Transactor) offsetsWouldWait(now time.Time) bool {
	return t.cfg.Group != "" && !t.needsInit && len(t.unmarked) > 0 && now.Before(t.spare.markersDueAt)
}

func (s *spareID) usable(now time.Time, maxIdle time.Duration) bool {
	return s.ready && now.Sub(s.lastUsed) < maxIdle
}

func (s *spareID) initIsDue(now time.Time) bool {
	return s.busyTransactions >= minBusyTransactions && s.initialized == nil && now.After(s.retryAt)
}

func (t *Transactor) startSpareInit() {
	s := &t.spare
	if s.init.Name == "" {
		var pooled bool
		if s.pooledID, pooled = t.cfg.Pool.take(&t.cfg.Init, t.cfg.Group); !pooled {
			s.init, s.group = t.cfg.Init, t.cfg.Group
			s.init.Name = cluster.NewTransactionalID(t.cfg.Group)
		}
	}
	req, result := s.beginInit(time.Now())
	go func() {
		ctx, cancel := context.WithTimeout(t.ctx, markerTimeout)
		defer cancel()
		resp, err := t.cfg.Router.Transactions().InitTransactions(ctx, req)
		result <- spareInit{resp, err, time.Now()}
	}()
}

// beginInit returns the request to send, and the channel for its result.
func (s *spareID) beginInit(now time.Time) (txn.InitRequest, chan<- spareInit) {
	s.ready = false
	s.initialized = make(chan spareInit, 1)
	s.retryAt = now.Add(spareRetryInterval)
	req := s.init
	req.Previous = s.identity
	return req, s.initialized
}

// collectInit applies the result of an Init, if one has arrived.
func (s *spareID) collectInit() {
	var r spareInit
	select {
	case r = <-s.initialized:
		s.initialized = nil
	default:
		return
	}
	switch {
	case r.err == nil && r.resp.Code == partition.OK:
		s.identity, s.mayDefer, s.lastUsed = r.resp.Producer, r.resp.MayDefer, r.at
		s.unmarked = nil
		s.ready = s.mayDefer
	case r.resp.Code == partition.Denied || r.resp.Code == partition.FencedProducer: // it has expired, and is another's now
		s.pooledID = pooledID{}
	}
}
