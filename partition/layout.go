package partition

import "github.com/samsalog/samsa/internal/base/wire"

// Messages and stored formats share the layouts in this file, which therefore never change.

// Decoding limits, which are far above anything that is written, and the minimum encoded sizes of
// list elements.
const (
	maxTextLength        = 4 << 10
	maxListLength        = 1 << 20
	maxReplicaListLength = 1 << 12 // length of a replica list or of a subset such as the ISR
	minEncodedStateSize  = 6 + 3*4 + 1 + 4
	minEncodedBrokerSize = 4 + 8 + 1 + 1 + 16 + 16 + 1 + 1 + 1
	minEncodedIDSize     = 16 + 4
	minEncodedMemberSize = 4 + 8
	minEncodedTopicSize  = 16 + 1 + 7*8 + 1 + 1 + 1
)

// Layout codes id as part of a message.
func (id *ID) Layout(c *wire.Codec) {
	c.ID(&id.Topic)
	c.Int32(&id.Partition)
}

// LayOutIDs codes a list of IDs.
func LayOutIDs(ids *[]ID, c *wire.Codec) {
	for id := range c.List(ids, maxListLength, minEncodedIDSize) {
		id.Layout(c)
	}
}

// Layout codes m as part of a message.
func (m *Member) Layout(c *wire.Codec) {
	c.Int32(&m.ID)
	c.Int64(&m.Epoch)
}

func layOutMembers(members *[]Member, c *wire.Codec) {
	for m := range c.List(members, maxListLength, minEncodedMemberSize) {
		m.Layout(c)
	}
}

// Layout codes s as part of a message, without validating it.
func (s *State) Layout(c *wire.Codec) {
	for _, set := range []*[]BrokerID{&s.Replicas, &s.Origin, &s.Target, &s.ISR, &s.ELR, &s.LastKnownELR} {
		layOutBrokerIDs(set, c)
	}
	c.Int32(&s.Leader)
	c.Int32(&s.Epoch)
	c.Int32(&s.PartitionEpoch)
	c.Bool(&s.Recovering)
	c.Int32(&s.LossyEpoch)
}

func layOutStates(states *[]*State, c *wire.Codec) {
	for s := range c.List(states, maxListLength, minEncodedStateSize) {
		c.New(s).Layout(c)
	}
}

func layOutBrokerIDs(ids *[]BrokerID, c *wire.Codec) { c.Int32s(ids, maxReplicaListLength) }

func (b *Broker) layout(c *wire.Codec) {
	c.Int32(&b.ID)
	c.Int64(&b.Epoch)
	c.String(&b.Addr, maxTextLength)
	c.String(&b.Rack, maxTextLength)
	c.ID(&b.Directory)
	c.ID(&b.Incarnation)
	c.Bool(&b.Fenced)
	c.Bits(&b.Stopping, &b.Full)
	c.Bool(&b.VoterOnly)
}
