package partition

import (
	"time"

	"github.com/samsalog/samsa/transport/wire"
)

// The lifecycle settings of a topic are encoded apart from the rest of its configuration, and only
// if one of them is set, so that all other topics keep the bytes that earlier releases read.

func (c TopicConfig) encodeLifecycle(w *wire.Writer) {
	w.Int64(int64(c.SegmentAge))
	w.Int64(int64(c.MinCompactionLag))
	w.Int64(int64(c.MaxCompactionLag))
	w.Int64(int64(c.TombstoneRetention))
	w.Bool(c.CompactAndDelete)
}

func (c *TopicConfig) decodeLifecycle(r *wire.Reader) {
	c.SegmentAge = time.Duration(r.Int64())
	c.MinCompactionLag = time.Duration(r.Int64())
	c.MaxCompactionLag = time.Duration(r.Int64())
	c.TombstoneRetention = time.Duration(r.Int64())
	c.CompactAndDelete = r.Bool()
}

// encodeLifecycleField writes the lifecycle settings, if any, as an optional field of a request.
func (c TopicConfig) encodeLifecycleField(w *wire.Writer) {
	if c.hasLifecycle() {
		c.encodeLifecycle(w)
	}
}

// encode writes the record with the oldest type that can hold it.
func (r CreateTopic) encode(w *wire.Writer) {
	extended := r.Topic.Config.hasLifecycle()
	if extended {
		w.Uint8(typeCreateTopicExtended)
	} else {
		encodeTypeAndHash(w, r.Topic.Config.KeyHash, typeCreateTopic, typeCreateTopicWithHash)
	}
	r.Topic.encode(w)
	encodeList(w, r.Members, Member.Encode)
	if extended {
		r.Topic.Config.encodeExtension(w)
	}
}

// encode writes the record with the oldest type that can hold it.
func (r ChangeTopic) encode(w *wire.Writer) {
	extended := r.Expect.hasLifecycle() || r.Config.hasLifecycle()
	if extended {
		w.Uint8(typeChangeTopicExtended)
	} else {
		encodeTypeAndHash(w, r.Config.KeyHash, typeChangeTopic, typeChangeTopicWithHash)
	}
	w.ID(r.Topic)
	r.Expect.encode(w)
	r.Config.encode(w)
	if extended {
		r.Expect.encodeExtension(w)
		r.Config.encodeExtension(w)
	}
}

// encodeExtension writes the suffix of a level-4 record: the key hash and the lifecycle settings.
func (c TopicConfig) encodeExtension(w *wire.Writer) {
	w.Uint8(uint8(c.KeyHash))
	c.encodeLifecycle(w)
}

// extensions reads one suffix for each configuration. At least one must have a lifecycle setting,
// because the record would otherwise have been written with an older type.
func (d *decoder) extensions(configs ...*TopicConfig) {
	needed := false
	for _, c := range configs {
		c.KeyHash = KeyHash(d.Uint8())
		if err := c.KeyHash.Check(); err != nil && !d.failed() {
			d.err = err
		}
		c.decodeLifecycle(&d.Reader)
		needed = needed || c.hasLifecycle()
	}
	if !needed {
		d.malformedf("extended topic record without a lifecycle setting")
	}
}

// encodeLifecycles writes the index and the settings of each topic of an image that has any.
func encodeLifecycles(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if t.Config.hasLifecycle() {
			w.Int32(int32(i))
			t.Config.encodeLifecycle(w)
		}
	}
}

func decodeLifecycles(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		c := new(TopicConfig)
		if i := int(r.Int32()); i >= 0 && i < len(topics) {
			c = &topics[i].Config
		}
		c.decodeLifecycle(r)
	}
}
