package kafka

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa"
	"github.com/samsalog/samsa/internal/kafka/errcode"
	"github.com/samsalog/samsa/partition"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A topicSetting maps one Kafka topic config to fields of a samsa.TopicConfig.
type topicSetting struct {
	name          string
	configType    kmsg.ConfigType
	format        func(samsa.TopicConfig) string
	parse         func(*samsa.TopicConfig, string) error // fields that stay zero mean the default, or no change
	documentation string
}

// topicSettings lists the supported topic configs, in the order in which they are described to
// clients.
var topicSettings = []topicSetting{
	{
		"cleanup.policy", kmsg.ConfigTypeList,
		func(c samsa.TopicConfig) string {
			switch {
			case c.CompactAndDelete:
				return "compact,delete"
			case c.Compact:
				return "compact"
			}
			return "delete"
		},
		func(c *samsa.TopicConfig, v string) error {
			switch strings.ReplaceAll(v, " ", "") {
			case "compact":
				c.Compact, c.CompactAndDelete = true, false
			case "compact,delete", "delete,compact":
				c.Compact, c.CompactAndDelete = true, true
			case "delete":
				c.Compact, c.CompactAndDelete = false, false
			default:
				return fmt.Errorf("is %q; it may be delete, compact or both", v)
			}
			return nil
		},
		"delete drops old segments. compact keeps the newest record of each key. Both can be combined. Neither can be taken from a compacted topic.",
	},
	singleValueSetting("compression.type", "producer", "Batches stay as the producer has compressed them."),
	{
		"max.message.bytes", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.Itoa(c.MaxBatchBytes) },
		func(c *samsa.TopicConfig, v string) error { return parseNonZeroInt(v, 1, &c.MaxBatchBytes) },
		"The largest batch that the topic takes. It can be raised, but not lowered.",
	},
	singleValueSetting("message.timestamp.type", "CreateTime", "A record has the time that its producer gives it."),
	{
		"min.insync.replicas", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.Itoa(c.MinISR) },
		func(c *samsa.TopicConfig, v string) error { return parseNonZeroInt(v, 1, &c.MinISR) },
		"How many in-sync replicas a record with acks=all needs.",
	},
	{
		"retention.bytes", kmsg.ConfigTypeLong,
		func(c samsa.TopicConfig) string { return strconv.FormatInt(c.RetentionBytes, 10) },
		func(c *samsa.TopicConfig, v string) error { return parseNonZeroInt(v, -1, &c.RetentionBytes) },
		"How many bytes of each partition are kept, at least. -1 means no limit.",
	},
	{
		"retention.ms", kmsg.ConfigTypeLong,
		func(c samsa.TopicConfig) string {
			if c.Retention < 0 {
				return "-1"
			}
			return strconv.FormatInt(c.Retention.Milliseconds(), 10)
		},
		func(c *samsa.TopicConfig, v string) error {
			var ms int64
			if err := parseNonZeroInt(v, -1, &ms); err != nil {
				return err
			}
			if c.Retention = -1; ms > 0 && ms <= int64(1<<63-1)/int64(time.Millisecond) { // a value that overflows means forever
				c.Retention = time.Duration(ms) * time.Millisecond
			}
			return nil
		},
		"How long a record is kept, at least, in milliseconds. -1 means for ever.",
	},
	{
		"segment.bytes", kmsg.ConfigTypeInt,
		func(c samsa.TopicConfig) string { return strconv.FormatInt(c.SegmentBytes, 10) },
		func(c *samsa.TopicConfig, v string) error { return parseNonZeroInt(v, 1, &c.SegmentBytes) },
		"The size at which a new segment file begins. It is settled when the topic is created.",
	},
	durationSetting(configSegmentMs, func(c *samsa.TopicConfig) *time.Duration { return &c.SegmentAge }, math.MaxInt64,
		"The longest time for which a segment takes new records. Segments also roll as often as retention and compaction require."),
	durationSetting(configMinCompactionLagMs, func(c *samsa.TopicConfig) *time.Duration { return &c.MinCompactionLag }, 0,
		"How long a record is safe from compaction."),
	durationSetting(configMaxCompactionLagMs, func(c *samsa.TopicConfig) *time.Duration { return &c.MaxCompactionLag }, math.MaxInt64,
		"The time within which compaction removes an overwritten or deleted value."),
	durationSetting(configDeleteRetentionMs, func(c *samsa.TopicConfig) *time.Duration { return &c.TombstoneRetention }, math.MaxInt64,
		"How long a tombstone stays after compaction has removed the values that it deletes."),
	{
		"samsa.key.hash", kmsg.ConfigTypeString,
		func(c samsa.TopicConfig) string { return c.KeyHash.String() },
		func(c *samsa.TopicConfig, v string) error {
			for _, h := range []samsa.KeyHash{samsa.Murmur2, samsa.XXHash64} {
				if v == h.String() {
					c.KeyHash = h
					return nil
				}
			}
			return fmt.Errorf("is %q; it may be %v or %v", v, samsa.Murmur2, samsa.XXHash64)
		},
		"The function from a key to its partition, for Samsa's own producers. It is settled when the topic is created.",
	},
	{
		"samsa.durability", kmsg.ConfigTypeString,
		func(c samsa.TopicConfig) string { return c.Durability.String() },
		func(c *samsa.TopicConfig, v string) error {
			for _, d := range []samsa.Durability{samsa.Synced, samsa.Replicated, samsa.Unsynced} {
				if v == d.String() {
					c.Durability = d
					return nil
				}
			}
			return fmt.Errorf("is %q; it may be synced, replicated or unsynced", v)
		},
		"What an answer with acks=all promises. synced: the record is on the disk of every in-sync replica. replicated and unsynced: it is in their memory.",
	},
}

