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
func (w *World) canBypassNetwork(a, b *simBroker) bool {
	l := &w.network
	return w.opt.Seed%2 == 1 && l.lossRate == 0 && l.delayRate == 0 && a.p != nil && b.p != nil &&
		a.blockedUntil(needsResponsiveDisk) <= w.now && b.blockedUntil(needsResponsiveDisk) <= w.now &&
		!l.isBlocked(a.id, b.id) && !l.isBlocked(b.id, a.id) && l.activeStall(a.id, b.id) == nil && l.activeStall(b.id, a.id) == nil &&
		l.brokenLinks.canCall(a.id, b.id) && l.brokenLinks.canCall(b.id, a.id)
}

// deliverBypassingNetwork passes the response straight to the follower and, if possible, delivers
// the follower's next fetch in the same event. It returns false if the response must go through the
// network.
func (s *pendingFetch) deliverBypassingNetwork() bool {
	if s.Follower == partition.NoBroker || !s.p.w.canBypassNetwork(s.p.broker, s.p.w.broker(s.Follower)) {
		return false
	}
	q := s.p.w.broker(s.Follower).p
	i := slices.IndexFunc(q.fetchers, func(f *fetcher) bool { return f.leader == s.p.id })
	if i < 0 {
		return false
	}
	f := q.fetchers[i]
	loop := &f.loops[replica.Full]
	if loop.inFlight == nil || loop.fetchRound.Request.Number() != s.Number {
		return false // the follower has abandoned this fetch
	}
	loop.inFlight.cancel()
	loop.inFlight = nil
	s.completed = true
	s.StopWaiting()
	r := loop.fetchRound
	f.handleResponse(r, s.result())
	if q.dead {
		return true
	}
	wait, actions := f.scheduler.EndRound(s.p.w.clock(), r, false)
	f.scheduleFetchRound(r.Lane, wait)
	f.runSchedulerActions(actions)
	if wait == 0 && s.p.w.canBypassNetwork(s.p.broker, q.broker) {
		loop.scheduleGeneration++ // cancel the round that was just scheduled, and run it here instead
		f.bypassNetwork = true
		f.runFetchRound(r.Lane)
		f.bypassNetwork = false
	}
	return true
}

// callBypassingNetwork is like World.call, but delivers the request immediately.
func (f *fetcher) callBypassingNetwork(timeout time.Duration, serve func(*brokerProcess, func(any)), done func(any, error)) *rpcCall {
	w, to := f.p.w, f.p.w.broker(f.leader)
	c := &rpcCall{w: w, from: f.p.broker, fromIncarnation: f.p.broker.incarnation, to: to, traceLabel: "serve", done: done}
	w.scheduleCancelable(&c.finished, timeout, c.from, needsRunningProcess, "timeout", func() { c.finish(nil, errTimeout) })
	to.trackInboundCall(c)
	serve(to.p, func(v any) { c.respond(v) })
	return c
}
