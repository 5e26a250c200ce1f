package replicatest

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/partition"
)

// A network holds the state of the directed links between brokers and clients. All clients share
// node ID 0.
type network struct {
	nodes         int
	blocked       []bool // true if the link drops all messages; indexed by linkIndex
	lossRate      float64
	duplicateRate float64
	delayRate     float64       // fraction of messages that get an extra delay
	maxExtraDelay time.Duration // upper bound on that delay

	stalls []*stall // indexed by linkIndex
}

func newNetwork(n int) network {
	return network{nodes: n, blocked: make([]bool, n*n), stalls: make([]*stall, n*n)}
}

// linkIndex returns the index of the link from one node to another.
func (l *network) linkIndex(from, to partition.BrokerID) int { return int(from)*l.nodes + int(to) }

func (l *network) isBlocked(from, to partition.BrokerID) bool {
	return l.blocked[l.linkIndex(from, to)]
}

func (l *network) setBlocked(from, to partition.BrokerID, blocked bool) {
	l.blocked[l.linkIndex(from, to)] = blocked
}

func (l *network) heal() {
	clear(l.blocked)
	for _, s := range l.stalls {
		if s != nil {
			s.end()
		}
	}
	l.lossRate, l.duplicateRate, l.delayRate, l.maxExtraDelay = 0, 0, 0, 0
}

var (
	errTimeout     = errors.New("replicatest: timed out")
	errConnRefused = errors.New("replicatest: nobody answers at the address") // corresponds to node.ErrUnreachable
)

// A call is one request together with its response or failure.
type call struct {
	w               *World
	from            *broker // nil for a client
	fromIncarnation int
	to              *broker
	label           string
	neverDuplicated bool // set for clients, whose transport never resends a request by itself
	done            func(response any, err error)
	finished        bool
}

func (c *call) sender() partition.BrokerID {
	if c.from == nil {
		return partition.NoBroker
	}
	return c.from.id
}

// call sends a request to a broker. serve runs in the receiver's current incarnation, and may keep
// respond to call it later. done is called exactly once, unless the sender dies or cancels the call
// first. Requests may be lost, delayed, reordered or delivered twice.
func (w *World) call(from *broker, to partition.BrokerID, label string, needs precondition, timeout time.Duration, serve func(p *process, respond func(any)), done func(any, error)) *call {
	c := &call{w: w, from: from, to: w.broker(to), label: label, neverDuplicated: from == nil, done: done}
	if from != nil {
		c.fromIncarnation = from.incarnation
	}
	times := 1
	if !c.neverDuplicated && w.network.duplicateRate > 0 && w.netRand.Float64() < w.network.duplicateRate {
		times = 2
	}
	for range times {
		c.send(needs, serve)
	}
	w.scheduleUnless(&c.finished, timeout, from, c.senderPrecondition(), "timeout", func() { c.finish(nil, errTimeout) })
	return c
}

// quorumDelay returns the extra delay of a quorum message to a broker that receives metadata late.
// It is zero for other messages.
func (c *call) quorumDelay(to *broker) time.Duration {
	if c.label != "quorum" || to.quorumDelay == 0 {
		return 0
	}
	return randomDuration(c.w.netRand, 0, to.quorumDelay)
}

func (c *call) senderPrecondition() precondition {
	if c.from == nil {
		return needsNothing
	}
	return needsProcess
}

func (c *call) send(needs precondition, serve func(p *process, respond func(any))) {
	w, to := c.w, c.to
	if w.dropsMessage(c.sender(), to.id) {
		return
	}
	delay := w.messageDelay() + c.quorumDelay(to)
	if to.p == nil {
		if to.refusesConns {
			c.finishLater(delay, errConnRefused)
		}
		return
	}
	w.deliver(route{c.from, c.fromIncarnation, to}, delay, needs, c.label, func() {
		p := to.p
		serve(p, func(v any) { c.respond(v) })
	})
	to.trackInbound(c)
}

func (c *call) respond(v any) {
	w := c.w
	if c.finished || w.dropsMessage(c.to.id, c.sender()) {
		return
	}
	if c.from != nil && c.from.incarnation != c.fromIncarnation {
		return
	}
	w.deliver(route{c.to, c.to.incarnation, c.from}, w.messageDelay()+c.quorumDelay(c.from), c.senderPrecondition(), "answer", func() { c.finish(v, nil) })
}

func (c *call) finishLater(delay time.Duration, err error) {
	if c.from != nil && c.from.incarnation != c.fromIncarnation {
		return
	}
	c.w.schedule(delay, c.from, c.senderPrecondition(), "refused", func() { c.finish(nil, err) })
}

func (c *call) finish(v any, err error) {
	if !c.finished {
		c.finished = true
		c.done(v, err)
	}
}

// cancel abandons the call, so that done is never called.
func (c *call) cancel() { c.finished = true }

func (w *World) dropsMessage(from, to partition.BrokerID) bool {
	if from == to {
		return false
	}
	return w.network.isBlocked(from, to) || w.network.lossRate > 0 && w.netRand.Float64() < w.network.lossRate
}

func (w *World) messageDelay() time.Duration {
	d := randomDuration(w.netRand, 100*time.Microsecond, w.config.maxLatency)
	if w.network.delayRate > 0 && w.netRand.Float64() < w.network.delayRate {
		d += randomDuration(w.netRand, 0, w.network.maxExtraDelay)
	}
	if w.config.slowMessageRate > 0 && !w.faultsEnded && w.netRand.Float64() < w.config.slowMessageRate {
		d += randomDuration(w.netRand, 0, time.Second)
	}
	return d
}
