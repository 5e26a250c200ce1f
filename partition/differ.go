package partition

import (
	"cmp"
	"fmt"
)

// The calls of a client that change a topic, for the texts of errors.
const (
	byAlter    = "change it with Client.AlterTopic"
	byReassign = "change it with Client.Reassign, one partition after another"
	byAdding   = "add partitions with Client.AddPartitions"
	notFewer   = "partitions cannot be taken away"
	notLower   = "it can be raised, but not lowered"
	never      = "it cannot be changed"
)

// A difference is one field in which the configuration of a topic is not as wanted.
type difference struct {
	field      string
	have, want any
	remedy     string // the call that changes the field, or that there is none
}

func (d difference) String() string {
	return fmt.Sprintf("%s is %v, not %v (%s)", d.field, d.have, d.want, d.remedy)
}

// differences returns the fields of want that are neither zero nor as in c.
func (c TopicConfig) differences(want TopicConfig) []difference {
	var all []difference
	add := func(matches bool, field string, have, want any, remedy string) {
		if !matches {
			all = append(all, difference{field, have, want, remedy})
		}
	}
	partitions := byAdding
	if want.Partitions < c.Partitions {
		partitions = notFewer
	}
	maxBatch := byAlter
	if want.MaxBatchBytes < c.MaxBatchBytes {
		maxBatch = notLower // batches on their way would be refused
	}
	add(matches(c.Name, want.Name), "Name", c.Name, want.Name, never)
	add(matches(c.Partitions, want.Partitions), "Partitions", c.Partitions, want.Partitions, partitions)
	add(matches(c.Replicas, want.Replicas), "Replicas", c.Replicas, want.Replicas, byReassign)
	add(matches(c.MinISR, want.MinISR), "MinISR", c.MinISR, want.MinISR, byAlter)
	add(matches(c.Retention, want.Retention), "Retention", c.Retention, want.Retention, byAlter)
	add(matches(c.RetentionBytes, want.RetentionBytes), "RetentionBytes", c.RetentionBytes, want.RetentionBytes, byAlter)
	add(matches(c.SegmentBytes, want.SegmentBytes), "SegmentBytes", c.SegmentBytes, want.SegmentBytes, never)
	add(matches(c.MaxBatchBytes, want.MaxBatchBytes), "MaxBatchBytes", c.MaxBatchBytes, want.MaxBatchBytes, maxBatch)
	add(matches(c.Compact, want.Compact), "Compact", c.Compact, want.Compact, byAlter)
	add(matches(c.Durability, want.Durability), "Durability", c.Durability, want.Durability, never)
	add(matches(c.KeyHash, want.KeyHash), "KeyHash", c.KeyHash, want.KeyHash, never)
	c = c.withLifecycleDefaults()
	add(matches(c.SegmentAge, want.SegmentAge), "SegmentAge", c.SegmentAge, want.SegmentAge, byAlter)
	add(matches(c.MinCompactionLag, want.MinCompactionLag), "MinCompactionLag", c.MinCompactionLag, want.MinCompactionLag, byAlter)
	add(matches(c.MaxCompactionLag, want.MaxCompactionLag), "MaxCompactionLag", c.MaxCompactionLag, want.MaxCompactionLag, byAlter)
	add(matches(c.TombstoneRetention, want.TombstoneRetention), "TombstoneRetention", c.TombstoneRetention, want.TombstoneRetention, byAlter)
	add(matches(c.CompactAndDelete, want.CompactAndDelete), "CompactAndDelete", c.CompactAndDelete, want.CompactAndDelete, byAlter)
	return all
}

func matches[T comparable](have, want T) bool {
	var zero T
	return want == zero || want == have
}

// Matches reports whether a topic that is kept as c says satisfies a caller that asks
// for want. A zero field of want matches anything.
func (c TopicConfig) Matches(want TopicConfig) bool { return len(c.differences(want)) == 0 }

// Mismatch returns nil if c matches want. If not, the error matches [TopicExists]. It
// names each field that differs, both values, and the call that changes the field.
func (c TopicConfig) Mismatch(want TopicConfig) error {
	return refuse(TopicExists, c.differences(want))
}

// With returns c with the fields of change that are not zero, for a topic that exists.
// If change has a field that such a topic cannot change, the error matches
// [InvalidTopic] and says which call changes it.
func (c TopicConfig) With(change TopicConfig) (TopicConfig, error) {
	var others []difference
	for _, d := range c.differences(change) {
		if d.remedy != byAlter {
			others = append(others, d)
		}
	}
	if err := refuse(InvalidTopic, others); err != nil {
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

// refuse returns an error of that code which lists all differences; nil: there is none.
func refuse(code Code, all []difference) error {
	if len(all) == 0 {
		return nil
	}
	return &Error{Code: code, Text: oneLine(all)}
}
