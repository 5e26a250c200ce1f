package partition

import "time"

// UseDefault makes Client.AlterTopic return Retention, RetentionBytes or TombstoneRetention to its default.
const UseDefault = -2

// TopicDefaults marks the settings of a [TopicConfig] that nobody has chosen. It repeats their values,
// so that assigning another value to a setting makes it a choice.
type TopicDefaults struct {
	Retention      time.Duration `json:",omitzero"`
	RetentionBytes int64         `json:",omitzero"`
	KeyHash        KeyHash       `json:",omitzero"`
}

// A settingSet is a set of the settings in [TopicDefaults]. Its bits are stored.
type settingSet uint8

const (
	retentionSetting settingSet = 1 << iota
	retentionBytesSetting
	keyHashSetting

	allSettings = retentionSetting | retentionBytesSetting | keyHashSetting
)

// equalSettings returns the settings of c that are not zero, and have the value in d.
func (c TopicConfig) equalSettings(d TopicDefaults) (set settingSet) {
	if c.Retention != 0 && c.Retention == d.Retention {
		set |= retentionSetting
	}
	if c.RetentionBytes != 0 && c.RetentionBytes == d.RetentionBytes {
		set |= retentionBytesSetting
	}
	if c.KeyHash != 0 && c.KeyHash == d.KeyHash {
		set |= keyHashSetting
	}
	return set
}

func (c TopicConfig) markedSettings() settingSet { return c.equalSettings(c.Defaults) }

// withMarks returns c with exactly the given settings marked as defaults.
func (c TopicConfig) withMarks(set settingSet) TopicConfig {
	c.Defaults = TopicDefaults{}
	if set&retentionSetting != 0 {
		c.Defaults.Retention = c.Retention
	}
	if set&retentionBytesSetting != 0 {
		c.Defaults.RetentionBytes = c.RetentionBytes
	}
	if set&keyHashSetting != 0 {
		c.Defaults.KeyHash = c.KeyHash
	}
	return c
}

// WithoutChoices returns c as it counts where only values are stored: below [LevelOfChoices], and in
// Apache Kafka. Each value that can be a default is then marked as one.
func (c TopicConfig) WithoutChoices() TopicConfig {
	onDisk := TopicDefaults{Retention: defaultRetention, RetentionBytes: -1, KeyHash: c.KeyHash}
	inMemory := TopicDefaults{RetentionBytes: defaultInMemoryRetentionBytes}
	return c.withMarks(c.equalSettings(onDisk) | c.equalSettings(inMemory))
}

// hasChoices reports whether the marks of c do not follow from its values.
func (c TopicConfig) hasChoices() bool {
	return c.markedSettings() != c.WithoutChoices().markedSettings()
}

// KeepingChoicesOf returns c with the marks of before for all values that both share. It is for a
// change whose sender knows only values.
func (c TopicConfig) KeepingChoicesOf(before TopicConfig) TopicConfig {
	unchanged := c.equalSettings(before.withMarks(allSettings).Defaults)
	return c.withMarks((before.markedSettings() & unchanged) | (c.markedSettings() &^ unchanged))
}

// WithKeyHashOf returns c with the KeyHash of source, which is a choice only if it is one there.
func (c TopicConfig) WithKeyHashOf(source TopicConfig) TopicConfig {
	c.KeyHash = source.KeyHash
	c.Defaults.KeyHash = source.Defaults.KeyHash
	return c
}

// HasDefaultRetention reports whether Retention is the default of seven days, which waits for handlers.
func (c TopicConfig) HasDefaultRetention() bool {
	return c.Retention == defaultRetention && c.Defaults.Retention == c.Retention
}

// HasDefaultSize reports whether the topic is not compacted, and RetentionBytes is 256 MiB as the
// default of in-memory brokers. Such a topic retains less when a broker's memory is full.
func (c TopicConfig) HasDefaultSize() bool {
	return c.RetentionBytes == defaultInMemoryRetentionBytes && c.Defaults.RetentionBytes == c.RetentionBytes && !c.Compact
}

// Limits holds the settings by which a topic deletes records and tombstones. A zero field is absent.
type Limits struct {
	Retention          time.Duration
	RetentionBytes     int64
	TombstoneRetention time.Duration
}

// HardLimits returns the limits that change sets and that would then delete from the topic c without
// waiting for handlers.
func (c TopicConfig) HardLimits(change TopicConfig) (l Limits) {
	compacts := c.Compact || change.Compact || change.CompactAndDelete
	if !compacts || c.CompactAndDelete || change.CompactAndDelete {
		if !change.HasDefaultRetention() {
			l.Retention = max(change.Retention, 0)
		}
		if !change.HasDefaultSize() {
			l.RetentionBytes = max(change.RetentionBytes, 0)
		}
	}
	if compacts {
		l.TombstoneRetention = max(change.TombstoneRetention, 0)
	}
	return l
}

// EndedHolds returns those [TopicConfig.HardLimits] that replace a default which waits for handlers.
func (c TopicConfig) EndedHolds(change TopicConfig) Limits {
	l := c.HardLimits(change)
	if !c.HasDefaultRetention() {
		l.Retention = 0
	}
	if !c.HasDefaultSize() {
		l.RetentionBytes = 0
	}
	if c.TombstoneRetention != 0 {
		l.TombstoneRetention = 0
	}
	return l
}

// ZeroResetFields returns c with zero in each field that is [UseDefault] in change.
func (c TopicConfig) ZeroResetFields(change TopicConfig) TopicConfig {
	if change.Retention == UseDefault {
		c.Retention = 0
	}
	if change.RetentionBytes == UseDefault {
		c.RetentionBytes = 0
	}
	if change.TombstoneRetention == UseDefault {
		c.TombstoneRetention = 0
	}
	return c
}

// CheckNoUseDefault fails if a field is [UseDefault]. For an existing topic, that could mean either "change nothing"
// or "return to the default".
func (c TopicConfig) CheckNoUseDefault() error {
	if c.ZeroResetFields(c) != c {
		return &Error{Code: InvalidTopic, Text: "UseDefault is only for Client.AlterTopic; leave the setting zero"}
	}
	return nil
}
