package kafka

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

// A node is a listener as Kafka clients see it: a broker ID with an address.
type node struct {
	id samsa.BrokerID
	address
	rack *string
}

// onlineNodes returns the listeners that clients may use, sorted by ID. It always includes this
// one.
func (l *Listener) onlineNodes() []node {
	var all []node
	closed := l.closedPeers()
	for id, addr := range l.addrs {
		b, known := l.router.View.Broker(id)
		if id != l.self && (!known || b.Fenced || closed[id]) {
			continue
		}
		all = append(all, node{id: id, address: addr, rack: nilIfEmpty(b.Rack)})
	}
	slices.SortFunc(all, func(a, b node) int { return int(a.id - b.id) })
	return all
}

// nodeFor returns the listener at the given broker, or this listener if nodes has none there. Any
// listener can serve any request; the one at the right broker saves a network hop.
func (l *Listener) nodeFor(nodes []node, id samsa.BrokerID) node {
	if i := slices.IndexFunc(nodes, func(n node) bool { return n.id == id }); i >= 0 {
		return nodes[i]
	}
	return nodes[slices.IndexFunc(nodes, func(n node) bool { return n.id == l.self })]
}

const (
	// peerStatusTTL is how long the status of peers is cached. It is short, because a client whose
	// listener has closed requests metadata once, and some clients then wait for seconds before
	// they retry.
	peerStatusTTL   = 50 * time.Millisecond
	peerPollWait    = 200 * time.Millisecond // how long a client's request waits for a poll
	peerPollTimeout = time.Second            // how long a poll waits for a broker
)

// peerStatus caches which running brokers have no open listener. The brokers are polled only when a
// request needs the list of listeners. The zero value is ready to use.
type peerStatus struct {
	mu       sync.Mutex // guards the fields below
	closed   map[samsa.BrokerID]bool
	polledAt time.Time     // when the latest poll started
	pollDone chan struct{} // closed when the running poll ends; nil if none is running
}

// closedPeers returns the brokers that have no open listener, polling them if the cache is stale.
// It returns nil if this listener uses a client from samsa.Dial: its peers may use such clients
// too, and then no broker knows about them.
func (l *Listener) closedPeers() map[samsa.BrokerID]bool {
	if l.self == partition.NoBroker || len(l.addrs) == 1 {
		return nil
	}
	p := &l.peerStatus
	p.mu.Lock()
	if now := time.Now(); p.pollDone == nil && now.Sub(p.polledAt) >= peerStatusTTL {
		p.polledAt, p.pollDone = now, make(chan struct{})
		l.wg.Go(l.pollPeers)
	}
	done, remaining := p.pollDone, time.Until(p.polledAt.Add(peerPollWait))
	p.mu.Unlock()
	if done != nil && remaining > 0 {
		timer := time.NewTimer(remaining)
		defer timer.Stop()
		select {
		case <-done:
		case <-timer.C: // a broker is unresponsive; the controller will fence it
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make(map[samsa.BrokerID]bool, len(p.closed))
	for id, closed := range p.closed {
		all[id] = closed
	}
	return all
}

// pollPeers asks every peer's broker whether its listener is open. A broker that does not respond
// keeps its previous status.
func (l *Listener) pollPeers() {
	ctx, cancel := context.WithTimeout(l.ctx, peerPollTimeout)
	defer cancel()
	p := &l.peerStatus
	var wg sync.WaitGroup
	for id := range l.addrs {
		if id == l.self {
			continue
		}
		wg.Go(func() {
			open, err := l.router.Listening(ctx, id)
			if err != nil {
				return
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.closed == nil {
				p.closed = make(map[samsa.BrokerID]bool)
			}
			p.closed[id] = !open
		})
	}
	wg.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.pollDone)
	p.pollDone = nil
}
