package remote

import (
	"maps"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// Names of Kafka topic configs.
const (
	configCleanupPolicy   = "cleanup.policy"
	configRetentionMs     = "retention.ms"
	configRetentionBytes  = "retention.bytes"
	configSegmentBytes    = "segment.bytes"
	configMaxMessageBytes = "max.message.bytes"
	configMinISR          = "min.insync.replicas"

	configTimestampType     = "message.timestamp.type"
	configMaxTimestampAge   = "message.timestamp.before.max.ms"
	configMaxTimestampAhead = "message.timestamp.after.max.ms"

	configSegmentMs        = "segment.ms"
	configMinCompactionLag = "min.compaction.lag.ms"
	configMaxCompactionLag = "max.compaction.lag.ms"
	configDeleteRetention  = "delete.retention.ms"
)

const logAppendTime = "LogAppendTime" // a value of configTimestampType

// unlimitedMillis represents "no limit" in a Kafka config. Unlike math.MaxInt64, it does not
// overflow when a broker adds the current time to it.
const unlimitedMillis = math.MaxInt64 / 2

// toKafkaTopicConfigs converts a complete Samsa topic configuration to Kafka topic configs.
func toKafkaTopicConfigs(c partition.TopicConfig) map[string]string {
	number := func(n int64) string { return strconv.FormatInt(n, 10) }
	all := map[string]string{
		configCleanupPolicy:   "delete",
		configRetentionMs:     "-1",
		configRetentionBytes:  number(c.RetentionBytes),
		configSegmentBytes:    number(c.SegmentBytes),
		configMaxMessageBytes: strconv.Itoa(c.MaxBatchBytes),
		configMinISR:          strconv.Itoa(c.MinISR),
	}
	if c.Compact {
		all[configCleanupPolicy] = "compact"
	}
	if c.Retention >= 0 {
		all[configRetentionMs] = number(c.Retention.Milliseconds())
	}
	if c.LogAppendTime {
		all[configTimestampType] = logAppendTime
	}
	writeCleanupConfigs(all, c)
	writeDurations(all, timestampDurationFields(&c))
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
		MinISR:         int(number(configMinISR, 1)),
		Retention:      -1,
		RetentionBytes: number(configRetentionBytes, -1),
		SegmentBytes:   number(configSegmentBytes, 1<<30),
		MaxBatchBytes:  int(number(configMaxMessageBytes, 1<<20)),
		Compact:        strings.Contains(kafka[configCleanupPolicy], "compact"),
		Durability:     partition.Unsynced,
		LogAppendTime:  kafka[configTimestampType] == logAppendTime,
		KeyHash:        partition.Murmur2,
	}
	if ms := number(configRetentionMs, (7 * 24 * time.Hour).Milliseconds()); ms >= 0 && ms <= math.MaxInt64/int64(time.Millisecond) {
		c.Retention = time.Duration(ms) * time.Millisecond
	}
	if policy, known := kafka[configCleanupPolicy]; known && policy == "" { // Kafka then ignores both limits
		c.Retention, c.RetentionBytes = -1, -1
	}
	readCleanupConfigs(&c, kafka)
	readDurations(timestampDurationFields(&c), kafka)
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

// timestampDurationFields returns pointers to the timestamp limits of c, by Kafka config name.
func timestampDurationFields(c *partition.TopicConfig) map[string]*time.Duration {
	return map[string]*time.Duration{configMaxTimestampAge: &c.MaxTimestampAge, configMaxTimestampAhead: &c.MaxTimestampAhead}
}

// cleanupDurationFields returns pointers to the segment and compaction durations of c, by Kafka
// config name.
func cleanupDurationFields(c *partition.TopicConfig) map[string]*time.Duration {
	return map[string]*time.Duration{
		configSegmentMs: &c.SegmentAge, configMinCompactionLag: &c.MinCompactionLag,
		configMaxCompactionLag: &c.MaxCompactionLag, configDeleteRetention: &c.TombstoneRetention,
	}
}

// writeCleanupConfigs adds the lifecycle settings of c to a map of Kafka configs.
func writeCleanupConfigs(kafka map[string]string, c partition.TopicConfig) {
	writeDurations(kafka, cleanupDurationFields(&c))
	if c.CompactAndDelete {
		kafka[configCleanupPolicy] = "compact,delete"
	}
}

// readCleanupConfigs is the inverse of writeCleanupConfigs.
func readCleanupConfigs(c *partition.TopicConfig, kafka map[string]string) {
	readDurations(cleanupDurationFields(c), kafka)
	c.CompactAndDelete = c.Compact && strings.Contains(kafka[configCleanupPolicy], "delete")
}

// writeDurations adds optional durations to a map of Kafka configs. It omits those that are zero, so
// that Kafka's defaults apply.
func writeDurations(kafka map[string]string, fields map[string]*time.Duration) {
	for name, d := range fields {
		switch {
		case *d > 0:
			kafka[name] = strconv.FormatInt(d.Milliseconds(), 10)
		case *d < 0 && name == configMinCompactionLag:
			kafka[name] = "0"
		case *d < 0:
			kafka[name] = strconv.FormatInt(unlimitedMillis, 10)
		}
	}
}

// readDurations is the inverse of writeDurations.
func readDurations(fields map[string]*time.Duration, kafka map[string]string) {
	const longest = math.MaxInt64 / int64(time.Millisecond)
	for name, d := range fields {
		switch ms, err := strconv.ParseInt(kafka[name], 10, 64); {
		case err != nil, ms == 0 && name == configMinCompactionLag:
		case ms > longest && name != configMinCompactionLag:
			*d = -1
		default:
			*d = time.Duration(min(max(ms, 1), longest)) * time.Millisecond
		}
	}
}

// validateCleanupConfigs validates only the optional durations of c, because Kafka's other limits are
// wider than Samsa's.
func validateCleanupConfigs(c partition.TopicConfig) error {
	return partition.TopicConfig{
		Name: "any", SegmentAge: c.SegmentAge, MinCompactionLag: c.MinCompactionLag,
		MaxCompactionLag: c.MaxCompactionLag, TombstoneRetention: c.TombstoneRetention,
		MaxTimestampAge: c.MaxTimestampAge, MaxTimestampAhead: c.MaxTimestampAhead,
	}.WithDefaults(1, false).Validate()
}

// truncateToMillis truncates the durations of c to Kafka's millisecond precision, so that they
// match when they are read back.
func truncateToMillis(c partition.TopicConfig) partition.TopicConfig {
	fields := cleanupDurationFields(&c)
	maps.Copy(fields, timestampDurationFields(&c))
	fields[configRetentionMs] = &c.Retention
	for _, d := range fields {
		if *d > time.Millisecond {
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
		if kafka[configRetentionMs] != "" && c.Retention > 0 && (!c.Compact || c.CompactAndDelete) && !c.LogAppendTime {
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
