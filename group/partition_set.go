package group

import (
	"slices"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A partition set is a slice without duplicates, sorted by offsets.CompareID. Sets are immutable,
// so they can be shared.

// sortedPartitionSet returns the partitions in ids as a new set.
func sortedPartitionSet(ids []partition.ID) []partition.ID {
	ids = slices.Clone(ids)
	slices.SortFunc(ids, offsets.CompareID)
	return slices.Compact(ids)
}

func containsPartition(set []partition.ID, id partition.ID) bool {
	_, found := slices.BinarySearchFunc(set, id, offsets.CompareID)
	return found
}

// unionPartitions returns the partitions that are in a or b.
func unionPartitions(a, b []partition.ID) []partition.ID {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	return sortedPartitionSet(slices.Concat(a, b))
}

// subtractPartitions returns the partitions that are in a but not in b, or nil if there are none.
func subtractPartitions(a, b []partition.ID) []partition.ID {
	return filterPartitions(a, func(id partition.ID) bool { return !containsPartition(b, id) })
}

// intersectPartitions returns the partitions that are in both a and b, or nil if there are none.
func intersectPartitions(a, b []partition.ID) []partition.ID {
	return filterPartitions(a, func(id partition.ID) bool { return containsPartition(b, id) })
}

// filterPartitions returns the elements of a for which keep is true, or nil if there are none.
func filterPartitions(a []partition.ID, keep func(partition.ID) bool) []partition.ID {
	var kept []partition.ID
	for _, id := range a {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}
