package share

import (
	"github.com/samsalog/samsa/internal/base/wire"
)

// Limits that the decoders enforce.
const (
	MaxTextBytes  = 1024
	MaxTopics     = 1 << 16
	maxListLength = 1 << 22
)

func layOutAssignment(topics *[]Topic, c *wire.Codec) {
	if !c.HasList(topics) {
		return
	}
	for t := range c.List(topics, MaxTopics, 20) {
		c.ID(&t.ID)
		c.Int32(&t.Partitions)
	}
}

func layOutSettings(s *Settings, c *wire.Codec) {
	text := s.String()
	c.String(&text, MaxTextBytes)
	if c.Decoding() {
		*s = parseSettings(text)
	}
}

// Layout codes the stored form of h.
func (h *Header) Layout(c *wire.Codec) {
	c.Int32(&h.Epoch)
	layOutSettings(&h.Settings, c)
}

// Layout codes the member. This is also the stored format.
func (m *Member) Layout(c *wire.Codec) {
	c.Int32(&m.Epoch)
	c.String(&m.Client, MaxTextBytes)
	c.String(&m.Host, MaxTextBytes)
	c.String(&m.Rack, MaxTextBytes)
	if c.HasList(&m.Topics) {
		c.Strings(&m.Topics, MaxTopics, MaxTextBytes)
	}
	layOutAssignment(&m.Assignment, c)
}

// Layout implements [wire.Message].
func (m *Request) Layout(c *wire.Codec) {
	c.Uint8(&m.Op)
	c.String(&m.Group, MaxTextBytes)
	c.Int64(&m.Seen)
	c.String(&m.MemberID, MaxTextBytes)
	m.Member.Layout(c)
	for change := range c.List(&m.Changes, MaxTopics, 3) {
		c.String(&change.Name, MaxTextBytes)
		c.String(&change.Value, MaxTextBytes)
		c.Bool(&change.Reset)
	}
	for o := range c.List(&m.Offsets, maxListLength, 28) {
		o.ID.Layout(c)
		c.Int64(&o.Offset)
	}
}

// Layout implements [wire.Message].
func (m *Response) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Reason, MaxTextBytes)
	layOutSettings(&m.Settings, c)
	c.Int32(&m.Epoch)
	layOutAssignment(&m.Assignment, c)
	c.Field(1, func() { c.Strings(&m.LeaseHolders, maxListLength, MaxTextBytes) })
}

// Layout implements [wire.Message].
func (m *FetchRequest) Layout(c *wire.Codec) {
	c.String(&m.Group, MaxTextBytes)
	c.String(&m.Member, MaxTextBytes)
	c.Int64(&m.Session)
	c.Int64(&m.Serial)
	c.Int64(&m.Term)
	c.Int64(&m.Undelivered)
	c.Bool(&m.Renews)
	c.Bool(&m.Close)
	c.Int32(&m.MaxWaitMs)
	c.Int32(&m.MaxRecords)
	c.Int32(&m.MaxBytes)
	c.Bool(&m.Strict)
	c.Int32(&m.RangeSize)
	for p := range c.List(&m.Partitions, maxListLength, 23) {
		p.ID.Layout(c)
		c.Bool(&p.Fetch)
		c.Bool(&p.Added)
		for a := range c.List(&p.Acks, maxListLength, 17) {
			c.Int64(&a.First)
			c.Int64(&a.Last)
			c.Blob(&a.Types, maxListLength)
		}
	}
}

// Layout implements [wire.Message].
func (m *FetchResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int64(&m.Term)
	c.Int32(&m.LockMs)
	for p := range c.List(&m.Partitions, maxListLength, 5) {
		c.Int16(&p.Code)
		c.Int16(&p.AckCode)
		for a := range c.List(&p.Acquired, maxListLength, 18) {
			c.Int64(&a.First)
			c.Int64(&a.Last)
			c.Int16(&a.Deliveries)
		}
	}
	c.Field(1, func() { c.Int(&m.Released) })
}
