package partition

import (
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

// A restore creates topics with the IDs that they had in another cluster, and with a mark that
// identifies the restore. A marked topic accepts only [LoadRequest]s and restored commits with that
// mark. Other requests get a retriable code, and neither retention nor compaction applies.
// [FinishRestore] removes the mark from all its topics at once. A topic is never marked again.

// MaxRestoreMark is the maximum length of a restore mark, in bytes.
const MaxRestoreMark = 512

// RestoreMark returns the mark of a topic that is being restored, and "" for any other topic.
func (t *Table) RestoreMark(topic UUID) string { return t.restored[topic] }

// TopicIDUsed reports whether a topic has the ID, or a restore has ever created a topic with it.
// Such an ID cannot be used again, because an absent broker may still have the old replicas.
func (t *Table) TopicIDUsed(id UUID) bool {
	_, exists := t.topics[id]
	_, restored := t.restored[id]
	return exists || restored
}

// TopicsWithMark returns the sorted IDs of the topics that have a restore mark.
func (t *Table) TopicsWithMark(mark string) []UUID {
	var ids []UUID
	for id, m := range t.restored {
		if m == mark && m != "" {
			ids = append(ids, id)
		}
	}
	slices.SortFunc(ids, compareUUID)
	return ids
}

func (a *recordApplier) restoreTopic(r RestoreTopic) bool {
	if r.Mark == "" || !a.createTopic(r.CreateTopic) {
		return false
	}
	if a.restored == nil {
		a.restored = make(map[UUID]string)
	}
	a.restored[r.Topic.ID] = r.Mark
	return true
}

func (a *recordApplier) finishRestore(r FinishRestore) bool {
	ids := a.TopicsWithMark(r.Mark)
	for _, id := range ids {
		a.restored[id], a.changedTopics[id] = "", true
	}
	return len(ids) > 0
}

func (r RestoreTopic) encode(w *wire.Writer) {
	if r.Topic.Config.KeyHistory {
		w.Uint8(typeRestoreTopicWithKeyHistory)
	} else {
		w.Uint8(typeRestoreTopic)
	}
	w.Write(r, layOutRestoredTopic)
}

func layOutRestoredTopic(r *RestoreTopic, c *wire.Codec) {
	layOutCompleteTopic(&r.Topic, c)
	layOutMembers(&r.Members, c)
	c.String(&r.Mark, MaxRestoreMark)
}

// layOutRestoreMarks codes [Image.Restored], sorted by ID.
func layOutRestoreMarks(marks *map[UUID]string, c *wire.Codec) {
	for id, mark := range c.Map(marks, maxListLength, 16+1, compareUUID) {
		c.ID(id)
		c.String(mark, MaxRestoreMark)
	}
}
