package topicconfig

import (
	"math"
	"strings"
	"time"

	"github.com/samsalog/samsa/partition"
)

// This file says which field of a TopicConfig each of Kafka's configs stands for. The module
// transport/kafka/remote shares it. Defaults and limits are not shared: a listener applies Samsa's,
// and a client of Kafka applies Kafka's.

// The names of the configs that have a field in a TopicConfig.
const (
	CleanupPolicy     = "cleanup.policy"
	RetentionMs       = "retention.ms"
	RetentionBytes    = "retention.bytes"
	SegmentBytes      = "segment.bytes"
	SegmentMs         = "segment.ms"
	MinCompactionLag  = "min.compaction.lag.ms"
	MaxCompactionLag  = "max.compaction.lag.ms"
	DeleteRetention   = "delete.retention.ms"
	MaxMessageBytes   = "max.message.bytes"
	MinISR            = "min.insync.replicas"
	TimestampType     = "message.timestamp.type"
	MaxTimestampAge   = "message.timestamp.before.max.ms"
	MaxTimestampAhead = "message.timestamp.after.max.ms"
)

// LogAppendTime is the value of [TimestampType] that sets TopicConfig.LogAppendTime.
const LogAppendTime = "LogAppendTime"

// MaxMillis is the longest time that a Duration holds, about 292 years.
const MaxMillis = math.MaxInt64 / int64(time.Millisecond)

// DurationField returns the field of c that holds the named config, or nil if that config is not a
// duration.
func DurationField(c *partition.TopicConfig, name string) *time.Duration {
	switch name {
	case RetentionMs:
		return &c.Retention
	case SegmentMs:
		return &c.SegmentAge
	case MinCompactionLag:
		return &c.MinCompactionLag
	case MaxCompactionLag:
		return &c.MaxCompactionLag
	case DeleteRetention:
		return &c.TombstoneRetention
	case MaxTimestampAge:
		return &c.MaxTimestampAge
	case MaxTimestampAhead:
		return &c.MaxTimestampAhead
	}
	return nil
}

// FormatCleanupPolicy returns the value of [CleanupPolicy] for c.
func FormatCleanupPolicy(c partition.TopicConfig) string {
	switch {
	case c.CompactAndDelete:
		return "compact,delete"
	case c.Compact:
		return "compact"
	}
	return "delete"
}

// ParseCleanupPolicy returns the fields of a TopicConfig for a value of [CleanupPolicy].
func ParseCleanupPolicy(value string) (compact, compactAndDelete bool) {
	compact = strings.Contains(value, "compact")
	return compact, compact && strings.Contains(value, "delete")
}
