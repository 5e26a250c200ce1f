package replicatest

import (
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
	"github.com/samsalog/samsa/replica/local"
)

// serveFetch answers a follower's fetch.
func (p *process) serveFetch(req replica.FetchRequest, answer func(*fetchAnswer)) {
	if b, ok := p.table.Broker(req.From); ok && req.BrokerEpoch < b.Epoch {
		answer(&fetchAnswer{resp: replica.FetchResponse{Code: partition.StaleBroker}})
		return
	}
	var k *coldSet
	if req.Cold {
		if k = p.nextCold(req); k == nil {
			answer(lostFetch())
			return
		}
	}
	// It waits, for a moment, for the roles that the follower has heard of before.
	p.await(newsPatience, func(last bool) bool {
		for _, part := range req.Partitions {
			if c := p.copy(part.ID); (c == nil || c.Role().Epoch < part.Epoch) && !last {
				return false
			}
		}
		p.w.at(0, p.b, disk, "fetches", func() {
			if k != nil {
				p.serveCold(k, req, answer)
				return
			}
			p.fetches(req, answer)
		})
		return true
	})
}

func (p *process) fetches(req replica.FetchRequest, answer func(*fetchAnswer)) {
	s := p.serving(time.Duration(req.MaxWaitMs)*time.Millisecond, replica.Serving{
		Follower: req.From, Number: req.Number(), Budget: int(req.MaxBytes), Least: int(req.MinBytes),
	})
	s.answer = func() { answer(s.fetchAnswer()) }
	ackOnly := true
	for _, part := range req.Partitions {
		s.Parts = append(s.Parts, p.fetched(req, part))
		ackOnly = ackOnly && part.MaxBytes == 0
	}
	if ackOnly {
		s.end()
		return
	}
	s.begin()
}

// fetched hands one partition's part of a fetch to its leader machine.
func (p *process) fetched(req replica.FetchRequest, part replica.FetchPartition) local.Part {
	s := local.Part{Served: replica.ServeFetch(&part, partition.UnknownPartition)}
	c := p.copy(part.ID)
	if c == nil {
		return s
	}
	p.w.watch.touch(c)
	high := c.HighWatermark()
	role, v := c.HandleFetch(c.now(), req.From, req.Number(), &part, &s.Served)
	s.Copy, s.Role = &c.Copy, role
	if v == nil {
		return s
	}
	if c.HighWatermark() != high {
		c.heard = c.State.Epoch
	}
	switch v.Code {
	case partition.FencedEpoch, partition.UnknownEpoch, partition.StaleBroker:
	default:
		p.w.watch.hears(c, req.From, req.Number())
	}
	if v.Code == partition.OK && !v.Diverging && !v.Stale {
		p.w.watch.compared(c, req.From)
	}
	c.settle()
	return s
}

// A serving is one request of a follower, or of a reader, under way. It is the [local.Bell] of its
// entries.
type serving struct {
	local.Request
	p       *process
	limit   time.Duration
	ringing bool
	hurry   bool // the wait ends within a lull
	over    bool
	answer  func()
}

func (p *process) serving(limit time.Duration, s replica.Serving) *serving {
	return &serving{p: p, limit: limit, Request: local.Request{Serving: s}}
}

// begin gathers what there is, and parks while that is not enough.
func (s *serving) begin() {
	if s.Gather(false) || s.limit <= 0 {
		s.end()
		return
	}
	s.until(s.limit)
	if s.HasUpdate() {
		s.Soon()
	}
	s.StartWaiting(s)
}

// until has the wait end.
func (s *serving) until(limit time.Duration) {
	s.p.w.atUnless(&s.over, limit, s.p.b, disk, "wait over", func() {
		s.Gather(true)
		s.end()
	})
}

func (s *serving) Left(*local.Delayed) {}

// Soon has the wait end within a lull.
func (s *serving) Soon() {
	if !s.hurry {
		s.hurry = true
		s.until(replica.HighWatermarkDelay)
	}
}

// Ring wakes the request, once for all that has come.
func (s *serving) Ring(*local.Delayed) {
	if s.ringing || s.over {
		return
	}
	s.ringing = true
	s.p.w.at(0, s.p.b, disk, "woken", func() {
		s.ringing = false
		switch {
		case s.over:
		case !s.Gather(true):
			s.StartWaiting(s)
		case !s.goOn():
			s.end()
		}
	})
}

func (s *serving) end() {
	if s.over {
		return
	}
	s.over = true
	s.StopWaiting()
	s.answer()
}

func (s *serving) fetchAnswer() *fetchAnswer {
	a := &fetchAnswer{data: s.Data}
	s.FillResponse(&a.resp)
	return a
}
