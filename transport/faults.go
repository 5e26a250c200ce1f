package transport

import "time"

// A faultSet holds the faults injected into a network. Like networkState, it is immutable once
// published. A nil *faultSet is valid and means that there are no faults.
type faultSet struct {
	links      map[link]linkFaults
	paused     map[Addr]bool
	dropFilter func(from, to Addr, f Frame) bool // set by Network.Lose; may be nil
}

// A link is one direction of the connection between two addresses.
type link struct{ from, to Addr }

// linkFaults holds the faults of one link. The zero value is a healthy link.
type linkFaults struct {
	dropsAllTraffic bool
	delay           time.Duration
	bitsPerSecond   int       // bits per second; 0 means unlimited
	queue           sendQueue // nil if the rate is unlimited
}

// cloneWithEdit returns a copy of f modified by edit, or nil if the copy contains no faults.
func (f *faultSet) cloneWithEdit(edit func(*faultSet)) *faultSet {
	next := new(faultSet)
	if f != nil {
		*next = *f
	}
	next.links, next.paused = cloneMap(next.links), cloneMap(next.paused)
	edit(next)
	if len(next.links) == 0 && len(next.paused) == 0 && next.dropFilter == nil {
		return nil
	}
	return next
}

func (f *faultSet) forLink(from, to Addr) linkFaults {
	if f == nil {
		return linkFaults{}
	}
	return f.links[link{from, to}]
}

// dropsFrame reports whether a frame sent over the link at this moment is lost.
func (f *faultSet) dropsFrame(from, to Addr, frame Frame) bool {
	return f != nil && (f.forLink(from, to).dropsAllTraffic || f.dropFilter != nil && f.dropFilter(from, to, frame))
}

func (f *faultSet) isPaused(from, to Addr) bool {
	return f != nil && (f.paused[from] || f.paused[to])
}

// Detach disconnects the node at addr as if its process had crashed. Calls to the node that are in
// flight fail with [ErrBroken], and later ones with [ErrRefused]. The node's own calls fail with
// [ErrClosed]. Another node can join at the address immediately.
//
// Detach does not wait for running handlers, so the node should still be closed. If no node has the
// address, Detach does nothing.
func (n *Network) Detach(addr Addr) {
	if m := n.state.Load().nodes[addr]; m != nil {
		m.shutdown() // before removeNode clears the pause, or a paused node could still send
		n.removeNode(m)
	}
}

// Break fails the calls in flight between a and b, in both directions, with [ErrBroken], as a
// connection reset would. Later calls are not affected.
func (n *Network) Break(a, b Addr) {
	nodes := n.state.Load().nodes
	for _, m := range []*node{nodes[a], nodes[b]} {
		if m == nil {
			continue
		}
		for _, c := range m.callsInFlight() {
			if (c.callerNode.addr == a && c.to == b) || (c.callerNode.addr == b && c.to == a) {
				c.cancel(ErrBroken)
			}
		}
	}
}

// Cut silently drops all traffic from one address to another: requests, responses, refusals, and
// notice that a node has closed. It affects one direction only, so call it twice to partition two
// nodes from each other.
//
// A call whose request or response was dropped blocks until its context is done, even after
// [Network.Heal]. If only the request was dropped, the call also fails when the called node closes.
//
// A caller's cancellation reaches the handler even across a cut link, because the handler runs on
// the caller's goroutine.
func (n *Network) Cut(from, to Addr) {
	n.updateLinkFaults(from, to, func(r *linkFaults) { r.dropsAllTraffic = true })
}

// Delay adds a latency of d to all traffic from one address to another. A d of zero removes the
// latency. Frames already in transit keep their original delay.
func (n *Network) Delay(from, to Addr, d time.Duration) {
	n.updateLinkFaults(from, to, func(r *linkFaults) { r.delay = max(d, 0) })
}

func (n *Network) updateLinkFaults(from, to Addr, edit func(*linkFaults)) {
	n.updateFaults(func(f *faultSet) {
		key := link{from, to}
		r := f.links[key]
		if edit(&r); r == (linkFaults{}) {
			delete(f.links, key)
		} else {
			f.links[key] = r
		}
	})
}

// Pause holds back all traffic to and from addr, as if its process were suspended or in a long
// garbage collection. No frames are lost, and handlers that have started keep running. The pause
// lasts until [Network.Resume] is called, or the node at addr is closed or detached.
func (n *Network) Pause(addr Addr) {
	n.updateFaults(func(f *faultSet) { f.paused[addr] = true })
}

// Resume ends a [Network.Pause] and delivers the frames that it held back.
func (n *Network) Resume(addr Addr) {
	n.updateFaults(func(f *faultSet) { delete(f.paused, addr) })
}

// Lose installs a filter that is called for every request and response as it is sent. If lost
// returns true, the frame is dropped as by [Network.Cut]. When a call returns an error instead of a
// response, lost receives the zero Frame.
//
// The filter is called concurrently and must not block. Passing nil removes it.
func (n *Network) Lose(lost func(from, to Addr, f Frame) bool) {
	n.updateFaults(func(f *faultSet) { f.dropFilter = lost })
}

// Heal removes all cuts, delays and bandwidth limits, and the filter set by [Network.Lose]. It does
// not end pauses.
func (n *Network) Heal() {
	n.updateFaults(func(f *faultSet) {
		clear(f.links)
		f.dropFilter = nil
	})
}

func (n *Network) updateFaults(edit func(*faultSet)) {
	n.updateState(func(s *networkState) { s.faults = s.faults.cloneWithEdit(edit) })
}
