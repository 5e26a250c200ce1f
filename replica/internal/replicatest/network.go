package replicatest

import (
	"errors"
	"time"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
)

// A network holds the state of the directed links between brokers and clients. All clients share
// node ID 0.
type network struct {
	nodeCount     int
	blockedLinks  []bool // true if the link drops all messages; indexed by linkIndex
	lossRate      float64
	duplicateRate float64
	delayRate     float64       // fraction of messages that get an extra delay
	maxExtraDelay time.Duration // upper bound on that delay

	linkStalls []*linkStall // indexed by linkIndex
	staleNames []staleName

	brokenLinks brokenLinks
}

func newNetwork(n int) network {
	return network{nodeCount: n, blockedLinks: make([]bool, n*n), linkStalls: make([]*linkStall, n*n)}
}

// linkIndex returns the index of the link from one node to another.
func (l *network) linkIndex(from, to partition.BrokerID) int { return int(from)*l.nodeCount + int(to) }

func (l *network) isBlocked(from, to partition.BrokerID) bool {
	return l.blockedLinks[l.linkIndex(from, to)]
}

func (l *network) setBlocked(from, to partition.BrokerID, blocked bool) {
	l.blockedLinks[l.linkIndex(from, to)] = blocked
}

func (l *network) heal() {
	clear(l.blockedLinks)
	l.staleNames = nil
	for _, s := range l.linkStalls {
		if s != nil {
			s.end()
		}
	}
	l.lossRate, l.duplicateRate, l.delayRate, l.maxExtraDelay = 0, 0, 0, 0
}

var (
	errTimeout     = errors.New("replicatest: timed out")
	errConnRefused = errors.New("replicatest: nobody answers at the address") // corresponds to node.ErrUnreachable
	errNoAddress   = errors.New("replicatest: the broker has no address")
)

// An rpcCall is one request together with its response or failure.
type rpcCall struct {
	w               *World
	from            *simBroker // nil for a client
	fromIncarnation int
	origin          *brokerProcess // the sender, or the process from which a client has its metadata
	destination     destination
	stamp           identity.Stamp
	to              *simBroker // the machine that the call reaches; nil if there is none
	traceLabel      string
	requestBytes    int  // 0 for a request that no limit on the size affects
	neverDuplicated bool // set for clients, whose transport never resends a request by itself
	done            func(response any, err error)
	finished        bool

	// The checker records these when the call is sent, if it can be misdirected.
	originHadCluster bool
	toRegisteredAddr bool
}

func (c *rpcCall) sender() partition.BrokerID {
	if c.from == nil {
		return partition.NoBroker
	}
	return c.from.id
}

// sendRequest sends a request to a broker. serve runs in the receiver's current incarnation, and
// may keep respond to call it later. done is called exactly once, unless the sender dies or cancels
// the call first. Requests may be lost, delayed, reordered or delivered twice.
func (w *World) sendRequest(from *simBroker, to partition.BrokerID, label string, needs eventPrecondition, timeout time.Duration, serve func(p *brokerProcess, respond func(any)), done func(any, error)) *rpcCall {
	dest := destination{id: to}
	switch origin := w.originOf(from); {
	case origin == nil:
	case from != nil && from.id == to:
		dest.addr = from.addr
	default:
		dest = origin.destinationOf(to)
	}
	return w.sendRequestTo(from, dest, label, needs, timeout, serve, done)
}

// originOf returns the process whose metadata a sender uses.
func (w *World) originOf(from *simBroker) *brokerProcess {
	if from == nil {
		return w.clientMetadataSource
	}
	return from.p
}

// sendRequestTo is like sendRequest, for an address that comes from the quorum.
func (w *World) sendRequestTo(from *simBroker, to destination, label string, needs eventPrecondition, timeout time.Duration, serve func(p *brokerProcess, respond func(any)), done func(any, error)) *rpcCall {
	c := w.newCall(from, to, label, done)
	c.start(needs, timeout, serve)
	return c
}

