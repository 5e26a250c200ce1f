package replicatest

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// A coldSet waits for news of the partitions that a process keeps for one follower.
type coldSet struct {
	local.Kept
	p        *process
	follower partition.BrokerID
	waiting  func(there bool) // the fetch under way
}

// nextCold returns the set that a cold fetch goes on with or begins; nil: it does not come
// after the newest, and changes nothing.
func (p *process) nextCold(req replica.FetchRequest) *coldSet {
	k := p.cold[req.From]
	var kept *local.SessionState
	if k != nil {
		kept = &k.Kept
	}
	switch kept.Next(&req) {
	case replica.SessionLost:
		return nil
	case replica.SessionContinue:
		return k
	case replica.SessionCreate:
	}
	if k != nil {
		k.drop()
	}
	k = &coldSet{p: p, follower: req.From}
	k.Init(req.From, replica.NewFetchSession[*local.Delayed](&req), k.wake)
	p.cold[req.From] = k
	return k
}

// serveCold answers a cold fetch. The roles of its partitions are known.
func (p *process) serveCold(k *coldSet, req replica.FetchRequest, answer func(*fetchAnswer)) {
	limit := time.Duration(req.MaxWaitMs) * time.Millisecond
	s := p.serving(limit, replica.Serving{Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes)})
	for _, part := range req.Partitions {
		at := p.fetched(req, part)
		k.Add(&s.Request, &at, &part)
	}
	if len(s.Parts) > 0 {
		limit = 0
	}
	k.wait(limit, func(there bool) {
		if !there {
			if p.cold[k.follower] == k {
				delete(p.cold, k.follower)
			}
			k.drop()
			answer(lostFetch())
			return
		}
		k.Complete(p.w.clock, &s.Request)
		answer(s.fetchAnswer())
	})
}

func lostFetch() *fetchAnswer { return &fetchAnswer{resp: replica.FetchResponse{Lost: true}} }

// wait calls done when there is something to tell, or the limit is over. there is false if
// there is no follower to tell it to.
func (k *coldSet) wait(limit time.Duration, done func(there bool)) {
	if k.Dropped() || k.HasReady() || limit <= 0 {
		done(!k.Dropped())
		return
	}
	over := false
	k.waiting = func(there bool) {
		if !over {
			over, k.waiting = true, nil
			done(there)
		}
	}
	end := k.waiting
	k.p.w.atUnless(&over, limit, k.p.b, disk, "wait over", func() { end(!k.Dropped()) })
}

func (k *coldSet) wake() {
	if end := k.waiting; end != nil {
		k.p.w.at(0, k.p.b, disk, "woken", func() { end(!k.Dropped()) })
	}
}

// drop takes all entries out.
func (k *coldSet) drop() {
	k.Drop()
	if end := k.waiting; end != nil {
		end(false)
	}
}

// expireCold forgets the sets of followers that have asked for nothing for a session.
func (p *process) expireCold() {
	then := p.w.clock().Add(-session)
	for _, b := range p.w.brokers {
		if k := p.cold[b.id]; k != nil && k.IdleSince(then) {
			delete(p.cold, b.id)
			k.drop()
		}
	}
}
