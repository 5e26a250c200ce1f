package partition

import (
	"cmp"
	"fmt"
)

// Remedies that error messages give for a field that differs.
const (
	remedyAlterTopic    = "change it with Client.AlterTopic"
	remedyReassign      = "change it with Client.Reassign, one partition after another"
	remedyAddPartitions = "add partitions with Client.AddPartitions"
	remedyCannotShrink  = "partitions cannot be taken away"
	remedyCannotLower   = "it can be raised, but not lowered"
	remedyImmutable     = "it cannot be changed"
)

// A configDiff describes one field in which a topic's configuration differs from the requested one.
type configDiff struct {
	field      string
	have, want any
	remedy     string // how to change the field, or why that is impossible
}

func (d configDiff) String() string {
	return fmt.Sprintf("%s is %v, not %v (%s)", d.field, d.have, d.want, d.remedy)
}

// differences returns the non-zero fields of want that differ from c.
func (c TopicConfig) differences(want TopicConfig) []configDiff {
	var all []configDiff
	add := func(matches bool, field string, have, want any, remedy string) {
		if !matches {
			all = append(all, configDiff{field, have, want, remedy})
		}
	}
	partitions := remedyAddPartitions
	if want.Partitions < c.Partitions {
		partitions = remedyCannotShrink
	}
	maxBatch := remedyAlterTopic
	if want.MaxBatchBytes < c.MaxBatchBytes {
		maxBatch = remedyCannotLower // the batches that producers have already built would be rejected
	}
	add(isUnsetOrEqual(c.Name, want.Name), "Name", c.Name, want.Name, remedyImmutable)
	add(isUnsetOrEqual(c.Partitions, want.Partitions), "Partitions", c.Partitions, want.Partitions, partitions)
	add(isUnsetOrEqual(c.Replicas, want.Replicas), "Replicas", c.Replicas, want.Replicas, remedyReassign)
	add(isUnsetOrEqual(c.MinISR, want.MinISR), "MinISR", c.MinISR, want.MinISR, remedyAlterTopic)
	add(isUnsetOrEqual(c.Retention, want.Retention), "Retention", c.Retention, want.Retention, remedyAlterTopic)
	add(isUnsetOrEqual(c.RetentionBytes, want.RetentionBytes), "RetentionBytes", c.RetentionBytes, want.RetentionBytes, remedyAlterTopic)
	add(isUnsetOrEqual(c.SegmentBytes, want.SegmentBytes), "SegmentBytes", c.SegmentBytes, want.SegmentBytes, remedyImmutable)
	add(isUnsetOrEqual(c.MaxBatchBytes, want.MaxBatchBytes), "MaxBatchBytes", c.MaxBatchBytes, want.MaxBatchBytes, maxBatch)
	add(isUnsetOrEqual(c.Compact, want.Compact), "Compact", c.Compact, want.Compact, remedyAlterTopic)
	add(isUnsetOrEqual(c.Durability, want.Durability), "Durability", c.Durability, want.Durability, remedyImmutable)
	add(isUnsetOrEqual(c.KeyHash, want.KeyHash), "KeyHash", c.KeyHash, want.KeyHash, remedyImmutable)
	c = c.withCleanupDefaults().withTimestampDefaults()
	add(isUnsetOrEqual(c.SegmentAge, want.SegmentAge), "SegmentAge", c.SegmentAge, want.SegmentAge, remedyAlterTopic)
	add(isUnsetOrEqual(c.MinCompactionLag, want.MinCompactionLag), "MinCompactionLag", c.MinCompactionLag, want.MinCompactionLag, remedyAlterTopic)
	add(isUnsetOrEqual(c.MaxCompactionLag, want.MaxCompactionLag), "MaxCompactionLag", c.MaxCompactionLag, want.MaxCompactionLag, remedyAlterTopic)
	add(isUnsetOrEqual(c.TombstoneRetention, want.TombstoneRetention), "TombstoneRetention", c.TombstoneRetention, want.TombstoneRetention, remedyAlterTopic)
	add(isUnsetOrEqual(c.CompactAndDelete, want.CompactAndDelete), "CompactAndDelete", c.CompactAndDelete, want.CompactAndDelete, remedyAlterTopic)
	add(isUnsetOrEqual(c.LogAppendTime, want.LogAppendTime), "LogAppendTime", c.LogAppendTime, want.LogAppendTime, remedyAlterTopic)
	add(isUnsetOrEqual(c.MaxTimestampAge, want.MaxTimestampAge), "MaxTimestampAge", c.MaxTimestampAge, want.MaxTimestampAge, remedyAlterTopic)
	add(isUnsetOrEqual(c.MaxTimestampAhead, want.MaxTimestampAhead), "MaxTimestampAhead", c.MaxTimestampAhead, want.MaxTimestampAhead, remedyAlterTopic)
	return all
}

func isUnsetOrEqual[T comparable](have, want T) bool {
	var zero T
	return want == zero || want == have
}

// Matches reports whether a topic with configuration c satisfies a request for want. A zero field
// of want matches any value.
func (c TopicConfig) Matches(want TopicConfig) bool { return len(c.differences(want)) == 0 }

// Mismatch returns nil if c matches want. Otherwise it returns an error that matches [TopicExists]
// and lists each differing field with both values and the way to change it.
func (c TopicConfig) Mismatch(want TopicConfig) error {
	return configDiffError(TopicExists, c.differences(want))
}

// With returns c, the configuration of an existing topic, with the non-zero fields of change
// applied. If change modifies a field that Client.AlterTopic cannot change, the error matches
// [InvalidTopic] and names the call to use instead, if there is one.
func (c TopicConfig) With(change TopicConfig) (TopicConfig, error) {
	var others []configDiff
	for _, d := range c.differences(change) {
		if d.remedy != remedyAlterTopic {
			others = append(others, d)
		}
	}
	if err := configDiffError(InvalidTopic, others); err != nil {
		return c, err
	}
	c.MinISR = cmp.Or(change.MinISR, c.MinISR)
	c.Retention = cmp.Or(change.Retention, c.Retention)
	c.RetentionBytes = cmp.Or(change.RetentionBytes, c.RetentionBytes)
	c.MaxBatchBytes = cmp.Or(change.MaxBatchBytes, c.MaxBatchBytes)
	c.SegmentAge = cmp.Or(change.SegmentAge, c.SegmentAge)
	c.MinCompactionLag = cmp.Or(change.MinCompactionLag, c.MinCompactionLag)
	c.MaxCompactionLag = cmp.Or(change.MaxCompactionLag, c.MaxCompactionLag)
	c.TombstoneRetention = cmp.Or(change.TombstoneRetention, c.TombstoneRetention)
	c.CompactAndDelete = c.CompactAndDelete || change.CompactAndDelete
	c.Compact = c.Compact || change.Compact || change.CompactAndDelete
	c.LogAppendTime = c.LogAppendTime || change.LogAppendTime
	c.MaxTimestampAge = cmp.Or(change.MaxTimestampAge, c.MaxTimestampAge)
	c.MaxTimestampAhead = cmp.Or(change.MaxTimestampAhead, c.MaxTimestampAhead)
	return c, nil
}

// configDiffError returns an error with the given code that lists all differences, or nil if there
// are none.
func configDiffError(code Code, all []configDiff) error {
	if len(all) == 0 {
		return nil
	}
	return &Error{Code: code, Text: joinWithSemicolons(all)}
}
