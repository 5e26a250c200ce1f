package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
)

const minEncodedHistorySize = 16 + 2*4 + 1

func layOutResize(r *Resize, c *wire.Codec) {
	c.Int64(&r.Version)
	c.Uint8(&r.Phase)
	layOutBrokerIDs(&r.Brokers, c)
	layOutBrokerIDs(&r.Drained, c)
	layOutBrokerIDs(&r.FormerVoters, c)
	c.Int64(&r.BytesPerSecond)
	c.Int32(&r.FormerReplicas)
	c.Bool(&r.RaiseReplicas)
}

func layOutReplication(r *Replication, c *wire.Codec) {
	c.Int32(&r.Replicas)
	c.Int32(&r.MinISR)
}

// layOutResizeState codes a resize and the histories of the topics, for a snapshot or an image.
func layOutResizeState(resize *Resize, histories *map[UUID]ReplicationHistory, c *wire.Codec) {
	layOutResize(resize, c)
	for id, h := range c.Map(histories, maxListLength, minEncodedHistorySize, compareUUID) {
		c.ID(id)
		layOutReplication(&h.Wanted, c)
		for r := range c.List(&h.Former, MaxReplicas*MaxReplicas, 2*4) {
			layOutReplication(r, c)
		}
	}
}

// Layout implements [wire.Message].
func (m *ResizeRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	layOutBrokerIDs(&m.Brokers, c)
	c.Int32(&m.Drain)
	c.Bool(&m.Cancel)
	c.Int64(&m.BytesPerSecond)
	c.Bool(&m.RaiseReplicas)
	c.Bool(&m.ValidateOnly)
}
