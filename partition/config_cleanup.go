package partition

import (
	"cmp"
	"fmt"
	"math"
	"time"
)

// Defaults for the zero values of the [TopicConfig] cleanup settings. Unlike the other defaults,
// they are not stored with the topic, so a topic without cleanup settings does not require
// [LevelOfCleanupSettings].
const (
	DefaultMaxCompactionLag   = 24 * time.Hour
	DefaultTombstoneRetention = 24 * time.Hour
)

// Level returns the lowest metadata level at which a topic can have this configuration.
func (c TopicConfig) Level() int32 {
	switch {
	case c.hasTimestampSettings():
		return LevelOfKafkaConfigs
	case c.hasCleanupSettings():
		return LevelOfCleanupSettings
	case c.KeyHash != XXHash64:
		return LevelOfKeyHash
	}
	return 1
}

// hasCleanupSettings reports whether any cleanup setting is set. These settings control segment
// rolling and compaction, and were added in [LevelOfCleanupSettings].
func (c TopicConfig) hasCleanupSettings() bool {
	return c.SegmentAge != 0 || c.MinCompactionLag != 0 || c.MaxCompactionLag != 0 || c.TombstoneRetention != 0 || c.CompactAndDelete
}

// withCleanupDefaults replaces zero cleanup settings by their explicit equivalents.
func (c TopicConfig) withCleanupDefaults() TopicConfig {
	c.SegmentAge = cmp.Or(c.SegmentAge, -1)
	minLag := min(max(c.MinCompactionLag, 0), math.MaxInt64-DefaultMaxCompactionLag)
	c.MinCompactionLag = cmp.Or(c.MinCompactionLag, -1)
	c.MaxCompactionLag = cmp.Or(c.MaxCompactionLag, minLag+DefaultMaxCompactionLag)
	c.TombstoneRetention = cmp.Or(c.TombstoneRetention, DefaultTombstoneRetention)
	return c
}

func (c TopicConfig) validateCleanupSettings() []error {
	errs := appendIfInvalidDuration(nil, "SegmentAge", c.SegmentAge, "the default")
	errs = appendIfInvalidDuration(errs, "MinCompactionLag", c.MinCompactionLag, "none")
	errs = appendIfInvalidDuration(errs, "MaxCompactionLag", c.MaxCompactionLag, "no limit")
	errs = appendIfInvalidDuration(errs, "TombstoneRetention", c.TombstoneRetention, "ever")
	if c.MaxCompactionLag > 0 && c.MaxCompactionLag < c.MinCompactionLag {
		errs = append(errs, fmt.Errorf("MaxCompactionLag is %v; it must be at least MinCompactionLag, which is %v", c.MaxCompactionLag, c.MinCompactionLag))
	}
	return errs
}

// appendIfInvalidDuration validates an optional duration. minusOne is the meaning of -1.
func appendIfInvalidDuration(errs []error, field string, d time.Duration, minusOne string) []error {
	if d != 0 && d != -1 && d < time.Millisecond {
		return append(errs, fmt.Errorf("%s is %v; it may be 1ms or more, or -1 for %s", field, d, minusOne))
	}
	return errs
}
