package partition

import (
	"math"

	"github.com/samsalog/samsa/internal/base/wire"
)

// The settings of a topic are coded in groups, one for each metadata level that has added some. A later group
// is written only if one of its settings is set, so that all other topics keep the bytes that earlier
// releases read. Messages and stored formats share these layouts, which therefore never change.

// maxKafkaConfigsLength limits Topic.KafkaConfigs.
const maxKafkaConfigsLength = 64 << 10

// layOutBasicSettings codes the settings of level 1.
func layOutBasicSettings(t *TopicConfig, c *wire.Codec) {
	c.String(&t.Name, maxTextLength)
	c.Int(&t.Partitions)
	c.Int(&t.Replicas)
	c.Int(&t.MinISR)
	c.Int64(&t.Retention)
	c.Int64(&t.RetentionBytes)
	c.Int64(&t.SegmentBytes)
	c.Int(&t.MaxBatchBytes)
	c.Bool(&t.Compact)
	c.Uint8(&t.Durability)
}

// layOutBasicTopic codes the fields of level 1. The KeyHash of such a topic is XXHash64.
func layOutBasicTopic(t *Topic, c *wire.Codec) {
	c.ID(&t.ID)
	layOutBasicSettings(&t.Config, c)
	layOutStates(&t.Partitions, c)
	if c.Decoding() {
		t.Config.KeyHash = XXHash64
	}
}

// wireValue returns the byte that stands for h in every format. That of XXHash64 is 0.
func (h KeyHash) wireValue() uint8 {
	if h == XXHash64 {
		return 0
	}
	return uint8(h)
}

// layOutKeyHash accepts unknown hashes, which an older client may receive from a newer broker; see [KeyHash.Check].
func layOutKeyHash(h *KeyHash, c *wire.Codec) {
	value := KeyHash(h.wireValue())
	c.Uint8(&value)
	switch {
	case !c.Decoding():
	case value == 0:
		*h = XXHash64
	case value == XXHash64: // no release writes this byte
		*h = math.MaxUint8
	default:
		*h = value
	}
}

// layOutKnownKeyHash rejects an unknown hash with an error that matches [Unsupported].
func layOutKnownKeyHash(h *KeyHash, c *wire.Codec) {
	layOutKeyHash(h, c)
	c.Fail(h.Check())
}

// hasCleanupSettings reports whether any cleanup setting is set. These settings control segment
// rolling and compaction, and were added in metadata level 4.
func (c TopicConfig) hasCleanupSettings() bool {
	return c.SegmentAge != 0 || c.MinCompactionLag != 0 || c.MaxCompactionLag != 0 || c.TombstoneRetention != 0 || c.CompactAndDelete
}

func layOutCleanupSettings(t *TopicConfig, c *wire.Codec) {
	c.Int64(&t.SegmentAge)
	c.Int64(&t.MinCompactionLag)
	c.Int64(&t.MaxCompactionLag)
	c.Int64(&t.TombstoneRetention)
	c.Bool(&t.CompactAndDelete)
}

// layOutExtension codes the suffix of a level-4 record.
func layOutExtension(t *TopicConfig, c *wire.Codec) {
	layOutKnownKeyHash(&t.KeyHash, c)
	layOutCleanupSettings(t, c)
}

// hasTimestampSettings reports whether any timestamp setting is set. These settings were added in
// metadata level 6.
func (c TopicConfig) hasTimestampSettings() bool {
	return c.LogAppendTime || c.MaxTimestampAge != 0 || c.MaxTimestampAhead != 0
}

func layOutTimestampSettings(t *TopicConfig, c *wire.Codec) {
	c.Bool(&t.LogAppendTime)
	c.Int64(&t.MaxTimestampAge)
	c.Int64(&t.MaxTimestampAhead)
}

// hasAdditions reports whether the topic has anything that levels 1 to 5 cannot store.
func (t Topic) hasAdditions() bool {
	return t.Config.hasTimestampSettings() || t.KafkaConfigs != "" || t.FormerlyCompacted
}

// layOutAdditions codes the fields of a topic that metadata level 6 has added.
func layOutAdditions(t *Topic, c *wire.Codec) {
	layOutTimestampSettings(&t.Config, c)
	c.String(&t.KafkaConfigs, maxKafkaConfigsLength)
	c.Bool(&t.FormerlyCompacted)
}

// layOutCompleteTopic codes all fields except KeyHistory and the marks.
func layOutCompleteTopic(t *Topic, c *wire.Codec) {
	layOutBasicTopic(t, c)
	layOutExtension(&t.Config, c)
	layOutAdditions(t, c)
}

// layOutCompleteConfig codes all settings except KeyHistory and the marks, and the Kafka configs that go with them.
func layOutCompleteConfig(t *TopicConfig, kafkaConfigs *string, c *wire.Codec) {
	layOutBasicSettings(t, c)
	layOutExtension(t, c)
	layOutTimestampSettings(t, c)
	c.String(kafkaConfigs, maxKafkaConfigsLength)
}

func layOutCompleteChange(r *ChangeTopic, c *wire.Codec) {
	c.ID(&r.Topic)
	layOutCompleteConfig(&r.Expect, &r.ExpectKafkaConfigs, c)
	layOutCompleteConfig(&r.Config, &r.KafkaConfigs, c)
}

// layOutMarks codes the marks of [TopicDefaults]. They must follow all values of the configuration.
func layOutMarks(t *TopicConfig, c *wire.Codec) {
	marks := t.markedSettings()
	c.Uint8(&marks)
	if c.Decoding() {
		*t = t.withMarks(marks)
	}
}

// layOutOptionalMarks codes the marks of some configurations as an optional field, and reports whether it is
// present. Without it, they follow from the values.
func layOutOptionalMarks(c *wire.Codec, number int, isSet bool, configs ...*TopicConfig) bool {
	c.FieldWith(number, &isSet, func() {
		for _, t := range configs {
			layOutMarks(t, c)
		}
	})
	if c.Decoding() && !isSet {
		for _, t := range configs {
			*t = t.WithoutChoices()
		}
	}
	return isSet
}
