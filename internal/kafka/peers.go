package kafka

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/base/sleep"
	"github.com/samsalog/samsa/internal/kafka/groups"
	"github.com/samsalog/samsa/partition"
)

// An advertisedBroker is a listener as Kafka clients see it: a broker ID with an address.
type advertisedBroker struct {
	id samsa.BrokerID
	address
	rack *string
}

// advertisedBrokers returns the listeners that clients may use, sorted by ID. It always includes this
// one.
func (l *Listener) advertisedBrokers() []advertisedBroker {
	var all []advertisedBroker
	closed := l.closedPeerListeners()
	for id, addr := range l.advertisedAddrs {
		b, known := l.router.View.Broker(id)
		if id != l.localBrokerID && (!known || b.Fenced || closed[id]) {
			continue
		}
		all = append(all, advertisedBroker{id: id, address: addr, rack: groups.NilIfEmpty(b.Rack)})
	}
	slices.SortFunc(all, func(a, b advertisedBroker) int { return int(a.id - b.id) })
	return all
}

// advertisedBrokerFor returns the listener at the given broker, or this listener if nodes has none
// there. Any listener can serve any request; the one at the right broker saves a network hop.
func (l *Listener) advertisedBrokerFor(nodes []advertisedBroker, id samsa.BrokerID) advertisedBroker {
	if i := slices.IndexFunc(nodes, func(n advertisedBroker) bool { return n.id == id }); i >= 0 {
		return nodes[i]
	}
	return nodes[slices.IndexFunc(nodes, func(n advertisedBroker) bool { return n.id == l.localBrokerID })]
}

const (
	// peerStatusTTL is how long the status of peers is cached. It is short, because a client whose
	// listener has closed requests metadata once, and some clients then wait for seconds before
	// they retry.
	peerStatusTTL   = 50 * time.Millisecond
	peerPollWait    = 200 * time.Millisecond // how long a client's request waits for a poll
	peerPollTimeout = time.Second            // how long a poll waits for a broker
)

// peerListenerCache caches which running brokers have no open listener. The brokers are polled only
// when a request needs the list of listeners. The zero value is ready to use.
type peerListenerCache struct {
	mu              sync.Mutex // guards the fields below
	closedListeners map[samsa.BrokerID]bool
	polledAt        time.Time     // when the latest poll started
	pollDone        chan struct{} // closed when the running poll ends; nil if none is running
}

// closedPeerListeners returns the brokers that have no open listener, polling them if the cache is
// stale. It returns nil if this listener uses a client from samsa.Dial: its peers may use such
// clients too, and then no broker knows about them.
func (l *Listener) closedPeerListeners() map[samsa.BrokerID]bool {
	if l.clientInternals.Home.Broker == partition.NoBroker || len(l.advertisedAddrs) == 1 {
		return nil
	}
	p := &l.peerListeners
	p.mu.Lock()
	if now := time.Now(); p.pollDone == nil && now.Sub(p.polledAt) >= peerStatusTTL {
		p.polledAt, p.pollDone = now, make(chan struct{})
		l.wg.Go(l.pollPeerListeners)
	}
	done, remaining := p.pollDone, time.Until(p.polledAt.Add(peerPollWait))
	p.mu.Unlock()
	if done != nil && remaining > 0 {
		sleep.UntilEvent(context.Background(), done, remaining) // the controller will fence an unresponsive broker
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	all := make(map[samsa.BrokerID]bool, len(p.closedListeners))
	maps.Copy(all, p.closedListeners)
	return all
}

// pollPeerListeners asks every peer's broker whether its listener is open. A broker that does not
// respond keeps its previous status.
func (l *Listener) pollPeerListeners() {
	ctx, cancel := context.WithTimeout(l.ctx, peerPollTimeout)
	defer cancel()
	p := &l.peerListeners
	var wg sync.WaitGroup
	for id := range l.advertisedAddrs {
		if id == l.localBrokerID {
			continue
		}
		wg.Go(func() {
			open, err := l.router.Listening(ctx, id)
			if err != nil {
				return
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.closedListeners == nil {
				p.closedListeners = make(map[samsa.BrokerID]bool)
			}
			p.closedListeners[id] = !open
		})
	}
	wg.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.pollDone)
	p.pollDone = nil
}
