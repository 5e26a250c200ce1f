package cluster

import (
	"time"

	"github.com/samsalog/samsa/partition"
)

// warnSuspiciousSettings logs the settings of a successful create or alter request that are legal
// but almost certainly mistakes.
func (ta TopicAdmin) warnSuspiciousSettings(requested partition.TopicConfig) {
	topic, ok := ta.router.View.Topic(requested.Name)
	if !ok {
		return
	}
	actual := topic.Config
	warn := func(message, setting string, value any, remedy string) {
		ta.router.Logger.Warn(message, "topic", actual.Name, "setting", setting, "value", value, "remedy", remedy)
	}
	const (
		noEffect  = "topic setting has no effect"
		toDelete  = "set CompactAndDelete to apply retention to a compacted topic"
		toCompact = "set Compact"
	)
	if ta.LacksChosenLimit(requested) {
		ta.router.Logger.Warn("topic has the default limit, which waits for handlers, and not the chosen one", "topic", actual.Name,
			"remedy", "set it with `samsa topic alter`, after `samsa upgrade finalize` if an upgrade is pending")
	}
	deletes := !actual.Compact || actual.CompactAndDelete
	for _, s := range []struct {
		name    string
		value   time.Duration
		applies bool
		remedy  string
	}{
		{"Retention", requested.Retention, deletes, toDelete},
		{"SegmentAge", requested.SegmentAge, true, ""},
		{"MinCompactionLag", requested.MinCompactionLag, actual.Compact, toCompact},
		{"MaxCompactionLag", requested.MaxCompactionLag, actual.Compact, toCompact},
		{"TombstoneRetention", requested.TombstoneRetention, actual.Compact, toCompact},
	} {
		switch {
		case s.value <= 0:
		case !s.applies:
			warn(noEffect, s.name, s.value, s.remedy)
		case s.value < time.Minute && s.value%time.Second != 0: // a year in milliseconds, taken as nanoseconds, is 31.536 s
			warn("topic setting is suspiciously short", s.name, s.value,
				"a time.Duration counts nanoseconds; multiply a number of milliseconds by time.Millisecond")
		}
	}
	switch limit := requested.RetentionBytes; {
	case limit <= 0:
	case !deletes:
		warn(noEffect, "RetentionBytes", limit, toDelete)
	case limit < actual.SegmentBytes:
		warn("topic setting is smaller than a segment", "RetentionBytes", limit,
			"a partition can grow to SegmentBytes until the disk runs low, and then shrinks if a copy of its retained records fits; "+
				"for a tight limit at all times, create the topic with a smaller SegmentBytes")
	}
}

// WarnRepartitioned logs that the keys of a compacted topic now map to other partitions.
func (ta TopicAdmin) WarnRepartitioned(before partition.TopicConfig, total int) {
	if before.Compact && total > before.Partitions {
		ta.router.Logger.Warn("partitions added to a compacted topic; keys that move keep their old value in the old partition",
			"topic", before.Name, "from", before.Partitions, "to", total,
			"remedy", "copy the records to a new topic, or send a tombstone to each moved key's old partition with the Manual partitioner")
	}
}

// LacksChosenLimit reports whether a topic has a limit of requested only as its default, which waits for handlers.
func (ta TopicAdmin) LacksChosenLimit(requested partition.TopicConfig) bool {
	t, _ := ta.router.visibleTopic(requested.Name)
	ended := t.Config.EndedHolds(requested)
	asked := partition.TopicConfig{Name: requested.Name, Retention: ended.Retention, RetentionBytes: ended.RetentionBytes, TombstoneRetention: ended.TombstoneRetention}
	return ended != (partition.Limits{}) && t.Config.Matches(asked) && ta.holdsRecords(t)
}
