package partition

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// The additions of metadata level 6 are encoded apart from the rest of a topic, and only if
// one of them is set, so that all other topics keep the bytes that earlier releases read.

// maxKafkaConfigsLength limits Topic.KafkaConfigs.
const maxKafkaConfigsLength = 64 << 10

// hasTimestampSettings reports whether any timestamp setting is set. These settings were added in
// metadata level 6.
func (c TopicConfig) hasTimestampSettings() bool {
	return c.LogAppendTime || c.MaxTimestampAge != 0 || c.MaxTimestampAhead != 0
}

func (c TopicConfig) encodeTimestampSettings(w *wire.Writer) {
	w.Bool(c.LogAppendTime)
	w.Int64(int64(c.MaxTimestampAge))
	w.Int64(int64(c.MaxTimestampAhead))
}

func (c *TopicConfig) decodeTimestampSettings(r *wire.Reader) {
	c.LogAppendTime = r.Bool()
	c.MaxTimestampAge = time.Duration(r.Int64())
	c.MaxTimestampAhead = time.Duration(r.Int64())
}

// encodeTimestampSettingsIfSet writes the timestamp settings, if any, as an optional field of a
// request.
func (c TopicConfig) encodeTimestampSettingsIfSet(w *wire.Writer) {
	if c.hasTimestampSettings() {
		c.encodeTimestampSettings(w)
	}
}

// encodeComplete writes a configuration with all its fields except KeyHistory, and the Kafka configs
// that go with it.
func (c TopicConfig) encodeComplete(w *wire.Writer, kafkaConfigs string) {
	c.encode(w)
	c.encodeExtensionFields(w)
	c.encodeTimestampSettings(w)
	w.String(kafkaConfigs)
}

func (d *decoder) readCompleteConfig() (c TopicConfig, kafkaConfigs string) {
	c = d.readTopicConfig()
	d.readKeyHashAndCleanupSettings(&c)
	c.decodeTimestampSettings(&d.Reader)
	return c, d.String(maxKafkaConfigsLength)
}

// needsCompleteEncoding reports whether the topic has anything that levels 1 to 5 cannot store.
func (t Topic) needsCompleteEncoding() bool {
	return t.Config.hasTimestampSettings() || t.KafkaConfigs != "" || t.FormerlyCompacted
}

func (r ChangeTopic) needsCompleteEncoding() bool {
	return r.Expect.hasTimestampSettings() || r.Config.hasTimestampSettings() || r.ExpectKafkaConfigs != "" || r.KafkaConfigs != ""
}

// encodeComplete writes a topic with all its fields except KeyHistory.
func (t Topic) encodeComplete(w *wire.Writer) {
	t.encode(w)
	t.Config.encodeExtensionFields(w)
	t.encodeAdditions(w)
}

// readTopicAndAdditions is the inverse of [Topic.encodeComplete].
func (d *decoder) readTopicAndAdditions() Topic {
	t := d.readTopic()
	d.readKeyHashAndCleanupSettings(&t.Config)
	t.decodeAdditions(&d.Reader)
	return t
}

// readCompleteTopic is like readTopicAndAdditions, but rejects a topic that an older type could hold,
// because each topic has exactly one encoding.
func (d *decoder) readCompleteTopic() Topic {
	t := d.readTopicAndAdditions()
	if !t.needsCompleteEncoding() {
		d.failMalformedf("complete topic record without a setting that needs it")
	}
	return t
}

func (r ChangeTopic) encodeComplete(w *wire.Writer) {
	w.ID(r.Topic)
	r.Expect.encodeComplete(w, r.ExpectKafkaConfigs)
	r.Config.encodeComplete(w, r.KafkaConfigs)
}

func (d *decoder) readCompleteChangeTopic() ChangeTopic {
	r := ChangeTopic{Topic: d.ID()}
	r.Expect, r.ExpectKafkaConfigs = d.readCompleteConfig()
	r.Config, r.KafkaConfigs = d.readCompleteConfig()
	return r
}

// encodeAdditions writes the fields of a topic that metadata level 6 has added.
func (t Topic) encodeAdditions(w *wire.Writer) {
	t.Config.encodeTimestampSettings(w)
	w.String(t.KafkaConfigs)
	w.Bool(t.FormerlyCompacted)
}

func (t *Topic) decodeAdditions(r *wire.Reader) {
	t.Config.decodeTimestampSettings(r)
	t.KafkaConfigs = r.String(maxKafkaConfigsLength)
	t.FormerlyCompacted = r.Bool()
}

// encodeTopicAdditions writes the index and the additions of each topic of an image that has any.
func encodeTopicAdditions(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if t.needsCompleteEncoding() {
			w.Int32(int32(i))
			t.encodeAdditions(w)
		}
	}
}

func decodeTopicAdditions(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		t := new(Topic)
		if i := int(r.Int32()); i >= 0 && i < len(topics) {
			t = &topics[i]
		}
		t.decodeAdditions(r)
	}
}
