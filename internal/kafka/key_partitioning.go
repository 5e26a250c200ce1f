package kafka

import (
	"context"
	"errors"
	"log/slog"
	"strings"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// newTopicConfig returns the base configuration of a topic that a Kafka client creates. Kafka
// clients partition keys by themselves, so the topic gets their hash function.
func newTopicConfig(name string) samsa.TopicConfig {
	return samsa.TopicConfig{Name: name, KeyHash: samsa.Murmur2}
}

const keySampleSize = 20 // records checked per connection and topic

// changelogSuffix ends the names of the topics that back the stores of Kafka Streams. It writes them to the
// partition of the task, whatever the key.
const changelogSuffix = "-changelog"

// windowSuffixBytes lists the sizes of the suffixes that Kafka Streams appends to a windowed key: the window's
// start, that and a sequence number, or a session's end and start. Each begins with a 64-bit time in milliseconds.
var windowSuffixBytes = [...]int{8, 12, 16}

// isExpectedPartition reports whether a key hashes to partition p. Kafka Streams hashes a windowed key without its suffix.
func isExpectedPartition(t partition.Topic, key []byte, p partition.PartitionID) bool {
	hashesToP := func(key []byte) bool {
		want, _ := t.Config.KeyHash.Partition(key, len(t.Partitions))
		return want == p
	}
	for _, size := range windowSuffixBytes {
		// The first two bytes of a time are zero for the next 8,000 years.
		if n := len(key) - size; n > 0 && key[n] == 0 && key[n+1] == 0 && hashesToP(key[:n]) {
			return true
		}
	}
	return hashesToP(key)
}

// warnIfKeysMispartitioned samples the first records that a connection writes to a topic. If the
// client puts a key in another partition than Samsa's producers would, the key can end up in two
// partitions, so this logs a warning, once per client ID and topic. The leader must have accepted
// the batch.
func (c *conn) warnIfKeysMispartitioned(ctx context.Context, t partition.Topic, actual partition.PartitionID, batch log.Batch) {
	c.keySamplesMu.Lock()
	defer c.keySamplesMu.Unlock()
	if len(t.Partitions) < 2 || strings.HasSuffix(t.Config.Name, changelogSuffix) || c.sampledKeysByTopic[t.ID] >= keySampleSize {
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
		misplaced = misplaced || rec.Key != nil && !isExpectedPartition(t, rec.Key, actual)
	}
	if misplaced && c.listener.shouldWarn("partitioner", c.clientID, t.Config.Name) {
		c.log(slog.LevelWarn, "keys in unexpected partitions; set the client's partitioner as docs/kafka.md says",
			"topic", t.Config.Name, "hash", t.Config.KeyHash.String())
	}
}

// keyErrorMessage words the error of a topic with KeyHistory for a Kafka client, whose default
// partitioner may have any hash.
func keyErrorMessage(err error, hash partition.KeyHash) string {
	const problem = "a topic with KeyHistory needs each key in the partition that its hash gives: "
	switch {
	case !errors.Is(err, partition.WrongPartition):
		return err.Error()
	case hash == partition.Murmur2:
		return problem + "set the client's partitioner to murmur2 (librdkafka: partitioner=murmur2_random, " +
			"sarama: NewMurmur2Partitioner, kafka-go: Murmur2Balancer, Java and franz-go: the default)"
	}
	return problem + "create the topic with KeyHash Murmur2, and set the client's partitioner to murmur2"
}

// warnIfKeysRejected logs why the leader has rejected a batch for a missing or misplaced key, once per
// client ID, topic and reason. Some clients, such as librdkafka, show only the error code.
func (c *conn) warnIfKeysRejected(w *partitionWrite) {
	if w.result.Code != partition.MissingKey || w.resp.ErrorCode != errcode.InvalidRecord {
		return
	}
	topic, reason := w.topic.Config.Name, *w.resp.ErrorMessage
	if c.listener.shouldWarn("rejected keys", c.clientID, topic, reason) {
		c.log(slog.LevelWarn, "records rejected for their keys", "topic", topic, "reason", reason)
	}
}
