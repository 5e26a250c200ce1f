package backup

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// importedConfig converts the configuration of a Kafka topic, whose limits are wider, to one that Samsa
// accepts and that deletes no record earlier. If Kafka's configs are unknown, MaxBatchBytes stays 0.
func importedConfig(c partition.TopicConfig) partition.TopicConfig {
	const smallestBatchLimit, largestSegment = 256, 1 << 30
	if c.SegmentBytes == 0 {
		return c
	}
	c.Durability = partition.Synced // Kafka has no such setting, so an import gets the default
	c.MinISR = min(c.MinISR, c.Replicas)
	c.SegmentBytes = min(c.SegmentBytes, largestSegment)
	c.MaxBatchBytes = min(c.MaxBatchBytes, partition.LargestBatch)
	if c.MaxBatchBytes < smallestBatchLimit { // a way to stop the producers before a move
		c.MaxBatchBytes = 0
	}
	c.RetentionBytes = max(c.RetentionBytes, -1)
	return c.WithDefaults(c.Replicas, false).WithoutChoices()
}

// warnAboutOpenTransactions reports the records of Kafka that a cut lacks because they follow the first
// record of an open transaction. Others may have committed them.
func (w *writer) warnAboutOpenTransactions(c *cut) {
	if !w.router.IsKafka() || time.Since(w.warnedAboutTransactions) < warningInterval {
		return
	}
	for i := range c.Topics {
		for j := range c.Topics[i].Partitions {
			if e := c.ends[partitionID(&c.Topics[i], j)]; e.written > e.end {
				w.warnedAboutTransactions = time.Now()
				w.cfg.Logger.Warn("records behind an open transaction not backed up yet",
					"archive", w.store.String(), "topic", c.Topics[i].Config.Name, "partition", j, "from", e.end, "to", e.written,
					"remedy", "before an import, wait until the transaction has ended, and back up again")
			}
		}
	}
}