func (w *World) newCall(from *simBroker, to destination, label string, done func(any, error)) *rpcCall {
	return &rpcCall{w: w, from: from, origin: w.originOf(from), destination: to, traceLabel: label, neverDuplicated: from == nil, done: done}
}

// start sends the request; see sendRequest.
func (c *rpcCall) start(needs eventPrecondition, timeout time.Duration, serve func(p *brokerProcess, respond func(any))) {
	w, from := c.w, c.from
	if from != nil {
		if from.p == nil { // the process has exited earlier in this event
			return
		}
		c.fromIncarnation = from.incarnation
	}
	if c.destination.addr == "" {
		c.finishLater(0, errNoAddress)
		return
	}
	c.checkDestination()
	c.stamp = c.newStamp()
	c.to = c.resolve()
	times := 1
	if !c.neverDuplicated && w.network.duplicateRate > 0 && w.netRand.Float64() < w.network.duplicateRate {
		times = 2
	}
	for range times {
		c.send(needs, serve)
	}
	w.scheduleCancelable(&c.finished, timeout, from, c.senderPrecondition(), "timeout", func() { c.finish(nil, errTimeout) })
}

// quorumMessageDelay returns the extra delay of a quorum message to a broker that receives metadata
// late. It is zero for other messages.
func (c *rpcCall) quorumMessageDelay(to *simBroker) time.Duration {
	if c.traceLabel != "quorum" || to.quorumMessageDelay == 0 {
		return 0
	}
	return randomDuration(c.w.netRand, 0, to.quorumMessageDelay)
}

func (c *rpcCall) senderPrecondition() eventPrecondition {
	if c.from == nil {
		return noPrecondition
	}
	return needsRunningProcess
}

func (c *rpcCall) send(needs eventPrecondition, serve func(p *brokerProcess, respond func(any))) {
	w, to := c.w, c.to
	if to == nil || w.dropsMessage(c.sender(), to.id) {
		return
	}
	delay := w.messageDelay() + c.quorumMessageDelay(to)
	fault := w.network.brokenLinks[brokerPair{c.sender(), to.id}]
	if fault.failsFast {
		c.finishLater(delay, errUnresolved)
	}
	if fault.undialable {
		return
	}
	if to.p == nil {
		if to.refusesConns {
			c.finishLater(delay, errConnRefused)
		}
		return
	}
	if c.losesLargeMessage(c.sender(), to.id, c.requestBytes) {
		return
	}
	w.deliverMessage(messageRoute{c.from, c.fromIncarnation, to}, delay, needs, c.traceLabel, func() {
		p := to.p
		p.admit(c, needs, func() { serve(p, c.respond) })
	})
	to.trackInboundCall(c)
}

func (c *rpcCall) respond(v any) { c.respondWith(v, nil) }

func (c *rpcCall) respondWith(v any, err error) {
	w := c.w
	if c.finished || w.dropsMessage(c.to.id, c.sender()) {
		return
	}
	if c.from != nil && c.from.incarnation != c.fromIncarnation {
		return
	}
	if c.losesLargeMessage(c.to.id, c.sender(), responseBytes(v)) {
		return
	}
	w.deliverMessage(messageRoute{c.to, c.to.incarnation, c.from}, w.messageDelay()+c.quorumMessageDelay(c.from), c.senderPrecondition(), "answer", func() { c.finish(v, err) })
}

func (c *rpcCall) finishLater(delay time.Duration, err error) {
	if c.from != nil && c.from.incarnation != c.fromIncarnation {
		return
	}
	c.w.schedule(delay, c.from, c.senderPrecondition(), "refused", func() { c.finish(nil, err) })
}

func (c *rpcCall) finish(v any, err error) {
	if !c.finished {
		c.finished = true
		c.done(v, err)
	}
}

// cancel abandons the call, so that done is never called.
func (c *rpcCall) cancel() { c.finished = true }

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
