package kafka

import (
	"context"
	"log/slog"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// newTopicConfig returns the base configuration of a topic that a Kafka client creates. Kafka
// clients partition keys by themselves, so the topic gets their hash function.
func newTopicConfig(name string) samsa.TopicConfig {
	return samsa.TopicConfig{Name: name, KeyHash: samsa.Murmur2}
}

const keySampleSize = 20 // records checked per connection and topic

// warnIfKeysMispartitioned samples the first records that a connection writes to a topic. If the
// client puts a key in another partition than Samsa's producers would, the key can end up in two
// partitions, so this logs a warning, once per client ID and topic. The leader must have accepted
// the batch.
func (c *conn) warnIfKeysMispartitioned(ctx context.Context, t partition.Topic, actual partition.PartitionID, batch log.Batch) {
	c.keySamplesMu.Lock()
	defer c.keySamplesMu.Unlock()
	if len(t.Partitions) < 2 || c.sampledKeysByTopic[t.ID] >= keySampleSize {
		return
	}
	if c.sampledKeysByTopic == nil {
		c.sampledKeysByTopic = make(map[partition.UUID]int)
	}
	misplaced := false
	for rec, err := range c.listener.decompressionBudget.Keys(ctx, batch) {
		if c.sampledKeysByTopic[t.ID]++; err != nil || c.sampledKeysByTopic[t.ID] > keySampleSize {
			break
		}
		if rec.Key != nil {
			want, _ := t.Config.KeyHash.Partition(rec.Key, len(t.Partitions))
			misplaced = misplaced || want != actual
		}
	}
	if misplaced && c.listener.shouldWarn("partitioner", c.clientID, t.Config.Name) {
		c.log(slog.LevelWarn, "keys in unexpected partitions; set the client's partitioner as docs/kafka.md says",
			"topic", t.Config.Name, "hash", t.Config.KeyHash.String())
	}
}
