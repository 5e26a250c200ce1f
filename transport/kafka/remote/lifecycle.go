package remote

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// unlimitedMillis stands for "no limit". Unlike the largest number, it does not overflow if a broker
// adds the current time.
const unlimitedMillis = math.MaxInt64 / 2

// lifecycleFields returns the lifecycle durations of c by Kafka's names.
func lifecycleFields(c *partition.TopicConfig) map[string]*time.Duration {
	return map[string]*time.Duration{
		segmentAge: &c.SegmentAge, minCompactionLag: &c.MinCompactionLag,
		maxCompactionLag: &c.MaxCompactionLag, tombstoneRetention: &c.TombstoneRetention,
	}
}

// writeLifecycle adds the lifecycle settings of c to a configuration. Zero leaves Kafka's default.
func writeLifecycle(kafka map[string]string, c partition.TopicConfig) {
	for name, d := range lifecycleFields(&c) {
		switch {
		case *d > 0:
			kafka[name] = strconv.FormatInt(d.Milliseconds(), 10)
		case *d < 0 && name == minCompactionLag:
			kafka[name] = "0"
		case *d < 0:
			kafka[name] = strconv.FormatInt(unlimitedMillis, 10)
		}
	}
	if c.CompactAndDelete {
		kafka[cleanupPolicy] = "compact,delete"
	}
}

// readLifecycle is the inverse of writeLifecycle.
func readLifecycle(c *partition.TopicConfig, kafka map[string]string) {
	const longest = math.MaxInt64 / int64(time.Millisecond)
	for name, d := range lifecycleFields(c) {
		switch ms, err := strconv.ParseInt(kafka[name], 10, 64); {
		case err != nil, ms == 0 && name == minCompactionLag:
		case ms > longest && name != minCompactionLag:
			*d = -1
		default:
			*d = time.Duration(min(max(ms, 1), longest)) * time.Millisecond
		}
	}
	c.CompactAndDelete = c.Compact && strings.Contains(kafka[cleanupPolicy], "delete")
}

// validLifecycle validates only the lifecycle settings of c, because Kafka's other limits are wider than Samsa's.
func validLifecycle(c partition.TopicConfig) error {
	return partition.TopicConfig{
		Name: "any", SegmentAge: c.SegmentAge, MinCompactionLag: c.MinCompactionLag,
		MaxCompactionLag: c.MaxCompactionLag, TombstoneRetention: c.TombstoneRetention,
	}.WithDefaults(1, false).Validate()
}

// inMillis truncates the durations of c as Kafka stores them, so that they match when they are read back.
func inMillis(c partition.TopicConfig) partition.TopicConfig {
	fields := lifecycleFields(&c)
	fields[retentionTime] = &c.Retention
	for _, d := range fields {
		if *d > time.Millisecond {
			*d = d.Truncate(time.Millisecond)
		}
	}
	return c
}

// expiries returns the retention of the topics that Kafka is known to delete by their producers' timestamps.
func expiries(configs map[string]map[string]string) map[string]time.Duration {
	all := make(map[string]time.Duration)
	for name, kafka := range configs {
		c := configOf(kafka)
		if kafka[retentionTime] != "" && c.Retention > 0 && (!c.Compact || c.CompactAndDelete) && kafka[timestampType] != "LogAppendTime" {
			all[name] = c.Retention
		}
	}
	return all
}

// expired reports whether Kafka may delete a batch as soon as it has acknowledged it. Kafka deletes
// a segment by its latest timestamp, and by its file's time only if no record has a timestamp.
func (v *view) expired(topic string, b log.Batch, now time.Time) bool {
	v.mu.Lock()
	keep, expires := v.expiries[topic]
	v.mu.Unlock()
	return expires && len(b) >= log.BatchOverhead && b.MaxTimestamp() >= 0 && b.MaxTimestamp() < now.Add(-keep).UnixMilli()
}
