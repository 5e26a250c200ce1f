package partition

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
