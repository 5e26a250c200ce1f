package leadership

import (
	"cmp"
	"slices"
	"time"

	"github.com/samsalog/samsa/partition"
)

// This file chooses the brokers that are polled first. The choice affects only the cost of a confirmation: if
// their reports do not suffice, the others are polled too.

// requestCost is added to each expected latency, so that among fast brokers the smaller set is preferred.
const requestCost = time.Millisecond

// A LatencyFunc returns the expected duration of a poll of a broker.
type LatencyFunc func(partition.BrokerID) time.Duration

// Candidates returns the brokers whose reports can help to confirm the leader. It may include the leader.
func (v *View) Candidates() []partition.BrokerID {
	candidates := slices.Concat(v.Successors(), v.Voters)
	slices.Sort(candidates)
	return slices.Compact(candidates)
}

// FirstPolls returns the cheapest set of other brokers whose reports normally confirm the leader: either the
// possible successors (L2) or the nearest voters (L3).
func (v *View) FirstPolls(latency LatencyFunc) []partition.BrokerID {
	successors := v.Successors()
	voters := NearestVoters(v.State.Leader, v.Voters, latency)
	if costOf(voters, latency) < costOf(successors, latency) {
		return voters
	}
	return successors
}

// NearestVoters returns the fewest and fastest other voters that, together with self, overlap every majority.
func NearestVoters(self partition.BrokerID, voters []partition.BrokerID, latency LatencyFunc) []partition.BrokerID {
	others := slices.DeleteFunc(slices.Clone(voters), func(id partition.BrokerID) bool { return id == self })
	slices.SortStableFunc(others, func(a, b partition.BrokerID) int { return cmp.Compare(latency(a), latency(b)) })
	ownVotes := len(voters) - len(others)
	needed := 0
	for needed < len(others) && !overlapsEveryMajority(ownVotes+needed, len(voters)) {
		needed++
	}
	return others[:needed]
}

// costOf weighs the number of polls by the latency of the slowest.
func costOf(brokers []partition.BrokerID, latency LatencyFunc) time.Duration {
	var slowest time.Duration
	for _, id := range brokers {
		slowest = max(slowest, latency(id))
	}
	return time.Duration(len(brokers)) * (slowest + requestCost)
}
