package identity

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// An AddressBook tracks which registered addresses one incarnation of a broker may use (rules A5 and
// A6). Methods that only read it may be called concurrently. The zero value withholds nothing.
type AddressBook struct {
	self      partition.Broker
	moved     bool
	listed    map[partition.BrokerID]string
	confirmed map[partition.BrokerID]string
}

// voter is the underlying type of quorum.Voter, whose package is in a higher layer.
type voter = struct {
	ID   partition.BrokerID
	Addr string
}

// ListedAddrs returns the addresses in Config.Voters by broker ID.
func ListedAddrs[V ~voter](voters []V) map[partition.BrokerID]string {
	addrs := make(map[partition.BrokerID]string, len(voters))
	for _, v := range voters {
		addrs[voter(v).ID] = voter(v).Addr
	}
	return addrs
}

// NewAddressBook returns the book of the incarnation that registers as self.
func NewAddressBook(self partition.Broker, listed map[partition.BrokerID]string) *AddressBook {
	return &AddressBook{self: self, listed: listed, confirmed: map[partition.BrokerID]string{self.ID: self.Addr}}
}

// Applied must be called with the registrations after each change of the metadata. votersMoved says
// that a voter is no longer at the address at which it joined the quorum.
func (a *AddressBook) Applied(brokers []partition.Broker, votersMoved bool) {
	a.moved = a.moved || votersMoved
	i := slices.IndexFunc(brokers, func(b partition.Broker) bool { return b.ID == a.self.ID })
	if i < 0 {
		return
	}
	own := brokers[i]
	if own.Incarnation != a.self.Incarnation {
		selfMoved := own.Addr != "" && own.Addr != a.self.Addr
		a.moved = a.moved || selfMoved
		return
	}
	for _, b := range brokers {
		if b.Epoch > own.Epoch || (!own.Fenced && !b.Fenced) {
			a.confirmed[b.ID] = b.Addr
		}
	}
}

// Addr returns the address of a registered broker, or "" if it may belong to the original of this
// cluster. This broker always has its current one.
func (a *AddressBook) Addr(b partition.Broker) string {
	if !a.moved || b.Addr == a.listed[b.ID] || b.Addr == a.confirmed[b.ID] {
		return b.Addr
	}
	if b.ID == a.self.ID {
		return a.self.Addr
	}
	return ""
}

// WithheldAddr stands for a withheld address where an empty one would mean that the broker has no
// port, as in the plan of a resize. It cannot be dialed. Metadata responses use it too, because the
// clients of earlier releases make such plans from them.
const WithheldAddr = "(unconfirmed)"

// MarkWithheld returns a copy of brokers in which WithheldAddr replaces each empty address.
func MarkWithheld(brokers []partition.Broker) []partition.Broker {
	brokers = slices.Clone(brokers)
	for i := range brokers {
		brokers[i].Addr = cmp.Or(brokers[i].Addr, WithheldAddr)
	}
	return brokers
}

// Withhold clears the addresses in brokers that Addr does not return, and returns brokers.
func (a *AddressBook) Withhold(brokers []partition.Broker) []partition.Broker {
	for i, b := range brokers {
		brokers[i].Addr = a.Addr(b)
	}
	return brokers
}

// Heartbeat records that a heartbeat has reached this broker, and reports whether its sender must stay
// fenced for now. brokers must be the registrations by which the controller then handles it.
func (a *AddressBook) Heartbeat(from partition.Member, brokers []partition.Broker) (stayFenced bool) {
	if !a.moved {
		return false
	}
	var senderFenced, awaited bool
	for _, b := range brokers {
		if b.ID == from.ID && b.Epoch == from.Epoch {
			a.confirmed[b.ID] = b.Addr
			senderFenced = b.Fenced
		}
		if !b.Fenced && a.Addr(b) != b.Addr {
			awaited = true
		}
	}
	return senderFenced && awaited
}
