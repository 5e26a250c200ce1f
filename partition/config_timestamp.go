package partition

import "cmp"

// hasTimestampSettings reports whether any timestamp setting is set. These settings were added in
// [LevelOfKafkaConfigs].
func (c TopicConfig) hasTimestampSettings() bool {
	return c.LogAppendTime || c.MaxTimestampAge != 0 || c.MaxTimestampAhead != 0
}

// withTimestampDefaults replaces zero timestamp settings by their explicit equivalents.
func (c TopicConfig) withTimestampDefaults() TopicConfig {
	c.MaxTimestampAge = cmp.Or(c.MaxTimestampAge, -1)
	c.MaxTimestampAhead = cmp.Or(c.MaxTimestampAhead, MaxAhead)
	return c
}

func (c TopicConfig) validateTimestampSettings() []error {
	errs := appendIfInvalidDuration(nil, "MaxTimestampAge", c.MaxTimestampAge, "no limit")
	return appendIfInvalidDuration(errs, "MaxTimestampAhead", c.MaxTimestampAhead, "no limit")
}
