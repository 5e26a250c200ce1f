package partition

import "github.com/samsalog/samsa/internal/base/wire"

// KeyHistory is encoded as the type of a record, or in an optional field of a message, so that all
// other topics keep the bytes that earlier releases read.

// readTopicWithKeyHistory reads the result of [Topic.encodeComplete] for a topic with KeyHistory.
func (d *decoder) readTopicWithKeyHistory() Topic {
	t := d.readTopicAndAdditions()
	t.Config.KeyHistory = true
	return t
}

func (r ChangeTopic) hasKeyHistory() bool { return r.Expect.KeyHistory || r.Config.KeyHistory }

func (r ChangeTopic) encodeWithKeyHistory(w *wire.Writer) {
	r.encodeComplete(w)
	w.Bool(r.Expect.KeyHistory)
	w.Bool(r.Config.KeyHistory)
}

func (d *decoder) readChangeTopicWithKeyHistory() ChangeTopic {
	r := d.readCompleteChangeTopic()
	r.Expect.KeyHistory = d.Bool()
	r.Config.KeyHistory = d.Bool()
	if !r.hasKeyHistory() {
		d.failMalformedf("topic record of level %d without KeyHistory", levelOfKeyHistory)
	}
	return r
}

// encodeKeyHistoryIfSet writes KeyHistory, if it is set, as an optional field of a request.
func (c TopicConfig) encodeKeyHistoryIfSet(w *wire.Writer) {
	if c.KeyHistory {
		w.Bool(true)
	}
}

// encodeTopicsWithKeyHistory writes the index of each topic of an image that has KeyHistory.
func encodeTopicsWithKeyHistory(w *wire.Writer, topics []Topic) {
	for i, t := range topics {
		if t.Config.KeyHistory {
			w.Int32(int32(i))
		}
	}
}

func decodeTopicsWithKeyHistory(r *wire.Reader, topics []Topic) {
	for r.Left() > 0 && r.Err() == nil {
		if i := int(r.Int32()); i >= 0 && i < len(topics) {
			topics[i].Config.KeyHistory = true
		}
	}
}
