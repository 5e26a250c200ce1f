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
	return sortIntoSet(slices.Clone(ids))
}

// sortIntoSet is like sortedPartitionSet, but reuses ids.
func sortIntoSet(ids []partition.ID) []partition.ID {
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
	return sortIntoSet(slices.Concat(a, b))
}

// subtractPartitions returns the partitions that are in a but not in b, or nil if there are none.
func subtractPartitions(a, b []partition.ID) []partition.ID {
	inB := partitionSearch(b)
	return filterPartitions(a, func(id partition.ID) bool { return !inB(id) })
}

// intersectPartitions returns the partitions that are in both a and b, or nil if there are none.
func intersectPartitions(a, b []partition.ID) []partition.ID {
	return filterPartitions(a, partitionSearch(b))
}

// partitionSearch returns [containsPartition] for one set, as a [sequentialSearch].
func partitionSearch(set []partition.ID) func(partition.ID) bool {
	search := sequentialSearch(set, offsets.CompareID)
	return func(id partition.ID) bool {
		_, found := search(id)
		return found
	}
}

// sequentialSearch returns a function that finds a key in a sorted slice. It first tries the element
// after the previous result, so the keys of a similar slice take one comparison each.
func sequentialSearch[E, K any](sorted []E, compare func(E, K) int) func(K) (E, bool) {
	next := 0
	return func(key K) (element E, found bool) {
		if next == len(sorted) || compare(sorted[next], key) != 0 {
			next, found = slices.BinarySearchFunc(sorted, key, compare)
			if !found {
				return element, false
			}
		}
		next++
		return sorted[next-1], true
	}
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
