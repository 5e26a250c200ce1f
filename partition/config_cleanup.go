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
	var errs []error
	check := func(field string, d time.Duration, minusOne string) {
		if d != 0 && d != -1 && d < time.Millisecond {
			errs = append(errs, fmt.Errorf("%s is %v; it may be 1ms or more, or -1 for %s", field, d, minusOne))
		}
	}
	check("SegmentAge", c.SegmentAge, "the default")
	check("MinCompactionLag", c.MinCompactionLag, "none")
	check("MaxCompactionLag", c.MaxCompactionLag, "no limit")
	check("TombstoneRetention", c.TombstoneRetention, "ever")
	if c.MaxCompactionLag > 0 && c.MaxCompactionLag < c.MinCompactionLag {
		errs = append(errs, fmt.Errorf("MaxCompactionLag is %v; it must be at least MinCompactionLag, which is %v", c.MaxCompactionLag, c.MinCompactionLag))
	}
	return errs
}
