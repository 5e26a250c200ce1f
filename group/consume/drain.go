package consume

import "github.com/samsalog/samsa/partition"

// drainPartitions is the rebalance job that precedes revokePartitions if the reader has an
// Config.OnRevoking. It waits for the reader outside the queue of jobs, so that neither the other
// partitions nor OnLost are delayed.
func (c *Consumer) drainPartitions(generation int, ids []partition.ID) {
	parts, partitions, ok := c.quiescePartitions(generation, ids)
	defer c.unblockDelivery()
	if !ok {
		return
	}
	c.updatePartitions(parts, func(p *partitionState) {
		p.revoking = true // beginRevoke misses a partition that was just being added
		if p.hasPosition {
			c.refetchFrom(p, p.nextOffset) // frees the buffer for the others; a revoked partition is not fetched
		}
	})
	wait := c.cfg.OnRevoking(partitions)
	c.goroutines.Go(func() {
		c.runCallback("OnRevoked", func([]TopicPartition) { wait() }, partitions)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.enqueueRebalanceJob(func(int) { c.revokePartitions(generation, ids) })
	})
}
