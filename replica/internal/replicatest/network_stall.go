package replicatest

import (
	"math"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A linkStall is a period in which a connection delivers nothing. Messages that are in flight or
// sent during the stall arrive after it ends, if the receiving process is still alive. By then the
// sender may have died, and its next incarnation may have been heard on a new connection.
type linkStall struct {
	w                 *World
	senderIncarnation int    // of the sender; later incarnations use a new connection
	endTrigger        moment // trigger that ends the stall before its timeout, if any
	ended             bool
	heldMessages      []func()
}

// A messageRoute identifies the sender and receiver of one message.
type messageRoute struct {
	from            *simBroker // nil for a client
	fromIncarnation int        // the sender's incarnation when it sent the message
	to              *simBroker // nil for a client
}

// deliverMessage schedules the arrival of a message. If the connection is stalled at that time, the
// message is held until the stall ends.
func (w *World) deliverMessage(r messageRoute, delay time.Duration, needs eventPrecondition, label string, do func()) {
	if r.from == nil || r.to == nil || r.from == r.to {
		w.schedule(delay, r.to, needs, label, do)
		return
	}
	w.schedule(delay, r.to, needs, label, func() {
		s := w.network.activeStall(r.from.id, r.to.id)
		if s == nil || r.fromIncarnation > s.senderIncarnation {
			do()
			return
		}
		incarnation := r.to.incarnation
		s.heldMessages = append(s.heldMessages, func() {
			if r.to.incarnation == incarnation {
				w.deliverMessage(r, w.messageDelay(), needs, label, do)
			}
		})
	})
}

// stallLink holds back the messages from a broker's current incarnation to another broker. The
// stall ends after the given duration, or when a later incarnation of the sender reaches
// endTrigger.
func (w *World) stallLink(from, to *simBroker, duration time.Duration, endTrigger moment) {
	s := &linkStall{w: w, senderIncarnation: from.incarnation, endTrigger: endTrigger}
	w.network.linkStalls[w.network.linkIndex(from.id, to.id)] = s
	w.schedule(duration, nil, noPrecondition, "moves", s.end)
}

// end ends the stall and releases the held messages.
func (s *linkStall) end() {
	if s.ended {
		return
	}
	s.ended = true
	for _, release := range s.heldMessages {
		release()
	}
	s.heldMessages = nil
}

// activeStall returns the stall of a link, or nil if the link is not stalled.
func (l *network) activeStall(from, to partition.BrokerID) *linkStall {
	if s := l.linkStalls[l.linkIndex(from, to)]; s != nil && !s.ended {
		return s
	}
	return nil
}

// releaseStalls is called when a broker reaches a trigger. Shortly afterwards, it ends the stalls
// of that broker's earlier incarnations that wait for this trigger.
func (l *network) releaseStalls(b *simBroker, trigger moment) {
	for to := range partition.BrokerID(l.nodeCount) {
		if s := l.activeStall(b.id, to); s != nil && s.endTrigger == trigger && s.senderIncarnation < b.incarnation {
			x := b.w.netRand.Float64()
			b.w.schedule(time.Duration(x*x*float64(20*time.Millisecond)), nil, noPrecondition, "moves", s.end)
		}
	}
}

// stallOutgoingLinks stalls a broker's links to all other brokers, either for a random time or
// until the broker has registered again.
func (w *World) stallOutgoingLinks(b *simBroker) {
	endTrigger := []moment{noTrigger, triggerRegister}[w.netRand.IntN(2)]
	duration := time.Duration(math.Exp(w.netRand.Float64()*math.Log(2000)) * float64(time.Millisecond))
	if endTrigger != noTrigger {
		duration = 2 * time.Second
	}
	for _, o := range w.brokers {
		if o != b {
			w.stallLink(b, o, duration, endTrigger)
		}
	}
}

// stallThenKill stalls a broker's outgoing messages, and kills the broker shortly afterwards.
func (w *World) stallThenKill(f Fault, b *simBroker) {
	if b.p == nil {
		return
	}
	w.stallOutgoingLinks(b)
	rng := f.newRand()
	w.schedule(randomDuration(rng, 0, 200*time.Millisecond), b, noPrecondition, "faded", func() {
		if w.faultsEnded { // a later crash could undo the operator's final elections
			return
		}
		switch rng.IntN(3) {
		case 0:
			b.kill(false, nil)
		case 1:
			b.kill(true, f.powerLossRand())
		case 2:
			w.wipeDisk(b, false)
		}
	})
}

// stallRandomLinks stalls a link between two brokers, a link to or from the controller, or all
// outgoing links of one broker.
func (w *World) stallRandomLinks(f Fault, b *simBroker) {
	rng := f.newRand()
	from, to := b, w.broker(f.Other)
	if rng.IntN(2) == 0 {
		from, to = to, from
	}
	all, direction := rng.IntN(2) == 0, rng.IntN(3)
	for _, o := range w.brokers {
		switch {
		case o == from:
		case all:
			w.stallLink(from, o, f.For, noTrigger)
		case direction > 0 && o.isController():
			to = o
		}
	}
	switch {
	case all:
	case direction == 1:
		w.stallLink(to, from, f.For, noTrigger)
	default:
		w.stallLink(from, to, f.For, noTrigger)
	}
}
