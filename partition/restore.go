package partition

import (
	"maps"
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
	r.Topic.encodeComplete(w)
	encodeList(w, r.Members, Member.Encode)
	w.String(r.Mark)
}

func (d *decoder) readRestoreTopic() (r RestoreTopic) {
	r.Topic = d.readTopicAndAdditions()
	r.Members = decodeList(d, maxListLength, minEncodedMemberSize, decodeMember)
	r.Mark = d.String(MaxRestoreMark)
	return r
}

// encodeRestored writes [Image.Restored], sorted by ID.
func encodeRestored(w *wire.Writer, restored map[UUID]string) {
	encodeList(w, slices.SortedFunc(maps.Keys(restored), compareUUID), func(id UUID, w *wire.Writer) {
		w.ID(id)
		w.String(restored[id])
	})
}

func decodeRestored(r *wire.Reader) (restored map[UUID]string) {
	for range r.Count(maxListLength, 16+1) {
		if restored == nil {
			restored = make(map[UUID]string)
		}
		id := r.ID()
		restored[id] = r.String(MaxRestoreMark)
	}
	return restored
}
