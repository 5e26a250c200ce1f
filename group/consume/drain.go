package consume

import (
	"slices"

	"github.com/samsalog/samsa/group"
	"github.com/samsalog/samsa/partition"
)

// A Drainer finishes the work that a reader does in the background for revoked partitions. The consumer
// calls its methods one at a time, like the callbacks of [Config], so they must not block.
type Drainer interface {
	// Drain follows the partitions' last records. The consumer then calls wait, concurrently with Poll and with
	// other callbacks. That must pass each partition to release once its work has ended, unless it has been resumed.
	// Only if incremental is set can a partition move before the others.
	//
	// OnRevoked follows each release, unless the partitions have been lost, or Close has revoked them. In both
	// cases, wait should return soon.
	Drain(partitions []TopicPartition, incremental bool) (wait func(release func([]TopicPartition)))

	// Resume offers partitions that need not move after all, and returns those with which the reader continues.
	// The others are assigned anew after their release.
	Resume(partitions []TopicPartition) (resumed []TopicPartition)
}

// drainPartitions is the rebalance job that precedes revokePartitions if the reader has a [Drainer]. It waits for
// the reader outside the queue of jobs, so that neither the other partitions nor OnLost are delayed.
func (c *Consumer) drainPartitions(generation int, ids []partition.ID) {
	parts, partitions, ok := c.quiescePartitions(generation, ids)
	defer c.unblockDelivery()
	if !ok {
		return
	}
	c.mu.Lock()
	idByName := make(map[TopicPartition]partition.ID, len(parts))
	draining := make(map[partition.ID]bool, len(parts))
	for _, p := range parts {
		p.revoking = true // beginRevoke misses a partition that was just being added
		if p.hasPosition {
			c.refetchFrom(p, p.nextOffset) // frees the buffer for the others; a revoked partition is not fetched
		}
		idByName[p.name], draining[p.id] = p.id, !p.onAssignedNotCalled
	}
	c.enqueueRevocation(generation, slices.DeleteFunc(slices.Clone(ids), func(id partition.ID) bool { return draining[id] }))
	incremental := c.membership.session.Incremental()
	c.mu.Unlock()

	release := func(drained []TopicPartition) {
		ids := make([]partition.ID, len(drained))
		for i, name := range drained {
			ids[i] = idByName[name]
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		c.enqueueRevocation(generation, ids)
	}
	wait := c.cfg.Drainer.Drain(partitions, incremental)
	c.goroutines.Go(func() { c.runCallback("OnRevoked", func([]TopicPartition) { wait(release) }, partitions) })
}

// enqueueRevocation queues the release of drained partitions. The caller must hold mu.
func (c *Consumer) enqueueRevocation(generation int, ids []partition.ID) {
	if len(ids) > 0 && c.ctx.Err() == nil {
		c.enqueueRebalanceJob(func(int) { c.revokePartitions(generation, ids) })
	}
}

// resumePartitions is the rebalance job for partitions that the group has returned during their drain.
func (c *Consumer) resumePartitions(generation int, ids []partition.ID) {
	c.mu.Lock()
	var offered []TopicPartition
	for _, p := range c.partitions {
		if c.membership.generation == generation && slices.Contains(ids, p.id) {
			offered = append(offered, p.name)
		}
	}
	c.mu.Unlock()
	resumed := c.cfg.Drainer.Resume(offered)

	c.mu.Lock()
	var kept []partition.ID
	for _, name := range resumed {
		if p := c.findPartition(name); p != nil { // or else it has been lost meanwhile
			p.revoking = false
			kept = append(kept, p.id)
		}
	}
	c.mu.Unlock()
	c.stepGroupSession(group.Resumed{Partitions: kept})
}

// BeginStop lets the group take each partition as soon as the [Drainer] releases it. The reader must not poll
// again, and its last records count as unprocessed. It still has to call Close.
func (c *Consumer) BeginStop() {
	c.mu.Lock()
	active := c.started && !c.closing
	if active {
		c.rewindUnprocessedRecords()
	}
	c.mu.Unlock()
	if active {
		c.stepGroupSession(group.Stop{})
	}
}
