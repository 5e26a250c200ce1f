package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// In half of the seeds, brokers can be in one process. Then a follower takes what it waits for at the
// moment at which the leader has it, and its next fetch arrives at that moment too. In package node a
// producer does this.

// direct reports whether nothing is in the way between two brokers.
func (w *World) direct(a, b *broker) bool {
	l := &w.links
	return w.opt.Seed%2 == 1 && l.loss == 0 && l.slow == 0 && a.p != nil && b.p != nil &&
		a.unable(disk) <= w.now && b.unable(disk) <= w.now &&
		!l.isCut(a.id, b.id) && !l.isCut(b.id, a.id) && l.stallOf(a.id, b.id) == nil && l.stallOf(b.id, a.id) == nil
}

// goOn hands a fetch's answer to its follower, and has the follower's next fetch arrive. It is false if
// the answer must travel.
func (s *serving) goOn() bool {
	if s.Follower == partition.NoBroker || !s.p.w.direct(s.p.b, s.p.w.broker(s.Follower)) {
		return false
	}
	q := s.p.w.broker(s.Follower).p
	i := slices.IndexFunc(q.fetchers, func(f *fetcher) bool { return f.leader == s.p.id })
	if i < 0 {
		return false
	}
	f := q.fetchers[i]
	t := &f.turns[replica.Full]
	if t.out == nil || t.round.Request.Number() != s.Number {
		return false // it has given this one up
	}
	t.out.drop()
	t.out = nil
	s.over = true
	s.StopWaiting()
	r := t.round
	f.answered(r, s.fetchAnswer())
	if q.dead {
		return true
	}
	wait, do := f.lanes.EndRound(s.p.w.clock(), r, false)
	f.plan(r.Lane, wait)
	f.obey(do)
	if wait == 0 && s.p.w.direct(s.p.b, q.b) {
		t.due++ // the turn that was planned is this one
		f.direct = true
		f.turn(r.Lane)
		f.direct = false
	}
	return true
}

// pass is World.call for a request that arrives at once.
func (f *fetcher) pass(limit time.Duration, serve func(*process, func(any)), done func(any, error)) *call {
	w, to := f.p.w, f.p.w.broker(f.leader)
	c := &call{w: w, from: f.p.b, life: f.p.b.life, to: to, what: "serve", done: done}
	w.atUnless(&c.over, limit, c.from, awake, "timeout", func() { c.finish(nil, errTimeout) })
	to.remember(c)
	serve(to.p, func(v any) { c.answer(v) })
	return c
}
