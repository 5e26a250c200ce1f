package partition

import "fmt"

// Remedies that error messages give for a field that differs.
const (
	remedyAlterTopic    = "change it with Client.AlterTopic"
	remedyAlterUnused   = "turn it on with Client.AlterTopic before the topic's first record, or else use a new topic"
	remedyReassign      = "change it with Client.Reassign, one partition after another"
	remedyAddPartitions = "add partitions with Client.AddPartitions"
	remedyCannotShrink  = "partitions cannot be taken away"
	remedyFixedByKeys   = "a topic with KeyHistory cannot get more partitions"
	remedyAddUnused     = "add partitions with Client.AddPartitions before the compacted topic's first record, or else use a new topic"
	remedyCannotLower   = "it can be raised, but not lowered"
	remedyImmutable     = "it cannot be changed"
)

// immutable is the remedy of a setting that Samsa's client cannot change.
func immutable[T any](_, _ T) string { return remedyImmutable }

// byDirection returns the remedy of a setting for which raising and lowering differ.
func byDirection(raise, lower string) func(have, want int) string {
	return func(have, want int) string {
		if want < have {
			return lower
		}
		return raise
	}
}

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
	for _, group := range topicSettings {
		for _, s := range group.settings {
			if d, differs := s.diff(&c, &want); differs {
				all = append(all, d)
			}
		}
	}
	return all
}

// Matches reports whether a topic with configuration c satisfies a request for want. A zero field
// of want matches any value, and Defaults is ignored.
func (c TopicConfig) Matches(want TopicConfig) bool { return len(c.differences(want)) == 0 }

// Mismatch returns nil if c matches want. Otherwise it returns an error that matches [TopicExists]
// and lists each differing field with both values and the way to change it.
func (c TopicConfig) Mismatch(want TopicConfig) error {
	return configDiffError(TopicExists, c.differences(want))
}

// With returns c, the configuration of an existing topic, with the non-zero fields of change
// applied. If change modifies a field that Client.AlterTopic cannot change, the error matches
// [InvalidTopic] and names the call to use instead, if there is one.
//
// A limit that change sets becomes a choice, unless change marks it as a default. Turning on KeyHistory
// lifts each default limit, unless change sets it.
func (c TopicConfig) With(change TopicConfig) (TopicConfig, error) {
	var others []configDiff
	for _, d := range c.differences(change) {
		if d.remedy != remedyAlterTopic && d.remedy != remedyAlterUnused {
			others = append(others, d)
		}
	}
	if err := configDiffError(InvalidTopic, others); err != nil {
		return c, err
	}
	change.Compact = change.Compact || change.CompactAndDelete
	marks := c.markedSettings()
	if change.KeyHistory && !c.KeyHistory {
		if marks&retentionSetting != 0 {
			c.Retention = -1
		}
		if marks&retentionBytesSetting != 0 {
			c.RetentionBytes = -1
		}
	}
	changed := change.withMarks(retentionSetting | retentionBytesSetting).markedSettings()
	marks = (marks &^ changed) | (change.markedSettings() & changed)
	for _, group := range topicSettings {
		for _, s := range group.settings {
			s.copyIfSet(&c, &change)
		}
	}
	return c.withMarks(marks), nil
}

// configDiffError returns an error with the given code that lists all differences, or nil if there
// are none.
func configDiffError(code Code, all []configDiff) error {
	if len(all) == 0 {
		return nil
	}
	return &Error{Code: code, Text: joinWithSemicolons(all)}
}
