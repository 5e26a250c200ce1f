package partition

import (
	"math"
	"time"
)

// topicSettings has a row for each setting of [TopicConfig], grouped by the metadata level that
// introduced it. Validate, Level, Matches, Mismatch and With are derived from it, and report problems
// in its order.
//
// The encodings are not derived from it, because a released layout never changes.
var topicSettings = []settingGroup{
	{level: 1, checkCombination: checkReplicatedDurability, settings: []anySetting{
		setting[string]{
			name:   "Name",
			field:  func(c *TopicConfig) *string { return &c.Name },
			check:  checkTopicName,
			remedy: immutable[string],
		},
		setting[int]{
			name:   "Partitions",
			field:  func(c *TopicConfig) *int { return &c.Partitions },
			check:  inRange(1, maxPartitions),
			remedy: byDirection(remedyAddPartitions, remedyCannotShrink),
		},
		setting[int]{
			name:   "Replicas",
			field:  func(c *TopicConfig) *int { return &c.Replicas },
			check:  inRange(1, MaxReplicas),
			remedy: func(_, _ int) string { return remedyReassign },
		},
		setting[int]{
			name:  "MinISR",
			field: func(c *TopicConfig) *int { return &c.MinISR },
			check: checkMinISR,
		},
		setting[time.Duration]{
			name:  "Retention",
			field: func(c *TopicConfig) *time.Duration { return &c.Retention },
			check: atLeast(time.Millisecond, "ever"),
		},
		setting[int64]{
			name:  "RetentionBytes",
			field: func(c *TopicConfig) *int64 { return &c.RetentionBytes },
			check: atLeast[int64](1, "no limit"),
		},
		setting[int64]{
			name:   "SegmentBytes",
			field:  func(c *TopicConfig) *int64 { return &c.SegmentBytes },
			check:  inRange[int64](minSegmentBytes, maxSegmentBytes),
			remedy: immutable[int64],
		},
		setting[int]{
			name:  "MaxBatchBytes",
			field: func(c *TopicConfig) *int { return &c.MaxBatchBytes },
			check: inRange(minBatchBytes, LargestBatch),
			// A lower limit would reject the batches that producers have already built.
			remedy: byDirection(remedyAlterTopic, remedyCannotLower),
		},
		setting[bool]{
			name:  "Compact",
			field: func(c *TopicConfig) *bool { return &c.Compact },
		},
		setting[Durability]{
			name:   "Durability",
			field:  func(c *TopicConfig) *Durability { return &c.Durability },
			check:  checkDurability,
			remedy: immutable[Durability],
		},
	}},
	{level: levelOfKeyHash, settings: []anySetting{
		setting[KeyHash]{
			name:   "KeyHash",
			field:  func(c *TopicConfig) *KeyHash { return &c.KeyHash },
			check:  checkKeyHash,
			remedy: immutable[KeyHash],
		},
	}},
	{level: levelOfCleanupSettings, checkCombination: checkCompactionLags, settings: []anySetting{
		setting[time.Duration]{
			name:      "SegmentAge",
			field:     func(c *TopicConfig) *time.Duration { return &c.SegmentAge },
			zeroMeans: fixedDuration(-1),
			check:     atLeast(time.Millisecond, "the default"),
		},
		setting[time.Duration]{
			name:      "MinCompactionLag",
			field:     func(c *TopicConfig) *time.Duration { return &c.MinCompactionLag },
			zeroMeans: fixedDuration(-1),
			check:     atLeast(time.Millisecond, "none"),
		},
		setting[time.Duration]{
			name:      "MaxCompactionLag",
			field:     func(c *TopicConfig) *time.Duration { return &c.MaxCompactionLag },
			zeroMeans: impliedMaxCompactionLag,
			check:     atLeast(time.Millisecond, "no limit"),
		},
		setting[time.Duration]{
			name:      "TombstoneRetention",
			field:     func(c *TopicConfig) *time.Duration { return &c.TombstoneRetention },
			zeroMeans: fixedDuration(DefaultTombstoneRetention),
			check:     atLeast(time.Millisecond, "ever"),
		},
		setting[bool]{
			name:  "CompactAndDelete",
			field: func(c *TopicConfig) *bool { return &c.CompactAndDelete },
		},
	}},
	{level: levelOfKafkaConfigs, settings: []anySetting{
		setting[bool]{
			name:  "LogAppendTime",
			field: func(c *TopicConfig) *bool { return &c.LogAppendTime },
		},
		setting[time.Duration]{
			name:      "MaxTimestampAge",
			field:     func(c *TopicConfig) *time.Duration { return &c.MaxTimestampAge },
			zeroMeans: fixedDuration(-1),
			check:     atLeast(time.Millisecond, "no limit"),
		},
		setting[time.Duration]{
			name:      "MaxTimestampAhead",
			field:     func(c *TopicConfig) *time.Duration { return &c.MaxTimestampAhead },
			zeroMeans: fixedDuration(MaxAhead),
			check:     atLeast(time.Millisecond, "no limit"),
		},
	}},
	{level: levelOfKeyHistory, checkCombination: checkKeyHistory, settings: []anySetting{
		setting[bool]{
			name:   "KeyHistory",
			field:  func(c *TopicConfig) *bool { return &c.KeyHistory },
			remedy: func(_, _ bool) string { return remedyAlterUnused },
		},
	}},
}