// singleValueSetting returns a setting that accepts only one value.
func singleValueSetting(name, value, doc string) topicSetting {
	return topicSetting{
		name, kmsg.ConfigTypeString,
		func(samsa.TopicConfig) string { return value },
		func(_ *samsa.TopicConfig, v string) error {
			if v != value {
				return fmt.Errorf("is %q; it may only be %s", v, value)
			}
			return nil
		},
		doc,
	}
}

// parseNonZeroInt parses an integer that is at least minValue. It rejects 0, because a Samsa topic
// cannot express what 0 means in Kafka.
func parseNonZeroInt[T int | int64](text string, minValue int64, dst *T) error {
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < minValue || n == 0 || int64(T(n)) != n {
		return fmt.Errorf("is %q; it must be a number of %d or more, and not 0", text, minValue)
	}
	*dst = T(n)
	return nil
}

// applySetting sets the Kafka config with the given name in c. A nil value selects the default for
// a topic with that many replicas.
func applySetting(c *samsa.TopicConfig, replicas int, name string, value *string) error {
	i := slices.IndexFunc(topicSettings, func(s topicSetting) bool { return s.name == name })
	if i < 0 {
		return fmt.Errorf("%s is not a configuration of Samsa's topics; leave it out", name)
	}
	if value == nil {
		text := topicSettings[i].format(defaultTopicConfig(replicas))
		value = &text
	}
	if err := topicSettings[i].parse(c, *value); err != nil {
		return fmt.Errorf("%s %w", name, err)
	}
	return nil
}

// defaultTopicConfig returns the defaults for a topic with that many replicas.
func defaultTopicConfig(replicas int) samsa.TopicConfig {
	return samsa.TopicConfig{Replicas: replicas}.WithDefaults(3, false)
}

// configError is like adminError, but reports an invalid topic or an unsupported setting as
// INVALID_CONFIG.
func configError(err error) (int16, *string) {
	code, text := adminError(err)
	if code == errcode.InvalidTopic || errors.Is(err, partition.Unsupported) {
		code = errcode.InvalidConfig
	}
	return code, text
}

// ignoredConfigs lists Kafka topic configs that many applications set on new topics and that Samsa
// does not have. They tune Kafka's file layout, or ask for behavior that Samsa has anyway. Each
// maps to the highest value that can be ignored safely, with false counting as 0 and true as 1.
// They are accepted when a topic is created, but cannot be altered, because that would have no
// effect.
var ignoredConfigs = map[string]float64{
	"segment.jitter.ms":              math.Inf(1),
	"segment.index.bytes":            math.Inf(1),
	"index.interval.bytes":           math.Inf(1),
	"file.delete.delay.ms":           math.Inf(1),
	"preallocate":                    1,
	"min.cleanable.dirty.ratio":      1,
	"flush.messages":                 math.Inf(1), // samsa.durability controls syncing
	"flush.ms":                       math.Inf(1),
	"unclean.leader.election.enable": 0, // only an operator can start one
	"remote.storage.enable":          0,
}

// checkIgnoredConfig reports whether name is in ignoredConfigs. It returns an error if the value is
// malformed or asks for behavior that the topic would not have.
func checkIgnoredConfig(name string, value *string) (ignored bool, err error) {
	maxValue, ignored := ignoredConfigs[name]
	if !ignored || value == nil {
		return ignored, nil
	}
	n, err := strconv.ParseFloat(*value, 64)
	switch *value {
	case "false":
		n, err = 0, nil
	case "true":
		n, err = 1, nil
	}
	switch {
	case err != nil || n < 0:
		return true, fmt.Errorf("%s is %q; it must be a number", name, *value)
	case n > maxValue:
		return true, fmt.Errorf("%s is %s; Samsa's topics have at most %s", name, *value, strconv.FormatFloat(maxValue, 'f', -1, 64))
	}
	return true, nil
}
