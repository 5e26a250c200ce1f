package partition

import (
	"maps"
	"slices"

	"github.com/samsalog/samsa/internal/base/wire"
)

// PartitionCounts returns, for each compacted topic with several partitions, all numbers of
// partitions that it has had, in ascending order. It omits the topics for which those are unknown:
// restored ones, and those without [Table.CreatedAt].
func (t *Table) PartitionCounts() (counts map[UUID][]int32) {
	for id := range t.creationOffsets {
		if ofTopic := t.partitionCountsOf(id); ofTopic != nil {
			counts = withEntry(counts, id, ofTopic)
		}
	}
	return counts
}

// partitionCountsOf returns one entry of [Table.PartitionCounts], or nil.
func (t *Table) partitionCountsOf(id UUID) (counts []int32) {
	createdAt := t.creationOffsets[id]
	if _, restored := t.restored[id]; restored || len(createdAt) < 2 || createdAt[0] == 0 || !t.topics[id].Config.Compact {
		return nil
	}
	for n := 1; n <= len(createdAt); n++ {
		if n == len(createdAt) || createdAt[n] != createdAt[n-1] {
			counts = append(counts, int32(n))
		}
	}
	return counts
}

// encodePartitionCounts writes [Image.PartitionCounts], sorted by ID.
func encodePartitionCounts(w *wire.Writer, counts map[UUID][]int32) {
	encodeList(w, slices.SortedFunc(maps.Keys(counts), compareUUID), func(id UUID, w *wire.Writer) {
		w.ID(id)
		encodeList(w, counts[id], func(n int32, w *wire.Writer) { w.Int32(n) })
	})
}

func decodePartitionCounts(r *wire.Reader) (counts map[UUID][]int32) {
	for range r.Count(maxListLength, 16+1) {
		if counts == nil {
			counts = make(map[UUID][]int32)
		}
		id := r.ID()
		counts[id] = wire.List(r, maxListLength, 4, r.Int32)
	}
	return counts
}
