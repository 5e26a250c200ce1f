package txn

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// Limits that the decoders enforce, and the minimum encoded sizes of list elements.
const (
	maxNameBytes  = partition.MaxTransactionalID // also for groups, members, clients and texts
	maxListLength = 1 << 20

	minParticipantBytes = 2
	minInfoBytes        = 57
	minTargetBytes      = 21
)

func layOutIdentity(i *Identity, c *wire.Codec) {
	c.Int64(&i.ID)
	c.Int16(&i.Epoch)
}

// LayOutHome codes h, as part of a message or a stored record.
func LayOutHome(h *Home, c *wire.Codec) {
	c.Int32(&h.Broker)
	c.ID(&h.Directory)
	c.ID(&h.Incarnation)
}

// layOutParticipant codes the group's name, followed by the partition if that name is empty.
func layOutParticipant(p *Participant, c *wire.Codec) {
	c.String(&p.Group, maxNameBytes)
	if p.Group == "" {
		p.Partition.Layout(c)
	}
}

func layOutParticipants(all *[]Participant, c *wire.Codec) {
	for p := range c.List(all, maxListLength, minParticipantBytes) {
		layOutParticipant(p, c)
	}
}

// Layout implements [wire.Message].
func (m *InitRequest) Layout(c *wire.Codec) {
	c.String(&m.Name, maxNameBytes)
	c.ID(&m.Owner)
	layOutIdentity(&m.Previous, c)
	c.Bool(&m.NewID)
	c.Int32(&m.TimeoutMs)
	c.Text(&m.Client, maxNameBytes)
	LayOutHome(&m.Home, c)
}

// Layout implements [wire.Message].
func (m *InitResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Text, maxNameBytes)
	layOutIdentity(&m.Producer, c)
	c.Flag(1, &m.MayDefer)
}

// Layout implements [wire.Message].
func (m *JoinRequest) Layout(c *wire.Codec) {
	c.String(&m.Name, maxNameBytes)
	layOutIdentity(&m.Producer, c)
	c.Bool(&m.Add)
	layOutParticipants(&m.Participants, c)
	c.OptionalInt64(1, &m.AgeMs)
}

// Layout implements [wire.Message].
func (m *JoinResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int64(&m.Serial)
}

// Layout implements [wire.Message].
func (m *EndRequest) Layout(c *wire.Codec) {
	c.String(&m.Name, maxNameBytes)
	layOutIdentity(&m.Producer, c)
	c.Bool(&m.Commit)
	c.Bool(&m.Bump)
	c.Bool(&m.AwaitMarkers)
	c.Flag(1, &m.UntilReadable)
	c.Field(2, func() { layOutParticipants(&m.Unjoined, c) })
}

// Layout implements [wire.Message].
func (m *EndResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	layOutIdentity(&m.Producer, c)
	c.Uint8(&m.Verdict)
	c.Flag(1, &m.MayDefer)
}

// Layout implements [wire.Message].
func (m *AbortRequest) Layout(c *wire.Codec) {
	c.String(&m.Name, maxNameBytes)
	c.Int64(&m.Serial)
}

// Layout implements [wire.Message].
func (m *Response) Layout(c *wire.Codec) { c.Int16(&m.Code) }

// Layout implements [wire.Message].
func (m *ResolveRequest) Layout(c *wire.Codec) {
	c.Int64(&m.ProducerID)
	layOutParticipant(&m.Participant, c)
	c.FieldWith(1, &m.MayBeUnjoined, func() {
		c.Int16(&m.Epoch)
		c.Int64(&m.AgeMs)
		c.String(&m.Name, maxNameBytes)
	})
}

// Layout implements [wire.Message].
func (m *ResolveResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Bool(&m.Owed)
}

// Layout implements [wire.Message].
func (m *ListRequest) Layout(c *wire.Codec) {
	c.Int32(&m.Partition)
	c.String(&m.Name, maxNameBytes)
	c.Bool(&m.Unfinished)
}

// Layout implements [wire.Message].
func (m *ListResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	for t := range c.List(&m.Transactions, maxListLength, minInfoBytes) {
		c.String(&t.Name, maxNameBytes)
		layOutIdentity(&t.Producer, c)
		c.String(&t.Client, maxNameBytes)
		c.Int32(&t.Broker)
		c.Int32(&t.TimeoutMs)
		c.Uint8(&t.Phase)
		c.Int64(&t.Serial)
		layOutIdentity(&t.Writer, c)
		c.Uint8(&t.Verdict)
		c.Int64(&t.StartedMs)
		c.Int64(&t.AgeMs)
		layOutParticipants(&t.Participants, c)
	}
	for t := range c.Column(1, m.Transactions, func(t *Info) bool { return t.Inherited }) {
		c.Bool(&t.Inherited)
	}
	for t := range c.Column(2, m.Transactions, func(t *Info) bool { return t.Claim != Home{} }) {
		LayOutHome(&t.Claim, c)
	}
}

// Layout implements [wire.Message].
func (m *MarkRequest) Layout(c *wire.Codec) {
	layOutParticipant(&m.Participant, c)
	c.Int32(&m.Epoch)
	c.Int64(&m.Marker.ProducerID)
	c.Int16(&m.Marker.ProducerEpoch)
	c.Int64(&m.Marker.Serial)
	c.Bool(&m.Marker.Commit)
	c.Flag(1, &m.EndsEpoch)
	c.Flag(2, &m.UntilReadable)
	c.Field(3, func() {
		for t := range c.List(&m.More, maxListLength, minTargetBytes) {
			t.Partition.Layout(c)
			c.Int32(&t.Epoch)
		}
	})
}

// Layout implements [wire.Message].
func (m *CommitRequest) Layout(c *wire.Codec) {
	c.String(&m.Name, maxNameBytes)
	layOutIdentity(&m.Producer, c)
	c.Bool(&m.Add)
	c.String(&m.Group, maxNameBytes)
	c.String(&m.Member, maxNameBytes)
	c.String(&m.Instance, maxNameBytes)
	c.Int32(&m.MemberEpoch)
	c.Int64(&m.Sequence)
	c.Bool(&m.Kafka)
	offsets.LayOutCommits(&m.Partitions, c)
}
