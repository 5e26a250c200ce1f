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
func (d *decoder) readRecordWithMarks(kind uint8) (rec Record, known bool) {
	if kind != typeWithChoices {
		rec, known = d.readRecord(kind)
		return mapTopicConfigs(rec, TopicConfig.WithoutChoices), known
	}
	rec, _ = d.readRecord(d.Uint8())
	rec = mapTopicConfigs(rec, d.readStoredMarks)
	if marksToStore(rec) == nil {
		d.failMalformedf("record of level %d without a topic that has choices", LevelOfChoices)
	}
	return rec, true
}

// readStoredMarks rejects the mark of a zero setting, because each topic has exactly one encoding.
func (d *decoder) readStoredMarks(c TopicConfig) TopicConfig {
	marks := settingSet(d.Flags(uint8(allSettings)))
	c = c.withMarks(marks)
	if c.markedSettings() != marks {
		d.failMalformedf("a setting of zero is marked as a default")
	}
	return c
}

// readSnapshotMarks reads a snapshot record with the marks of the last topic.
func (d *decoder) readSnapshotMarks(topics []Topic) {
	if len(topics) == 0 {
		d.failMalformedf("defaults without a topic")
		return
	}
	c := &topics[len(topics)-1].Config
	*c = d.readStoredMarks(*c)
}

func (c TopicConfig) encodeMarks(w *wire.Writer) { w.Uint8(uint8(c.markedSettings())) }

// encodeMarksIfChosen writes the marks, if c has choices, as an optional field of a request.
func (c TopicConfig) encodeMarksIfChosen(w *wire.Writer) {
	if c.hasChoices() {
		c.encodeMarks(w)
	}
}

// optionalMarks holds an optional field until all values of its configuration have been decoded.
type optionalMarks struct {
	set     settingSet
	present bool
}

func decodeMarks(r *wire.Reader) optionalMarks {
	return optionalMarks{set: settingSet(r.Uint8()), present: true}
}

func (m optionalMarks) applyTo(c TopicConfig) TopicConfig {
	if !m.present {
		return c.WithoutChoices()
	}
	return c.withMarks(m.set)
}

// encodeTopicMarks writes the index and the marks of each topic of an image that has choices.
func encodeTopicMarks(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if t.Config.hasChoices() {
			w.Int32(int32(i))
			t.Config.encodeMarks(w)
		}
	}
}

// decodeTopicMarks returns the marks by the index of their topic.
func decodeTopicMarks(r *wire.Reader) map[int]optionalMarks {
	marks := make(map[int]optionalMarks)
	for r.Left() > 0 && r.Err() == nil {
		i := int(r.Int32())
		marks[i] = decodeMarks(r)
	}
	return marks
}
