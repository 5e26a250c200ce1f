package partition

import (
	"time"

	"github.com/samsalog/samsa/internal/base/wire"
)

// The cleanup settings of a topic are encoded apart from the rest of its configuration, and only
// if one of them is set, so that all other topics keep the bytes that earlier releases read.

// hasCleanupSettings reports whether any cleanup setting is set. These settings control segment
// rolling and compaction, and were added in metadata level 4.
func (c TopicConfig) hasCleanupSettings() bool {
	return c.SegmentAge != 0 || c.MinCompactionLag != 0 || c.MaxCompactionLag != 0 || c.TombstoneRetention != 0 || c.CompactAndDelete
}

func (c TopicConfig) encodeCleanupSettings(w *wire.Writer) {
	w.Int64(int64(c.SegmentAge))
	w.Int64(int64(c.MinCompactionLag))
	w.Int64(int64(c.MaxCompactionLag))
	w.Int64(int64(c.TombstoneRetention))
	w.Bool(c.CompactAndDelete)
}

func (c *TopicConfig) decodeCleanupSettings(r *wire.Reader) {
	c.SegmentAge = time.Duration(r.Int64())
	c.MinCompactionLag = time.Duration(r.Int64())
	c.MaxCompactionLag = time.Duration(r.Int64())
	c.TombstoneRetention = time.Duration(r.Int64())
	c.CompactAndDelete = r.Bool()
}

// encodeCleanupSettingsIfSet writes the cleanup settings, if any, as an optional field of a
// request.
func (c TopicConfig) encodeCleanupSettingsIfSet(w *wire.Writer) {
	if c.hasCleanupSettings() {
		c.encodeCleanupSettings(w)
	}
}

// encode writes the record with the oldest type that can hold it.
func (r CreateTopic) encode(w *wire.Writer) {
	if r.Topic.Config.KeyHistory {
		w.Uint8(typeCreateTopicWithKeyHistory)
		r.Topic.encodeComplete(w)
		encodeList(w, r.Members, Member.Encode)
		return
	}
	if r.Topic.needsCompleteEncoding() {
		w.Uint8(typeCreateTopicComplete)
		r.Topic.encodeComplete(w)
		encodeList(w, r.Members, Member.Encode)
		return
	}
	extended := r.Topic.Config.hasCleanupSettings()
	if extended {
		w.Uint8(typeCreateTopicExtended)
	} else {
		encodeRecordTypeAndKeyHash(w, r.Topic.Config.KeyHash, typeCreateTopic, typeCreateTopicWithKeyHash)
	}
	r.Topic.encode(w)
	encodeList(w, r.Members, Member.Encode)
	if extended {
		r.Topic.Config.encodeExtensionFields(w)
	}
}

// encode writes the record with the oldest type that can hold it.
func (r ChangeTopic) encode(w *wire.Writer) {
	if r.hasKeyHistory() {
		w.Uint8(typeChangeTopicWithKeyHistory)
		r.encodeWithKeyHistory(w)
		return
	}
	if r.needsCompleteEncoding() {
		w.Uint8(typeChangeTopicComplete)
		r.encodeComplete(w)
		return
	}
	extended := r.Expect.hasCleanupSettings() || r.Config.hasCleanupSettings()
	if extended {
		w.Uint8(typeChangeTopicExtended)
	} else {
		encodeRecordTypeAndKeyHash(w, r.Config.KeyHash, typeChangeTopic, typeChangeTopicWithKeyHash)
	}
	w.ID(r.Topic)
	r.Expect.encode(w)
	r.Config.encode(w)
	if extended {
		r.Expect.encodeExtensionFields(w)
		r.Config.encodeExtensionFields(w)
	}
}

// encodeExtensionFields writes the suffix of a level-4 record: the key hash and the cleanup
// settings.
func (c TopicConfig) encodeExtensionFields(w *wire.Writer) {
	w.Uint8(c.KeyHash.wireValue())
	c.encodeCleanupSettings(w)
}

// readExtensionFields reads one suffix for each configuration. At least one must have a cleanup
// setting, because the record would otherwise have been written with an older type.
func (d *decoder) readExtensionFields(configs ...*TopicConfig) {
	needed := false
	for _, c := range configs {
		d.readKeyHashAndCleanupSettings(c)
		needed = needed || c.hasCleanupSettings()
	}
	if !needed {
		d.failMalformedf("extended topic record without a lifecycle setting")
	}
}

func (d *decoder) readKeyHashAndCleanupSettings(c *TopicConfig) {
	c.KeyHash = decodeKeyHash(&d.Reader)
	if err := c.KeyHash.Check(); err != nil && !d.failed() {
		d.err = err
	}
	c.decodeCleanupSettings(&d.Reader)
}

// encodeTopicCleanupSettings writes the index and the settings of each topic of an image that has
// any.
func encodeTopicCleanupSettings(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if t.Config.hasCleanupSettings() {
			w.Int32(int32(i))
			t.Config.encodeCleanupSettings(w)
		}
	}
}

func decodeTopicCleanupSettings(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		c := new(TopicConfig)
		if i := int(r.Int32()); i >= 0 && i < len(topics) {
			c = &topics[i].Config
		}
		c.decodeCleanupSettings(r)
	}
}
