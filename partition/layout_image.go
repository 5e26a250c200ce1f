package partition

import "github.com/samsalog/samsa/internal/base/wire"

// Layout implements [wire.Message]. Every partition must have a state.
func (m *Image) Layout(c *wire.Codec) {
	c.ID(&m.Cluster)
	c.Int64(&m.Offset)
	c.Int32(&m.Controller)
	layOutBrokerIDs(&m.Voters, c)
	for b := range c.List(&m.Brokers, maxListLength, minEncodedBrokerSize) {
		b.layout(c)
	}
	for t := range c.List(&m.Topics, maxListLength, minEncodedTopicSize) {
		layOutBasicTopic(t, c)
	}
	c.FieldIf(1, m.Level > 1, func() { c.Int32(&m.Level) })
	for t := range c.SparseColumn(2, m.Topics, func(t *Topic) bool { return t.Config.KeyHash.wireValue() != 0 }) {
		layOutKeyHash(&t.Config.KeyHash, c)
	}
	for t := range c.SparseColumn(3, m.Topics, func(t *Topic) bool { return t.Config.hasCleanupSettings() }) {
		layOutCleanupSettings(&t.Config, c)
	}
	c.FieldIf(4, m.Resize.Version > 0, func() { layOutResizeState(&m.Resize, &m.Replication, c) })
	c.FieldIf(5, m.Recovery.Offset > 0, func() { layOutRecovery(&m.Recovery, c) })
	c.Field(6, func() {
		for pin := range c.List(&m.PinnedLeaders, maxListLength, minEncodedIDSize+4) {
			layOutPin(pin, c)
		}
	})
	for t := range c.SparseColumn(7, m.Topics, (*Topic).hasAdditions) {
		layOutAdditions(t, c)
	}
	c.Field(8, func() { layOutRestoreMarks(&m.Restored, c) })
	c.Field(9, func() { c.IDs(&m.Predecessors, maxListLength) })
	c.Field(10, func() {
		for id, counts := range c.Map(&m.PartitionCounts, maxListLength, 16+1, compareUUID) {
			c.ID(id)
			c.Int32s(counts, maxListLength)
		}
	})
	c.FieldIf(11, len(m.Placements)+len(m.VoterPlacement.Home) > 0, func() { layOutPlacements(&m.VoterPlacement, &m.Placements, c) })
	c.FieldIf(12, m.ACLsChangedAt > 0, func() {
		c.Int64(&m.ACLsChangedAt)
		c.Bool(&m.ACLsEnforced)
		if c.Decoding() && m.ACLsChangedAt <= 0 {
			m.ACLsChangedAt, m.ACLsEnforced = 0, false
		}
	})
	c.FieldWith(13, &m.ReportsAge, func() { c.Int64(&m.Age) })
	for t := range c.SparseColumn(14, m.Topics, func(t *Topic) bool { return t.Config.KeyHistory }) {
		if c.Decoding() {
			t.Config.KeyHistory = true // the index says it all
		}
	}
	for i := 0; c.Decoding() && i < len(m.Topics); i++ {
		m.Topics[i].Config = m.Topics[i].Config.WithoutChoices() // unless the next field has the topic's marks
	}
	for t := range c.SparseColumn(15, m.Topics, func(t *Topic) bool { return t.Config.hasChoices() }) {
		layOutMarks(&t.Config, c)
	}
}
