package replica

import (
	"github.com/samsalog/samsa/internal/base/wire"
)

// Decoding limits, which are far above the needs of any real cluster, and encoded sizes.
const (
	maxPartitionsPerFetch   = 1 << 16 // per fetch
	maxReplicasPerPartition = 1 << 10 // per partition

	maxFetchHeaderBytes    = 4 + 8 + 8 + 4 + 4 + 4 + 1 + 8 + 5 // upper bound on a fetch message without its partitions
	partitionIDBytes       = 16 + 4
	requestPartitionBytes  = partitionIDBytes + 4 + 8 + 4 + 8 + 8 + 4 + 8 + 8
	responsePartitionBytes = partitionIDBytes + 2 + 1 + 4 + 8 + 8 + 8 + 8 + 8
	isrMemberBytes         = 4 + 8
)

// Layout implements [wire.Message].
func (m *FetchRequest) Layout(c *wire.Codec) {
	c.Grow(maxFetchHeaderBytes + len(m.Partitions)*requestPartitionBytes)
	c.Int32(&m.From)
	c.Int64(&m.BrokerEpoch)
	c.Int64(&m.Sequence)
	c.Int32(&m.MaxWaitMs)
	c.Int32(&m.MinBytes)
	c.Int32(&m.MaxBytes)
	c.Bool(&m.Cold)
	c.Int64(&m.After)
	for p := range c.List(&m.Partitions, maxPartitionsPerFetch, requestPartitionBytes) {
		p.ID.Layout(c)
		c.Int32(&p.Epoch)
		c.Int64(&p.Fetch)
		c.Int32(&p.LastEpoch)
		c.Int64(&p.Ack)
		c.Int64(&p.Start)
		c.Int32(&p.MaxBytes)
		c.Int64(&p.HighWatermark)
		c.Int64(&p.Removed)
	}
	for p := range c.Column(1, m.Partitions, func(p *FetchPartition) bool { return p.Throttled }) {
		c.Bool(&p.Throttled)
	}
	for p := range c.Column(2, m.Partitions, func(p *FetchPartition) bool { return p.Behind }) {
		c.Bool(&p.Behind)
		c.Bool(&p.CaughtUp)
	}
	// Field 3 is the padding of a probe, which package replica/connectivity appends.
	c.Flag(4, &m.DeferInSession)
}

// Decode is like [wire.Decode], but reuses the memory of m, and allocates nothing else.
func (m *FetchRequest) Decode(b []byte) error {
	*m = FetchRequest{Partitions: m.Partitions}
	r := wire.NewReader(b)
	m.Layout(r.Codec())
	return r.Finish()
}

// Layout implements [wire.Message].
func (m *FetchResponse) Layout(c *wire.Codec) {
	c.Grow(maxFetchHeaderBytes + len(m.Partitions)*responsePartitionBytes)
	c.Int16(&m.Code)
	c.Bool(&m.Lost)
	for p := range c.List(&m.Partitions, maxPartitionsPerFetch, responsePartitionBytes) {
		p.ID.Layout(c)
		c.Int16(&p.Code)
		c.Bool(&p.Diverging)
		c.Int32(&p.DivergingEpoch)
		c.Int64(&p.DivergingEnd)
		c.Int64(&p.HighWatermark)
		c.Int64(&p.Start)
		c.Int64(&p.End)
		c.Int64(&p.Removed)
	}
	for p := range c.Column(1, m.Partitions, func(p *FetchAnswer) bool { return p.FirstRecordStoredAt != 0 || p.LastRecordStoredAt != 0 }) {
		c.Int64(&p.FirstRecordStoredAt)
		c.Int64(&p.LastRecordStoredAt)
	}
	for p := range c.Column(2, m.Partitions, func(p *FetchAnswer) bool { return p.AppendedBytes != 0 }) {
		c.Int64(&p.AppendedBytes)
	}
	for p := range c.Column(3, m.Partitions, func(p *FetchAnswer) bool { return p.LeaderTime != 0 }) {
		c.Int64(&p.LeaderTime)
	}
	for p := range c.Column(4, m.Partitions, func(p *FetchAnswer) bool { return p.CaughtUp }) {
		c.Bool(&p.CaughtUp)
	}
	c.Flag(5, &m.DeferInSession)
}

// Decode is like [wire.Decode], but reuses the memory of m, and allocates nothing else.
func (m *FetchResponse) Decode(b []byte) error {
	*m = FetchResponse{Partitions: m.Partitions}
	r := wire.NewReader(b)
	m.Layout(r.Codec())
	return r.Finish()
}

// Layout implements [wire.Message].
func (m *AlterISR) Layout(c *wire.Codec) {
	c.Int32(&m.From)
	c.Int64(&m.BrokerEpoch)
	m.ID.Layout(c)
	c.Int32(&m.Epoch)
	c.Int32(&m.PartitionEpoch)
	for member := range c.List(&m.ISR, maxReplicasPerPartition, isrMemberBytes) {
		member.Layout(c)
	}
	c.Bool(&m.Recovered)
}

// Layout implements [wire.Message].
func (m *AlterISRAnswer) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int32(&m.Controller)
	m.State.Layout(c)
}

// Layout implements [wire.Message].
func (m *Discard) Layout(c *wire.Codec) {
	c.Int32(&m.From)
	c.Int64(&m.BrokerEpoch)
	m.ID.Layout(c)
	c.Int32(&m.Epoch)
}

// Layout implements [wire.Message].
func (m *DiscardAnswer) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int32(&m.Controller)
}
