package kafka

import (
	"context"
	"log/slog"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// newTopic returns the configuration of a topic that a Kafka client creates. Such clients choose the
// partition of a key by themselves, so the topic has their function.
func newTopic(name string) samsa.TopicConfig {
	return samsa.TopicConfig{Name: name, KeyHash: samsa.Murmur2}
}

const (
	firstRecords = 20   // that are looked at, for each connection and topic
	manyWarnings = 1000 // that are remembered
)

// checkKeys looks at the first records that a connection writes to a topic. If the client puts them into other
// partitions than Samsa's producers do, one key is in two partitions. The log says so once for each client.
// The leader must have accepted the batch.
func (c *conn) checkKeys(ctx context.Context, t partition.Topic, at partition.PartitionID, batch log.Batch) {
	c.keysMu.Lock()
	defer c.keysMu.Unlock()
	if len(t.Partitions) < 2 || c.keys[t.ID] >= firstRecords {
		return
	}
	if c.keys == nil {
		c.keys = make(map[partition.UUID]int)
	}
	misplaced := false
	for rec, err := range c.l.decoding.Keys(ctx, batch) {
		if c.keys[t.ID]++; err != nil || c.keys[t.ID] > firstRecords {
			break
		}
		if rec.Key != nil {
			want, _ := t.Config.KeyHash.Partition(rec.Key, len(t.Partitions))
			misplaced = misplaced || want != at
		}
	}
	if misplaced && c.l.warnOnce(c.client+"\x00"+t.Config.Name) {
		c.log(slog.LevelWarn, "keys in unexpected partitions; set the client's partitioner as docs/kafka.md says",
			"topic", t.Config.Name, "hash", t.Config.KeyHash.String())
	}
}

// warnOnce reports whether there was no such warning before.
func (l *Listener) warnOnce(about string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.warned[about] || len(l.warned) >= manyWarnings {
		return false
	}
	l.warned[about] = true
	return true
}
