package replicatest

import (
	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/replica/identity"
)

// This file is the sender's side of package identity: it finds the address of a request, and stamps
// it. See admission.go for the receiver's side.

// A destination is the broker for which a request is meant, and the address that the caller has.
type destination struct {
	id   partition.BrokerID
	addr string // empty if the broker is not registered, or if its address is withheld

	isInvitation bool // for the checker
}

// destinationOf returns the destination that the process uses, and hands out, for a broker.
func (p *brokerProcess) destinationOf(id partition.BrokerID) destination {
	b, _ := p.metadata.Broker(id)
	return destination{id: id, addr: p.addresses.Addr(b)}
}

// updateAddressBook must follow each change of the metadata.
func (p *brokerProcess) updateAddressBook() {
	if !p.w.config.earlierRelease {
		p.addresses.Applied(p.metadata.Brokers(), p.quorumEngine.HasMoved())
	}
}

// self returns the registration that the process requests.
func (p *brokerProcess) self() partition.Broker {
	return partition.Broker{ID: p.id, Addr: p.broker.addr, Directory: p.dir.ID(), Incarnation: p.incarnationID}
}

// newStamp returns the stamp of a call, as package broker or a dialled client would build it.
func (c *rpcCall) newStamp() identity.Stamp {
	p, to := c.origin, c.destination
	if c.w.config.earlierRelease || c.isLocal() {
		return identity.Stamp{}
	}
	s := identity.Stamp{Cluster: p.quorumEngine.Status().Cluster}
	if c.from != nil {
		s.From = p.sender
		s.From.Epoch = p.membership.Epoch()
	}
	if c.requirement() == identity.Discovery {
		s.AddressQuorumMessage(to.addr, p.metadata.Brokers(), p.listedAddrs)
		return s
	}
	s.To = to.id
	s.ToAddr = identity.DigestOf(to.addr)
	return s
}

// isLocal reports whether a broker calls itself, which bypasses the transport.
func (c *rpcCall) isLocal() bool { return c.from != nil && c.destination.addr == c.from.addr }

// resolve returns the machine that a call reaches, or nil if there is none.
func (c *rpcCall) resolve() *simBroker {
	if c.isLocal() {
		return c.from
	}
	w, addr := c.w, c.destination.addr
	if w.isForeignAddr(addr) {
		return w.other.machineAt(addr)
	}
	if target := w.staleTarget(addr); target != nil {
		return target
	}
	return w.machineAt(addr)
}

// machineAt returns the machine of this cluster that has an address, or nil.
func (w *World) machineAt(addr string) *simBroker {
	if addr == duplicateAddr {
		return w.duplicate
	}
	for _, b := range w.brokers {
		if b.addr == addr {
			return b
		}
	}
	return nil
}
