package group

import (
	"time"

	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// While a topic is being restored, a coordinator assigns none of its partitions, and makes ordinary
// commits and fetches for it wait. So the first member that gets a partition starts at the restored
// commit.
//
// This holds with stale metadata too, because a topic is marked from its creation and unmarked only
// once, and all checks run in tasks. As long as a coordinator sees the mark, it has accepted no
// progress that a restored commit could rewind.

// restoredCommit is the input for commits whose topics have the mark of their restore.
type restoredCommit struct {
	token   uint64
	request offsets.CommitRequest
}

func (restoredCommit) input() {}

// restoredGroupRetention exempts a restored group from expiry until a member joins. An archive does not say
// whether the group was exempt.
const restoredGroupRetention = 100 * 365 * 24 * time.Hour

// backdateGroup applies [offsets.CommitRequest.Began].
func (c *Coordinator) backdateGroup(began log.Offset) {
	switch {
	case began <= 0:
	case c.groupRecord == nil:
		c.writeRecord(GroupRecord{Began: began, RetentionMs: restoredGroupRetention.Milliseconds()})
	case began < c.groupRecord.Began:
		c.writeRecord(GroupRecord{Began: began, RetentionMs: c.groupRecord.RetentionMs})
	}
}

// creationOffsets returns [offsets.FetchResponse.Created].
func (s *Service) creationOffsets(ids []partition.ID) (created []log.Offset) {
	for _, id := range ids {
		at, exists := s.meta.CreatedAt(id)
		if !exists {
			at = -1
		}
		created = append(created, at)
	}
	return created
}

// checkRestoreMarks returns OK if all topics of r have its mark. Otherwise it returns NotRestoring, or
// UnknownTopic if this broker's metadata may be behind.
func (s *Service) checkRestoreMarks(r *offsets.RestoreRequest) partition.Code {
	for _, p := range r.Partitions {
		switch mark, exists := s.meta.RestoreMark(p.ID.Topic); {
		case !exists:
			return partition.UnknownTopic
		case mark != r.Mark:
			return partition.NotRestoring
		}
	}
	return partition.OK
}

func (s *Service) isRestoring(id partition.ID) bool {
	mark, _ := s.meta.RestoreMark(id.Topic)
	return mark != ""
}

// isAssignable reports whether a topic exists and is not being restored.
func (s *Service) isAssignable(topic partition.UUID) bool {
	mark, exists := s.meta.RestoreMark(topic)
	return exists && mark == ""
}
