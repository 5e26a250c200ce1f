package partition

import (
	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// The requests of a restore; see restore.go. All of them are idempotent.
type (
	// RestoreTopicRequest asks the controller to create a marked topic. It also succeeds if the topic
	// exists with the same mark. The response is a [ChangeResponse].
	RestoreTopicRequest struct {
		// Zero fields of Config get their defaults. Durability Replicated becomes Synced if the topic
		// gets too few replicas for it.
		Config            TopicConfig
		KafkaConfigs      string // see Topic
		FormerlyCompacted bool   // see Topic

		Topic        UUID   // zero means a new ID
		Mark         string // 1 to MaxRestoreMark bytes; the same for all topics of one restore
		ValidateOnly bool   // check the request, and change nothing
	}

	// FinishRestoreRequest asks the controller to remove a mark from all topics that have it. The
	// response is a [ChangeResponse].
	FinishRestoreRequest struct {
		Seen log.Offset // as in the other admin requests
		Mark string
	}

	// LoadRequest asks a partition's leader to append batches at their own offsets. The batches are
	// the only element of the frame's Data, in ascending order, and there may be none. Those below the
	// log end are skipped, and batches without records cover the holes.
	LoadRequest struct {
		ID ID

		// Mark must be the topic's restore mark. If it is empty, the topic must have none, and the
		// request may have neither batches nor Start.
		Mark string

		Follows log.Offset // if the log ends below this offset, the request changes nothing
		End     log.Offset // after the batches, the log is extended to this offset if it is shorter
		Start   log.Offset // finally, the records below this offset are deleted
	}

	// LoadResponse is the response to a [LoadRequest]. With OK, the log is committed up to End.
	LoadResponse struct {
		Code Code
		Text string // why the request was rejected; may be empty
		End  log.Offset
	}
)

// Encode appends m to a message.
func (m *RestoreTopicRequest) Encode(w *wire.Writer) {
	m.Config.encodeComplete(w, m.KafkaConfigs)
	w.Bool(m.FormerlyCompacted)
	w.ID(m.Topic)
	w.String(m.Mark)
	w.Bool(m.ValidateOnly)
	w.Field(1, m.Config.encodeKeyHistoryIfSet)
	w.Field(2, m.Config.encodeMarksIfChosen)
}

// DecodeRestoreTopicRequest is the inverse of Encode. The config is not validated.
func DecodeRestoreTopicRequest(b []byte) (m RestoreTopicRequest, err error) {
	d := newDecoder(b)
	m.Config, m.KafkaConfigs = d.readCompleteConfig()
	m.FormerlyCompacted, m.Topic, m.Mark, m.ValidateOnly = d.Bool(), d.ID(), d.String(MaxRestoreMark), d.Bool()
	var marks optionalMarks
	err = d.readOptionalFields(func(field int, r *wire.Reader) {
		switch field {
		case 1:
			m.Config.KeyHistory = r.Bool()
		case 2:
			marks = decodeMarks(r)
		}
	})
	m.Config = marks.applyTo(m.Config)
	return m, err
}

// Encode appends m to a message.
func (m *FinishRestoreRequest) Encode(w *wire.Writer) {
	w.Int64(int64(m.Seen))
	w.String(m.Mark)
}

// DecodeFinishRestoreRequest is the inverse of Encode.
func DecodeFinishRestoreRequest(b []byte) (FinishRestoreRequest, error) {
	d := newDecoder(b)
	m := FinishRestoreRequest{Seen: d.readOffset(), Mark: d.String(MaxRestoreMark)}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message.
func (m *LoadRequest) Encode(w *wire.Writer) {
	m.ID.Encode(w)
	w.String(m.Mark)
	w.Int64(int64(m.Follows))
	w.Int64(int64(m.End))
	w.Int64(int64(m.Start))
}

// DecodeLoadRequest is the inverse of Encode.
func DecodeLoadRequest(b []byte) (LoadRequest, error) {
	d := newDecoder(b)
	m := LoadRequest{ID: DecodeID(&d.Reader), Mark: d.String(MaxRestoreMark), Follows: d.readOffset(), End: d.readOffset(), Start: d.readOffset()}
	return m, d.skipOptionalFields()
}

// Encode appends m to a message. It truncates a long Text.
func (m *LoadResponse) Encode(w *wire.Writer) {
	w.Int16(int16(m.Code))
	w.String(m.Text[:min(len(m.Text), maxTextLength)])
	w.Int64(int64(m.End))
}

// DecodeLoadResponse is the inverse of Encode.
func DecodeLoadResponse(b []byte) (LoadResponse, error) {
	d := newDecoder(b)
	m := LoadResponse{Code: d.readErrorCode(), Text: d.String(maxTextLength), End: d.readOffset()}
	return m, d.skipOptionalFields()
}
