package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/partition"
)

const (
	// askPeers is how long a listener uses the answers of other brokers before it asks these brokers again. It is short: a
	// client whose listener has closed asks for metadata once, and some clients wait for seconds before they ask again.
	askPeers  = 50 * time.Millisecond
	waitPeers = 200 * time.Millisecond // how long a client waits for these answers
	askWithin = time.Second            // how long a broker may take
)

// Peers know at which brokers the listener has closed, although the broker runs. They ask the brokers only when a client
// wants to know where the listeners are. The zero value has asked none.
type peers struct {
	mu     sync.Mutex // guards all below
	closed map[samsa.BrokerID]bool
	asked  time.Time     // when the newest questions were sent
	done   chan struct{} // closed when they are answered; nil: there is none under way
}

// closedPeers returns the brokers without an open listener. A listener with a client from samsa.Dial returns nil: its
// peers may work through such clients too, and no broker knows of them.
func (l *Listener) closedPeers() map[samsa.BrokerID]bool {
	if l.self == partition.NoBroker || len(l.nodes) == 1 {
		return nil
	}
	p := &l.peers
	p.mu.Lock()
	if now := time.Now(); p.done == nil && now.Sub(p.asked) >= askPeers {
		p.asked, p.done = now, make(chan struct{})
		l.ended.Go(l.askPeers)
	}
	done, left := p.done, time.Until(p.asked.Add(waitPeers))
	p.mu.Unlock()
	if done != nil && left > 0 {
		late := time.NewTimer(left)
		defer late.Stop()
		select {
		case <-done:
		case <-late.C: // a broker hangs; the controller will notice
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

// askPeers asks each broker whether its listener is open. If a broker does not answer, its last answer counts.
func (l *Listener) askPeers() {
	ctx, cancel := context.WithTimeout(l.ctx, askWithin)
	defer cancel()
	p := &l.peers
	var asking sync.WaitGroup
	for id := range l.nodes {
		if id == l.self {
			continue
		}
		asking.Go(func() {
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
	asking.Wait()
	p.mu.Lock()
	defer p.mu.Unlock()
	close(p.done)
	p.done = nil
}
