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
		maxBatch = remedyCannotLower // batches in flight would be rejected
	}
	add(fieldMatches(c.Name, want.Name), "Name", c.Name, want.Name, remedyImmutable)
	add(fieldMatches(c.Partitions, want.Partitions), "Partitions", c.Partitions, want.Partitions, partitions)
	add(fieldMatches(c.Replicas, want.Replicas), "Replicas", c.Replicas, want.Replicas, remedyReassign)
	add(fieldMatches(c.MinISR, want.MinISR), "MinISR", c.MinISR, want.MinISR, remedyAlterTopic)
	add(fieldMatches(c.Retention, want.Retention), "Retention", c.Retention, want.Retention, remedyAlterTopic)
	add(fieldMatches(c.RetentionBytes, want.RetentionBytes), "RetentionBytes", c.RetentionBytes, want.RetentionBytes, remedyAlterTopic)
	add(fieldMatches(c.SegmentBytes, want.SegmentBytes), "SegmentBytes", c.SegmentBytes, want.SegmentBytes, remedyImmutable)
	add(fieldMatches(c.MaxBatchBytes, want.MaxBatchBytes), "MaxBatchBytes", c.MaxBatchBytes, want.MaxBatchBytes, maxBatch)
	add(fieldMatches(c.Compact, want.Compact), "Compact", c.Compact, want.Compact, remedyAlterTopic)
	add(fieldMatches(c.Durability, want.Durability), "Durability", c.Durability, want.Durability, remedyImmutable)
	add(fieldMatches(c.KeyHash, want.KeyHash), "KeyHash", c.KeyHash, want.KeyHash, remedyImmutable)
	c = c.withLifecycleDefaults()
	add(fieldMatches(c.SegmentAge, want.SegmentAge), "SegmentAge", c.SegmentAge, want.SegmentAge, remedyAlterTopic)
	add(fieldMatches(c.MinCompactionLag, want.MinCompactionLag), "MinCompactionLag", c.MinCompactionLag, want.MinCompactionLag, remedyAlterTopic)
	add(fieldMatches(c.MaxCompactionLag, want.MaxCompactionLag), "MaxCompactionLag", c.MaxCompactionLag, want.MaxCompactionLag, remedyAlterTopic)
	add(fieldMatches(c.TombstoneRetention, want.TombstoneRetention), "TombstoneRetention", c.TombstoneRetention, want.TombstoneRetention, remedyAlterTopic)
	add(fieldMatches(c.CompactAndDelete, want.CompactAndDelete), "CompactAndDelete", c.CompactAndDelete, want.CompactAndDelete, remedyAlterTopic)
	return all
}

func fieldMatches[T comparable](have, want T) bool {
	var zero T
	return want == zero || want == have
}

// Matches reports whether a topic with configuration c satisfies a request for want. A zero field
// of want matches any value.
func (c TopicConfig) Matches(want TopicConfig) bool { return len(c.differences(want)) == 0 }

// Mismatch returns nil if c matches want. Otherwise it returns an error that matches [TopicExists]
// and lists each differing field with both values and the way to change it.
func (c TopicConfig) Mismatch(want TopicConfig) error {
	return diffError(TopicExists, c.differences(want))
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
	if err := diffError(InvalidTopic, others); err != nil {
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
	return c, nil
}

// diffError returns an error with the given code that lists all differences, or nil if there are
// none.
func diffError(code Code, all []configDiff) error {
	if len(all) == 0 {
		return nil
	}
	return &Error{Code: code, Text: joinOneLine(all)}
}
