package partition

import "github.com/samsalog/samsa/internal/base/wire"

// A record with a topic has the oldest type that can hold it, so each topic has exactly one encoding. The
// decoders reject any other.

func (r CreateTopic) encode(w *wire.Writer) {
	switch config := r.Topic.Config; {
	case config.KeyHistory:
		w.Uint8(typeCreateTopicWithKeyHistory)
		w.Write(r.Topic, layOutCompleteTopic)
		w.Write(r.Members, layOutMembers)
	case r.Topic.hasAdditions():
		w.Uint8(typeCreateTopicComplete)
		w.Write(r.Topic, layOutCompleteTopic)
		w.Write(r.Members, layOutMembers)
	case config.hasCleanupSettings():
		w.Uint8(typeCreateTopicExtended)
		w.Write(r.Topic, layOutBasicTopic)
		w.Write(r.Members, layOutMembers)
		w.Write(config, layOutExtension)
	default:
		encodeRecordTypeAndKeyHash(w, config.KeyHash, typeCreateTopic, typeCreateTopicWithKeyHash)
		w.Write(r.Topic, layOutBasicTopic)
		w.Write(r.Members, layOutMembers)
	}
}

func (r ChangeTopic) encode(w *wire.Writer) {
	switch {
	case r.hasKeyHistory():
		w.Uint8(typeChangeTopicWithKeyHistory)
		w.Write(r, layOutChangeWithKeyHistory)
	case r.hasAdditions():
		w.Uint8(typeChangeTopicComplete)
		w.Write(r, layOutCompleteChange)
	case r.Expect.hasCleanupSettings() || r.Config.hasCleanupSettings():
		w.Uint8(typeChangeTopicExtended)
		w.Write(r, layOutBasicChange)
		w.Write(r.Expect, layOutExtension)
		w.Write(r.Config, layOutExtension)
	default:
		encodeRecordTypeAndKeyHash(w, r.Config.KeyHash, typeChangeTopic, typeChangeTopicWithKeyHash)
		w.Write(r, layOutBasicChange)
	}
}

func (r ChangeTopic) hasKeyHistory() bool { return r.Expect.KeyHistory || r.Config.KeyHistory }

func (r ChangeTopic) hasAdditions() bool {
	return r.Expect.hasTimestampSettings() || r.Config.hasTimestampSettings() || r.ExpectKafkaConfigs != "" || r.KafkaConfigs != ""
}

func layOutBasicChange(r *ChangeTopic, c *wire.Codec) {
	c.ID(&r.Topic)
	layOutBasicSettings(&r.Expect, c)
	layOutBasicSettings(&r.Config, c)
}

func layOutChangeWithKeyHistory(r *ChangeTopic, c *wire.Codec) {
	layOutCompleteChange(r, c)
	c.Bool(&r.Expect.KeyHistory)
	c.Bool(&r.Config.KeyHistory)
	c.Check(r.hasKeyHistory(), "type for a topic without KeyHistory")
}

// encodeRecordTypeAndKeyHash starts a record. It writes the type plain if h is XXHash64, and
// otherwise the type hashed followed by h.
func encodeRecordTypeAndKeyHash(w *wire.Writer, h KeyHash, plain, hashed uint8) {
	if h.wireValue() == 0 {
		w.Uint8(plain)
		return
	}
	w.Uint8(hashed)
	w.Write(h, layOutKeyHash)
}

// readKeyHash returns the hash for the configurations that follow, which is XXHash64 unless one is present.
func readKeyHash(r *wire.Reader, present bool) KeyHash {
	if !present {
		return XXHash64
	}
	h := r.Read(layOutKnownKeyHash)
	if h == XXHash64 {
		r.Failf("%v is written for a topic", h)
	}
	return h
}

func readBasicTopic(r *wire.Reader, hasKeyHash bool) Topic {
	h := readKeyHash(r, hasKeyHash)
	t := r.Read(layOutBasicTopic)
	t.Config.KeyHash = h
	return t
}

// readExtensions reads one suffix for each configuration.
func readExtensions(r *wire.Reader, configs ...*TopicConfig) {
	needed := false
	for _, c := range configs {
		layOutExtension(c, r.Codec())
		needed = needed || c.hasCleanupSettings()
	}
	if !needed {
		r.Failf("extended topic record without a cleanup setting")
	}
}

func readCompleteTopic(r *wire.Reader) Topic {
	t := r.Read(layOutCompleteTopic)
	if !t.hasAdditions() {
		r.Failf("complete topic record without a setting that needs it")
	}
	return t
}

func readTopicWithKeyHistory(r *wire.Reader) Topic {
	t := r.Read(layOutCompleteTopic)
	t.Config.KeyHistory = true
	return t
}
