package group

import (
	"slices"

	"github.com/samsalog/samsa/offsets"
	"github.com/samsalog/samsa/partition"
)

// A partition set is a slice without duplicates, sorted by offsets.CompareID. Sets are immutable,
// so they can be shared.

// sorted returns the partitions in ids as a new set.
func sorted(ids []partition.ID) []partition.ID {
	ids = slices.Clone(ids)
	slices.SortFunc(ids, offsets.CompareID)
	return slices.Compact(ids)
}

func contains(set []partition.ID, id partition.ID) bool {
	_, found := slices.BinarySearchFunc(set, id, offsets.CompareID)
	return found
}

// union returns the partitions that are in a or b.
func union(a, b []partition.ID) []partition.ID {
	if len(a) == 0 {
		return b
	}
	if len(b) == 0 {
		return a
	}
	return sorted(slices.Concat(a, b))
}

// minus returns the partitions that are in a but not in b, or nil if there are none.
func minus(a, b []partition.ID) []partition.ID {
	return filter(a, func(id partition.ID) bool { return !contains(b, id) })
}

// intersect returns the partitions that are in both a and b, or nil if there are none.
func intersect(a, b []partition.ID) []partition.ID {
	return filter(a, func(id partition.ID) bool { return contains(b, id) })
}

// filter returns the elements of a for which keep is true, or nil if there are none.
func filter(a []partition.ID, keep func(partition.ID) bool) []partition.ID {
	var kept []partition.ID
	for _, id := range a {
		if keep(id) {
			kept = append(kept, id)
		}
	}
	return kept
}
