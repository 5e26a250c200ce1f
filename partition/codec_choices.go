package partition

import "github.com/samsalog/samsa/internal/base/wire"

// The marks of [TopicDefaults] are encoded as a settingSet, and only if they do not follow from the
// values, so that all other topics keep the bytes that earlier releases read.

// mapTopicConfigs returns rec with f applied to each of its configurations, in the order of their encoding.
func mapTopicConfigs(rec Record, f func(TopicConfig) TopicConfig) Record {
	switch r := rec.(type) {
	case CreateTopic:
		r.Topic.Config = f(r.Topic.Config)
		return r
	case RestoreTopic:
		r.Topic.Config = f(r.Topic.Config)
		return r
	case ChangeTopic:
		r.Expect = f(r.Expect)
		r.Config = f(r.Config)
		return r
	default:
		return rec
	}
}

// marksToStore returns the marks of each configuration in rec, or nil if none has choices.
func marksToStore(rec Record) (marks []settingSet) {
	needed := false
	mapTopicConfigs(rec, func(c TopicConfig) TopicConfig {
		marks = append(marks, c.markedSettings())
		needed = needed || c.hasChoices()
		return c
	})
	if !needed {
		return nil
	}
	return marks
}

// readRecordWithMarks reads a record of any type, including typeWithChoices.
func readRecordWithMarks(r *wire.Reader, kind uint8) (rec Record, known bool) {
	if kind != typeWithChoices {
		rec, known = readRecord(r, kind)
		return mapTopicConfigs(rec, TopicConfig.WithoutChoices), known
	}
	rec, _ = readRecord(r, r.Uint8())
	rec = mapTopicConfigs(rec, func(c TopicConfig) TopicConfig { return readStoredMarks(r, c) })
	if marksToStore(rec) == nil {
		r.Failf("record of level %d without a topic that has choices", LevelOfChoices)
	}
	return rec, true
}

// readStoredMarks rejects the mark of a zero setting, because each topic has exactly one encoding.
func readStoredMarks(r *wire.Reader, c TopicConfig) TopicConfig {
	marks := settingSet(r.Flags(uint8(allSettings)))
	c = c.withMarks(marks)
	if c.markedSettings() != marks {
		r.Failf("a setting of zero is marked as a default")
	}
	return c
}

// readSnapshotMarks reads a snapshot record with the marks of the last topic.
func readSnapshotMarks(r *wire.Reader, topics []Topic) {
	if len(topics) == 0 {
		r.Failf("defaults without a topic")
		return
	}
	c := &topics[len(topics)-1].Config
	*c = readStoredMarks(r, *c)
}
