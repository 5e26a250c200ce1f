package node

import (
	"github.com/samsalog/samsa/internal/topics"
	"github.com/samsalog/samsa/log"
	"github.com/samsalog/samsa/partition"
)

// isWaitTopic reports whether handlers keep their waiting records in a topic. They write a tombstone
// there to take over a partition or to finish a job, so it shares the reserved disk space of commits.
func isWaitTopic(t *partition.TopicConfig) bool {
	_, role := topics.ParseName(t.Name) // after a restart, t has only the fields of a label
	return role == topics.Wait
}

// isCronTopic reports whether a topic has the slots of a recurring job. They share the reserved disk space
// too, and thus the headroom, because that job may be the one that deletes files.
func isCronTopic(t *partition.TopicConfig) bool {
	_, role := topics.ParseName(t.Name)
	return role == topics.Cron
}

// isDeadLetterTopic reports whether a topic has a group's dead letters. They share the reserved disk space
// too, because a record that cannot become one holds the commit, and so the deletion of handled records.
func isDeadLetterTopic(t *partition.TopicConfig) bool {
	_, role := topics.ParseName(t.Name)
	return role == topics.DeadLetters
}

// maxSlotBatchBytes exceeds the batch of a slot with the longest schedule and job name.
const maxSlotBatchBytes = 4 << 10

// CheckSpace limits dead letters to an eighth of the space that is kept free. That is half of what the log
// allows, and leaves the other half for tombstones, slots and commits. The jobs in wait topics, and batches in a
// cron topic that are too large for a slot, get a sixteenth, so that they leave space for dead letters.
func (h replicaCallbacks) CheckSpace(b log.Batch) error {
	if err := h.replica.checkMemory(b); err != nil {
		return err
	}
	if !h.replica.limitsSpaceOf(b) {
		return nil
	}
	cfg := h.replica.env.cfg
	disk, ok := cfg.FS.(log.Roomer)
	if !ok {
		return nil
	}
	kept := h.replica.env.keptFreeBytes
	share := kept / 16
	if isDeadLetterTopic(&h.replica.Topic) {
		share = kept / 8
	}
	want := kept - share + int64(len(b))
	free, err := h.replica.env.removals.MakeRoom(disk, cfg.Dir, want)
	if err == nil && free < want && !onlyTombstones(b) {
		return &log.FullError{Dir: cfg.Dir, Room: free, Reserve: kept}
	}
	return nil // the log handles a disk that cannot report its free space
}

// limitsSpaceOf reports whether CheckSpace applies to a batch.
func (r *Replica) limitsSpaceOf(b log.Batch) bool {
	tooLargeForSlot := len(b) > maxSlotBatchBytes && isCronTopic(&r.Topic)
	return (isWaitTopic(&r.Topic) || isDeadLetterTopic(&r.Topic) || tooLargeForSlot) && !b.Control()
}

func onlyTombstones(b log.Batch) bool {
	for rec, err := range b.Records() {
		if err != nil || rec.Value != nil {
			return false
		}
	}
	return true
}
