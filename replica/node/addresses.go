package node

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/control"
	"github.com/samsalog/samsa/replica/identity"
)

// A cluster that has moved may be a copy, whose metadata has the addresses of the original. So all
// lookups of brokers pass through an identity.AddressBook, which withholds the unconfirmed ones.

// updateAddressBook must follow each change of the table. The caller must hold c.mu.
func (c *sharedNodeState) updateAddressBook() {
	hasMoved := c.quorum != nil && c.quorum.HasMoved() // nil before Attach
	c.addresses.Applied(c.table.Brokers(), hasMoved)
}

// holdUnfencing returns a request as the controller gets it. A heartbeat confirms its sender's address,
// and asks to stay fenced while other addresses are unconfirmed. The caller must hold p.mu until the
// controller has the request, because the table of one that is not active yet may be behind.
func (p *metadataCache) holdUnfencing(request any) any {
	req, ok := request.(control.HeartbeatRequest)
	if !ok || !p.addresses.Heartbeat(partition.Member{ID: req.Broker, Epoch: req.Epoch}, p.table.Brokers()) {
		return request
	}
	req.WantFence = true
	return req
}

// markWithheld sets the addresses that a metadata response withholds to identity.WithheldAddr.
func (p *metadataCache) markWithheld(brokers []partition.Broker) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	for i, b := range brokers {
		if registered, _ := p.table.Broker(b.ID); b.Addr == "" && registered.Addr != "" {
			brokers[i].Addr = identity.WithheldAddr
		}
	}
}

// Registrations is like [Node.Brokers], but withholds no address. It is for the quorum, which invites
// the brokers that may have stayed put during a move.
func (n *Node) Registrations() []partition.Broker {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.table.Brokers()
}
