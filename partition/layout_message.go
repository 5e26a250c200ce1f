package partition

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// Minimum encoded sizes of list elements.
const (
	minEncodedReadPartitionSize = minEncodedIDSize + 4 + 8 + 4
	minEncodedReadResultSize    = 2 + 8 + 8 + 4 + 4
	minEncodedFollowerSize      = 4 + 8
	encodedOpenTransactionSize  = 8 + 2 + 8 + 8
	encodedProducerStateSize    = 8 + 2 + 4 + 8 + 8
)

const (
	// NewProducerAge is the greatest age of a producer whose [ProduceRequest] has ProducerIssuedAt.
	NewProducerAge = 2 * time.Hour
	// MaxTransactionalID is the maximum length of a transactional ID, in bytes.
	MaxTransactionalID = 1024
	// MaxReasonBytes limits ProduceResponse.Reason.
	MaxReasonBytes = 2 << 10
	// MaxListedProducers limits the length of [InfoResponse].Producers.
	MaxListedProducers = 10_000
)

// Layout implements [wire.Message].
func (m *ProduceRequest) Layout(c *wire.Codec) {
	m.LayOutTarget(c)
	c.FieldIf(1, m.Transaction != "", func() {
		c.String(&m.Transaction, MaxTransactionalID)
		c.Bool(&m.Join)
	})
	c.Flag(2, &m.MayResume)
	c.OptionalInt64(3, &m.ProducerIssuedAt)
	c.Flag(4, &m.DeferJoin)
	c.Flag(5, &m.NewWork)
	c.FieldIf(6, m.Purpose != 0, func() {
		purpose := int64(m.Purpose)
		c.Int64(&purpose)
		if c.Decoding() {
			m.Purpose = Purpose(purpose)
		}
	})
}

// LayOutTarget codes ID, Epoch, Acks and TimeoutMs, which all kinds of produce requests have.
func (m *ProduceRequest) LayOutTarget(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int32(&m.Epoch)
	c.Uint8(&m.Acks)
	c.Check(m.Acks >= AcksAll && m.Acks <= AcksNone, "acks")
	c.Int32(&m.TimeoutMs)
}

// Layout implements [wire.Message].
func (m *ProduceResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int64(&m.First)
	c.Int32(&m.Epoch)
	c.Int32(&m.Leader)
	c.OptionalInt64(1, &m.Start)
	c.OptionalInt64(2, &m.AppendTime)
	c.OptionalString(3, &m.Reason, MaxReasonBytes)
	c.OptionalInt64(4, &m.TransactionBytes)
}

// Layout implements [wire.Message].
func (m *ReadRequest) Layout(c *wire.Codec) {
	c.Int32(&m.MaxWaitMs)
	c.Int32(&m.MinBytes)
	c.Int32(&m.MaxBytes)
	layOutReadPartitions(&m.Partitions, c)
	c.Flag(1, &m.Uncommitted)
	c.Flag(2, &m.Fill)
}

func layOutReadPartitions(all *[]ReadPartition, c *wire.Codec) {
	for p := range c.List(all, maxListLength, minEncodedReadPartitionSize) {
		p.ID.Layout(c)
		c.Int32(&p.Epoch)
		c.Int64(&p.From)
		c.Int32(&p.MaxBytes)
	}
}

// Layout implements [wire.Message].
func (m *ReadResponse) Layout(c *wire.Codec) {
	for p := range c.List(&m.Partitions, maxListLength, minEncodedReadResultSize) {
		p.layout(c)
	}
	for p := range c.Column(1, m.Partitions, func(p *ReadAnswer) bool { return p.RemovedKnown }) {
		removed := log.Offset(-1)
		if p.RemovedKnown {
			removed = p.Removed
		}
		c.Int64(&removed)
		if c.Decoding() && removed >= 0 {
			p.Removed, p.RemovedKnown = removed, true
		}
	}
	for p := range c.Column(2, m.Partitions, func(p *ReadAnswer) bool { return p.Undecided != 0 }) {
		c.Int64(&p.Undecided)
	}
}

func (p *ReadAnswer) layout(c *wire.Codec) {
	c.Int16(&p.Code)
	c.Int64(&p.HighWatermark)
	c.Int64(&p.Start)
	c.Int32(&p.Epoch)
	c.Int32(&p.Leader)
}

