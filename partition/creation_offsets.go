package partition

import (
	"fmt"

	"github.com/samsalog/samsa/internal/base/wire"
	"github.com/samsalog/samsa/log"
)

// partitionCreationOffsets maps each topic to the offsets of the metadata entries that created its
// partitions, indexed by partition.
type partitionCreationOffsets map[UUID][]log.Offset

// CreatedAt returns the offset of the metadata entry that created a partition. The offset orders
// the creation relative to any other event that carries a metadata offset, without relying on
// clocks. It is 0 if the partition was created by an earlier release that did not record it.
// CreatedAt returns false if the partition does not exist.
func (t *Table) CreatedAt(id ID) (log.Offset, bool) {
	if _, ok := t.Partition(id); !ok {
		return 0, false
	}
	if at := t.creationOffsets[id.Topic]; int(id.Partition) < len(at) {
		return at[id.Partition], true
	}
	return 0, true
}

// recordPartitionCreationOffsets records that the current entry created the topic's partitions from
// index first on.
func (t *Table) recordPartitionCreationOffsets(topic UUID, first int) {
	at := make([]log.Offset, len(t.topics[topic].Partitions))
	copy(at, t.creationOffsets[topic])
	for i := first; i < len(at); i++ {
		at[i] = t.lastAppliedOffset
	}
	if t.creationOffsets == nil {
		t.creationOffsets = make(partitionCreationOffsets)
	}
	t.creationOffsets[topic] = at
}

// encodeCreationOffsets appends a snapshotTypeCreationOffsets record for each topic that has
// creation offsets.
func (t *Table) encodeCreationOffsets(w *wire.Writer) {
	for _, id := range t.topicIDsSortedByName {
		if at := t.creationOffsets[id]; at != nil {
			w.Uint8(snapshotTypeCreationOffsets)
			w.ID(id)
			w.Count(len(at))
			for _, offset := range at {
				w.Int64(int64(offset))
			}
		}
	}
}

// readCreationOffsets decodes the fields of a snapshotTypeCreationOffsets record into b.
func readCreationOffsets(r *wire.Reader, b partitionCreationOffsets) {
	id := UUID(r.ID())
	at := wire.List(r, maxListLength, 8, func() log.Offset { return log.Offset(r.Int64()) })
	if b[id] != nil {
		r.Failf("births of topic %s are there twice", id)
	}
	b[id] = at
}

// restoreCreationOffsets validates b against the topics of a restored table and installs it.
func (t *Table) restoreCreationOffsets(b partitionCreationOffsets) error {
	for id, at := range b {
		if topic, ok := t.topics[id]; !ok || len(at) == 0 || len(at) != len(topic.Partitions) {
			return fmt.Errorf("impossible metadata: births of %d partitions of topic %s", len(at), id)
		}
	}
	if len(b) > 0 {
		t.creationOffsets = b
	}
	return nil
}
