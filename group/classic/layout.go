package classic

import (
	"bytes"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Limits that the decoders enforce.
const (
	MaxString     = 1024    // bytes in a name or ID
	MaxList       = 1 << 16 // protocols or topics of a member, or members of a group
	maxPartitions = 1 << 20
)

// Layout implements [wire.Message].
func (m *Request) Layout(c *wire.Codec) {
	c.Uint8(&m.Op)
	c.String(&m.Group, MaxString)
	m.Member.Layout(c)
	c.Int32(&m.Generation)
	c.String(&m.ProtocolType, MaxString)
	c.String(&m.Protocol, MaxString)
	c.String(&m.NewID, MaxString)
	c.Bool(&m.RequireID)
	c.Bool(&m.CanSkipAssignment)
	c.Int32(&m.InitialDelayMs)
	c.Int64(&m.Seen)
	for a := range c.List(&m.Assignments, MaxList, 3) {
		c.String(&a.ID, MaxString)
		a.Assignment.layout(c)
	}
	for id := range c.List(&m.Leaving, MaxList, 2) {
		layOutIdentity(id, c)
	}
	offsets.LayOutCommits(&m.Commits, c)
}

// Layout implements [wire.Message].
func (m *Response) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int16(&m.Error)
	c.String(&m.ProtocolType, MaxString)
	c.String(&m.Protocol, MaxString)
	c.String(&m.MemberID, MaxString)
	c.Int32(&m.Generation)
	c.String(&m.Leader, MaxString)
	for member := range c.List(&m.Members, MaxList, 3) {
		layOutIdentity(&member.Identity, c)
		layOutPayload(&member.Metadata, c)
	}
	c.Bool(&m.SkipAssignment)
	m.Assignment.layout(c)
	c.Bool(&m.Translated)
	c.Int16(&m.Version)
	c.Int16s(&m.Left, MaxList)
	c.Int16s(&m.Committed, maxPartitions)
}

// Layout codes the member. This is also the stored format.
func (m *Member) Layout(c *wire.Codec) {
	layOutIdentity(&m.Identity, c)
	c.String(&m.Client, MaxString)
	c.String(&m.Host, MaxString)
	c.Int32(&m.SessionMs)
	c.Int32(&m.RebalanceMs)
	for p := range c.List(&m.Protocols, MaxList, 2) {
		c.String(&p.Name, MaxString)
		layOutPayload(&p.Metadata, c)
	}
	c.Int16(&m.Subscription.Version)
	c.Strings(&m.Subscription.Topics, MaxList, MaxString)
	partition.LayOutIDs(&m.Subscription.Owned, c)
	c.String(&m.Subscription.Rack, MaxString)
	c.Bool(&m.Subscription.Translatable)
	c.String(&m.Subscription.Assignor, MaxString)
	m.Assignment.layout(c)
}

// Layout codes the header. This is also the stored format.
func (h *Header) Layout(c *wire.Codec) {
	c.Uint8(&h.State)
	c.Int32(&h.Generation)
	c.String(&h.ProtocolType, MaxString)
	c.String(&h.Protocol, MaxString)
	c.String(&h.Leader, MaxString)
}

// Layout codes the description, as part of a message.
func (d *Description) Layout(c *wire.Codec) {
	c.Bool(&d.Translated)
	d.Header.Layout(c)
	for m := range c.List(&d.Members, MaxList, 20) {
		c.New(m).Layout(c)
	}
}

func layOutIdentity(id *Identity, c *wire.Codec) {
	c.String(&id.ID, MaxString)
	c.String(&id.Instance, MaxString)
}

func (a *Assignment) layout(c *wire.Codec) {
	layOutPayload(&a.Data, c)
	for t := range c.List(&a.Topics, MaxList, 2) {
		c.String(&t.Topic, MaxString)
		c.Int32s(&t.Partitions, maxPartitions)
	}
}

// layOutPayload decodes a copy, because a group retains metadata and assignments.
func layOutPayload(b *[]byte, c *wire.Codec) {
	c.Blob(b, maxGroupBytes)
	if c.Decoding() {
		*b = bytes.Clone(*b)
	}
}