// Layout implements [wire.Message].
func (m *InfoRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Flag(1, &m.Size)
	c.Flag(2, &m.Transactions)
	c.FieldWith(3, &m.FindNext, func() { c.Int64(&m.From) })
	c.Field(4, func() { c.Int32(&m.Producers) })
	c.Flag(5, &m.Confirm)
}

// Layout implements [wire.Message].
func (m *InfoResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int32(&m.Epoch)
	c.Int32(&m.Leader)
	c.Int64(&m.Start)
	c.Int64(&m.HighWatermark)
	c.Int64(&m.End)
	for f := range c.List(&m.Followers, maxReplicaListLength, minEncodedFollowerSize) {
		c.Int32(&f.ID)
		c.Int64(&f.Held)
	}
	c.Text(&m.Damage, maxTextLength)
	c.FieldIf(1, m.Size > 0, func() { c.Int64(&m.Size) })
	c.Field(2, func() { c.Int32(&m.EpochsSinceStart) })
	unstable := m.Undecided + m.ReadAhead // a backup that skips field 7 must not read ahead
	c.OptionalInt64(3, &unstable)
	c.FieldWith(4, &m.NextKnown, func() { c.Int64(&m.Next) })
	c.Field(5, func() {
		for t := range c.List(&m.Open, maxListLength, encodedOpenTransactionSize) {
			c.Int64(&t.ProducerID)
			c.Int16(&t.ProducerEpoch)
			c.Int64(&t.First)
			c.Int64(&t.AgeMs)
		}
	})
	c.Field(6, func() {
		for p := range c.List(&m.Producers, MaxListedProducers, encodedProducerStateSize) {
			c.Int64(&p.ID)
			c.Int16(&p.Epoch)
			c.Int32(&p.LastSequence)
			c.Int64(&p.LastTimestamp)
			c.Int64(&p.TransactionFirst)
		}
	})
	c.OptionalInt64(7, &m.ReadAhead)
	if c.Decoding() {
		m.Undecided = unstable - m.ReadAhead
	}
}

// Layout implements [wire.Message].
func (m *FindTimeRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int64(&m.Time)
	c.Flag(1, &m.Uncommitted)
}

// Layout implements [wire.Message].
func (m *FindMaxTimeRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Flag(1, &m.Uncommitted)
}

// Layout implements [wire.Message].
func (m *FindTimeResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int32(&m.Epoch)
	c.Int32(&m.Leader)
	c.Bool(&m.Found)
	c.Int64(&m.Offset)
}

// Layout implements [wire.Message].
func (m *DeleteBeforeRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.Int64(&m.Before)
}

// Layout implements [wire.Message].
func (m *DeleteBeforeResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Int32(&m.Epoch)
	c.Int32(&m.Leader)
	c.Int64(&m.Start)
}

// Layout implements [wire.Message].
func (m *MetadataRequest) Layout(c *wire.Codec) {
	c.Int64(&m.After)
	c.Int32(&m.Controller)
	c.Int32(&m.MaxWaitMs)
	c.ID(&m.Cluster)
}

// Layout implements [wire.Message]. It does not validate the config. Backups store this encoding.
func (m *CreateTopicRequest) Layout(c *wire.Codec) {
	layOutBasicSettings(&m.Config, c)
	c.FieldIf(1, m.Config.KeyHash != 0, func() { layOutKeyHash(&m.Config.KeyHash, c) })
	c.Field(2, func() { layOutCleanupSettings(&m.Config, c) })
	c.Field(3, func() { layOutTimestampSettings(&m.Config, c) })
	c.OptionalString(4, &m.KafkaConfigs, maxKafkaConfigsLength)
	c.Flag(5, &m.Config.KeyHistory)
	c.Flag(6, &m.ChooseKeyHash) // a controller that skips it creates the topic with XXHash64
	layOutOptionalMarks(c, 7, m.Config.hasChoices(), &m.Config)
}

// Layout implements [wire.Message].
func (m *CreateTopicResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Text, maxTextLength)
	c.ID(&m.Topic)
	c.Int64(&m.Offset)
	c.Int32(&m.Controller)
	c.Flag(1, &m.Existed)
}
