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

// Layout implements [wire.Message]. It does not validate the config.
func (m *RestoreTopicRequest) Layout(c *wire.Codec) {
	layOutCompleteConfig(&m.Config, &m.KafkaConfigs, c)
	c.Bool(&m.FormerlyCompacted)
	c.ID(&m.Topic)
	c.String(&m.Mark, MaxRestoreMark)
	c.Bool(&m.ValidateOnly)
	c.Flag(1, &m.Config.KeyHistory)
	layOutOptionalMarks(c, 2, m.Config.hasChoices(), &m.Config)
}

// Layout implements [wire.Message].
func (m *FinishRestoreRequest) Layout(c *wire.Codec) {
	c.Int64(&m.Seen)
	c.String(&m.Mark, MaxRestoreMark)
}

// Layout implements [wire.Message].
func (m *LoadRequest) Layout(c *wire.Codec) {
	m.ID.Layout(c)
	c.String(&m.Mark, MaxRestoreMark)
	c.Int64(&m.Follows)
	c.Int64(&m.End)
	c.Int64(&m.Start)
}

// Layout implements [wire.Message].
func (m *LoadResponse) Layout(c *wire.Codec) {
	c.Int16(&m.Code)
	c.Text(&m.Text, maxTextLength)
	c.Int64(&m.End)
}
