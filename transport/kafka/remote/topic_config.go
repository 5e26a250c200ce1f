package remote

import (
	"math"
	"strconv"
	"time"

	"github.com/samsalog/samsa/internal/kafka/topicconfig"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// optionalDurations lists the configs that are left to Kafka's defaults if their field is zero.
var optionalDurations = []string{
	topicconfig.MaxTimestampAge, topicconfig.MaxTimestampAhead, topicconfig.SegmentMs,
	topicconfig.MinCompactionLag, topicconfig.MaxCompactionLag, topicconfig.DeleteRetention,
}

// translatedConfigs lists all configs that toSamsaTopicConfig reads.
var translatedConfigs = append([]string{
	topicconfig.CleanupPolicy, topicconfig.RetentionMs, topicconfig.RetentionBytes, topicconfig.SegmentBytes,
	topicconfig.MaxMessageBytes, topicconfig.MinISR, topicconfig.TimestampType,
}, optionalDurations...)

// unlimitedMillis represents "no limit" in a Kafka config. Unlike math.MaxInt64, it does not
// overflow when a broker adds the current time to it.
const unlimitedMillis = math.MaxInt64 / 2

// toKafkaTopicConfigs converts a complete Samsa topic configuration to Kafka topic configs.
func toKafkaTopicConfigs(c partition.TopicConfig) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	all := map[string]string{
		topicconfig.CleanupPolicy:   topicconfig.FormatCleanupPolicy(c),
		topicconfig.RetentionMs:     "-1",
		topicconfig.RetentionBytes:  number(c.RetentionBytes),
		topicconfig.SegmentBytes:    number(c.SegmentBytes),
		topicconfig.MaxMessageBytes: strconv.Itoa(c.MaxBatchBytes),
		topicconfig.MinISR:          strconv.Itoa(c.MinISR),
	}
	if c.Retention >= 0 {
		all[topicconfig.RetentionMs] = number(c.Retention.Milliseconds())
	}
	if c.LogAppendTime {
		all[topicconfig.TimestampType] = topicconfig.LogAppendTime
	}
	writeOptionalDurations(all, c)
	return all
}

// toSamsaTopicConfig converts Kafka topic configs to a Samsa topic configuration. Missing entries are
// assumed to have Kafka's defaults.
func toSamsaTopicConfig(kafka map[string]string) partition.TopicConfig {
	number := func(name string, fallback int64) int64 {
		if n, err := strconv.ParseInt(kafka[name], 10, 64); err == nil {
			return n
		}
		return fallback
	}
	c := partition.TopicConfig{
		MinISR:         int(number(topicconfig.MinISR, 1)),
		Retention:      -1,
		RetentionBytes: number(topicconfig.RetentionBytes, -1),
		SegmentBytes:   number(topicconfig.SegmentBytes, 1<<30),
		MaxBatchBytes:  int(number(topicconfig.MaxMessageBytes, 1<<20)),
		Durability:     partition.Unsynced,
		LogAppendTime:  kafka[topicconfig.TimestampType] == topicconfig.LogAppendTime,
		KeyHash:        partition.Murmur2,
	}
	c.Compact, c.CompactAndDelete = topicconfig.ParseCleanupPolicy(kafka[topicconfig.CleanupPolicy])
	if ms := number(topicconfig.RetentionMs, (7 * 24 * time.Hour).Milliseconds()); ms >= 0 && ms <= topicconfig.MaxMillis {
		c.Retention = time.Duration(ms) * time.Millisecond
	}
	if policy, known := kafka[topicconfig.CleanupPolicy]; known && policy == "" { // Kafka then ignores both limits
		c.Retention, c.RetentionBytes = -1, -1
	}
	readOptionalDurations(&c, kafka)
	// The defaults are zero, as in a Samsa topic. A copy of the configuration then needs no newer
	// metadata level than necessary.
	if c.MaxTimestampAge == -1 {
		c.MaxTimestampAge = 0
	}
	if c.MaxTimestampAhead == partition.MaxAhead {
		c.MaxTimestampAhead = 0
	}
	return c
}

// writeOptionalDurations adds the non-zero optional durations of c to a map of Kafka configs.
func writeOptionalDurations(kafka map[string]string, c partition.TopicConfig) {
	for _, name := range optionalDurations {
		switch d := *topicconfig.DurationField(&c, name); {
		case d > 0:
			kafka[name] = strconv.FormatInt(d.Milliseconds(), 10)
		case d < 0 && name == topicconfig.MinCompactionLag:
			kafka[name] = "0"
		case d < 0:
			kafka[name] = strconv.FormatInt(unlimitedMillis, 10)
		}
	}
}

// readOptionalDurations is the inverse of writeOptionalDurations.
func readOptionalDurations(c *partition.TopicConfig, kafka map[string]string) {
	for _, name := range optionalDurations {
		d := topicconfig.DurationField(c, name)
		switch ms, err := strconv.ParseInt(kafka[name], 10, 64); {
		case err != nil, ms == 0 && name == topicconfig.MinCompactionLag:
		case ms > topicconfig.MaxMillis && name != topicconfig.MinCompactionLag:
			*d = -1
		default:
			*d = time.Duration(min(max(ms, 1), topicconfig.MaxMillis)) * time.Millisecond
		}
	}
}

// validateOptionalDurations ignores the other fields of c, because Kafka's limits for them are wider
// than Samsa's.
func validateOptionalDurations(c partition.TopicConfig) error {
	subset := partition.TopicConfig{Name: "any"}.WithDefaults(1, false)
	for _, name := range optionalDurations {
		*topicconfig.DurationField(&subset, name) = *topicconfig.DurationField(&c, name)
	}
	return subset.Validate()
}

// truncateToMillis truncates the durations of c to Kafka's millisecond precision, so that they
// match when they are read back.
func truncateToMillis(c partition.TopicConfig) partition.TopicConfig {
	for _, name := range translatedConfigs {
		if d := topicconfig.DurationField(&c, name); d != nil && *d > time.Millisecond {
			*d = d.Truncate(time.Millisecond)
		}
	}
	return c
}

// timestampRetentionByTopic returns the retention, by topic name, of the topics from which Kafka is
// known to delete records based on producer timestamps.
func timestampRetentionByTopic(configs map[string]map[string]string) map[string]time.Duration {
	all := make(map[string]time.Duration)
	for name, kafka := range configs {
		c := toSamsaTopicConfig(kafka)
		if kafka[topicconfig.RetentionMs] != "" && c.Retention > 0 && (!c.Compact || c.CompactAndDelete) && !c.LogAppendTime {
			all[name] = c.Retention
		}
	}
	return all
}

// isBatchExpired reports whether Kafka could delete a batch immediately after acknowledging it.
// Kafka expires a segment by its largest timestamp, and uses the file's modification time only if
// no record has a timestamp.
func (mc *metadataCache) isBatchExpired(topic string, b log.Batch, now time.Time) bool {
	mc.mu.Lock()
	retention, expires := mc.retentionByTopic[topic]
	mc.mu.Unlock()
	return expires && len(b) >= log.BatchOverhead && b.MaxTimestamp() >= 0 && b.MaxTimestamp() < now.Add(-retention).UnixMilli()
}
