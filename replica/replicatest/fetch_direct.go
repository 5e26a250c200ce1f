package replicatest

import (
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica"
)

// In package node, brokers that share an OS process can replicate without the network: the
// producer's goroutine passes new records to a waiting follower and delivers its next fetch. The
// functions below simulate that path in half of the seeds.

// canBypassNetwork reports whether two brokers can exchange fetches directly. The seed must be odd,
// and no fault may affect the brokers or the links between them.
func (w *World) canBypassNetwork(a, b *broker) bool {
	l := &w.network
	return w.opt.Seed%2 == 1 && l.lossRate == 0 && l.delayRate == 0 && a.p != nil && b.p != nil &&
		a.blockedUntil(needsDisk) <= w.now && b.blockedUntil(needsDisk) <= w.now &&
		!l.isBlocked(a.id, b.id) && !l.isBlocked(b.id, a.id) && l.activeStall(a.id, b.id) == nil && l.activeStall(b.id, a.id) == nil
}

// deliverDirectly passes the response straight to the follower and, if possible, delivers the
// follower's next fetch in the same event. It returns false if the response must go through the
// network.
func (s *pendingFetch) deliverDirectly() bool {
	if s.Follower == partition.NoBroker || !s.p.w.canBypassNetwork(s.p.b, s.p.w.broker(s.Follower)) {
		return false
	}
	q := s.p.w.broker(s.Follower).p
	i := slices.IndexFunc(q.fetchers, func(f *fetcher) bool { return f.leader == s.p.id })
	if i < 0 {
		return false
	}
	f := q.fetchers[i]
	loop := &f.loops[replica.Full]
	if loop.inFlight == nil || loop.round.Request.Number() != s.Number {
		return false // the follower has abandoned this fetch
	}
	loop.inFlight.cancel()
	loop.inFlight = nil
	s.completed = true
	s.StopWaiting()
	r := loop.round
	f.handleResponse(r, s.result())
	if q.dead {
		return true
	}
	wait, actions := f.scheduler.EndRound(s.p.w.clock(), r, false)
	f.scheduleRound(r.Lane, wait)
	f.runActions(actions)
	if wait == 0 && s.p.w.canBypassNetwork(s.p.b, q.b) {
		loop.scheduleSeq++ // cancel the round that was just scheduled, and run it here instead
		f.bypassNetwork = true
		f.runRound(r.Lane)
		f.bypassNetwork = false
	}
	return true
}

// callDirectly is like World.call, but delivers the request immediately.
func (f *fetcher) callDirectly(timeout time.Duration, serve func(*process, func(any)), done func(any, error)) *call {
	w, to := f.p.w, f.p.w.broker(f.leader)
	c := &call{w: w, from: f.p.b, fromIncarnation: f.p.b.incarnation, to: to, label: "serve", done: done}
	w.scheduleUnless(&c.finished, timeout, c.from, needsProcess, "timeout", func() { c.finish(nil, errTimeout) })
	to.trackInbound(c)
	serve(to.p, func(v any) { c.respond(v) })
	return c
}