// A settingGroup holds the settings that must stay zero below a metadata level.
type settingGroup struct {
	level    int32
	settings []anySetting
	// checkCombination, if set, rejects values that are valid separately but not together.
	checkCombination func(c *TopicConfig) error
}

// A setting describes one field of [TopicConfig].
type setting[T comparable] struct {
	name  string
	field func(c *TopicConfig) *T
	// zeroMeans returns the default of a field that is stored as zero, so that a topic which omits it
	// needs no newer level. It is nil if [TopicConfig.WithDefaults] fills in the field, or if zero is
	// an ordinary value.
	zeroMeans func(c *TopicConfig) T
	// check validates the field. If it is nil, every value is valid.
	check valueCheck[T]
	// remedy says how to change the field of an existing topic, or why that is impossible. If it is
	// nil, Client.AlterTopic can make every change.
	remedy func(have, want T) string
}

// anySetting is a [setting] of any type.
type anySetting interface {
	// isSet reports whether the field is non-zero.
	isSet(c *TopicConfig) bool
	validate(c *TopicConfig) error
	// diff reports whether want sets the field to a value other than the one in effect in have.
	diff(have, want *TopicConfig) (configDiff, bool)
	copyIfSet(dst, src *TopicConfig)
}

func (s setting[T]) isSet(c *TopicConfig) bool {
	var zero T
	return *s.field(c) != zero
}

// effective returns the field's value, or the default that its zero stands for.
func (s setting[T]) effective(c *TopicConfig) T {
	if s.zeroMeans != nil && !s.isSet(c) {
		return s.zeroMeans(c)
	}
	return *s.field(c)
}

func (s setting[T]) validate(c *TopicConfig) error {
	if s.check == nil {
		return nil
	}
	return s.check(s.name, s.effective(c), c)
}

func (s setting[T]) diff(have, want *TopicConfig) (configDiff, bool) {
	from, to := s.effective(have), *s.field(want)
	if !s.isSet(want) || from == to {
		return configDiff{}, false
	}
	d := configDiff{field: s.name, have: from, want: to, remedy: remedyAlterTopic}
	if s.remedy != nil {
		d.remedy = s.remedy(from, to)
	}
	if d.remedy == remedyAddPartitions && have.KeyHistory {
		d.remedy = remedyFixedByKeys
	}
	if d.remedy == remedyAddPartitions && have.Compact {
		d.remedy = remedyAddUnused
	}
	return d, true
}

func (s setting[T]) copyIfSet(dst, src *TopicConfig) {
	if s.isSet(src) {
		*s.field(dst) = *s.field(src)
	}
}

func fixedDuration(d time.Duration) func(*TopicConfig) time.Duration {
	return func(*TopicConfig) time.Duration { return d }
}

// impliedMaxCompactionLag returns MinCompactionLag plus one day, or the longest duration if that sum
// would overflow.
func impliedMaxCompactionLag(c *TopicConfig) time.Duration {
	minLag := min(max(c.MinCompactionLag, 0), math.MaxInt64-DefaultMaxCompactionLag)
	return minLag + DefaultMaxCompactionLag
}
