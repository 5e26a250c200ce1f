package partition

import "slices"

// A State represents sets of brokers as sorted slices, with nil for the empty set. The functions in
// this file accept slices in any order, do not modify them, and return sets in that form.

// sortedBrokerSet returns ids sorted and without duplicates.
func sortedBrokerSet(ids []BrokerID) []BrokerID {
	if len(ids) == 0 {
		return nil
	}
	set := slices.Clone(ids)
	slices.Sort(set)
	return slices.Compact(set)
}

// union returns the brokers that are in a or b.
func union(a, b []BrokerID) []BrokerID {
	return sortedBrokerSet(slices.Concat(a, b))
}

// setDifference returns the brokers that are in a but not in b.
func setDifference(a, b []BrokerID) []BrokerID {
	return filterBrokers(a, func(id BrokerID) bool { return !slices.Contains(b, id) })
}

// intersect returns the brokers that are in both a and b.
func intersect(a, b []BrokerID) []BrokerID {
	return filterBrokers(a, func(id BrokerID) bool { return slices.Contains(b, id) })
}

func hasDuplicates(ids []BrokerID) bool { return len(sortedBrokerSet(ids)) < len(ids) }

func filterBrokers(ids []BrokerID, wanted func(BrokerID) bool) []BrokerID {
	var kept []BrokerID
	for _, id := range ids {
		if wanted(id) {
			kept = append(kept, id)
		}
	}
	return sortedBrokerSet(kept)
}
