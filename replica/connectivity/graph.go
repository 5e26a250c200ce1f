package connectivity

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// A Graph holds the latest report of each broker that has one.
type Graph map[partition.BrokerID]*Report

// Update stores the report of a broker. It returns true if a decision about a leader may now have another result.
func (g Graph) Update(from partition.BrokerID, r *Report) (changed bool) {
	var before, after Report
	if g[from] != nil {
		before = *g[from]
	}
	delete(g, from)
	if r != nil {
		after = *r
		g[from] = r
	}
	faultsChanged := !slices.Equal(before.Unreachable, after.Unreachable) ||
		!slices.Equal(before.Stalled, after.Stalled) ||
		before.MissesMetadata != after.MissesMetadata
	return faultsChanged || g.HasFaults() && !slices.Equal(before.Reachable, after.Reachable)
}

// MissesMetadata reports whether a broker would not learn of a new role (N7).
func (g Graph) MissesMetadata(id partition.BrokerID) bool {
	return g[id] != nil && g[id].MissesMetadata
}

// NeedsSurvey reports whether any broker asks for a survey (N1).
func (g Graph) NeedsSurvey() bool {
	for _, r := range g {
		if r.NeedsSurvey {
			return true
		}
	}
	return false
}

// HasFaults reports whether any broker is unreachable for another.
func (g Graph) HasFaults() bool {
	for _, r := range g {
		if len(r.Unreachable) > 0 {
			return true
		}
	}
	return false
}

// UnableToReach returns those of members that report a broker as unreachable.
func (g Graph) UnableToReach(id partition.BrokerID, members []partition.BrokerID) []partition.BrokerID {
	var unable []partition.BrokerID
	for _, member := range members {
		if g[member].cannotReach(id) {
			unable = append(unable, member)
		}
	}
	return unable
}

// IsCutOff reports whether a leader lacks links, and real requests fail because of that (N5).
func (g Graph) IsCutOff(leader partition.BrokerID, members []partition.BrokerID, required int) bool {
	return g.LacksLinks(leader, members, required) && g.hasStalledLinkTo(leader)
}

func (g Graph) hasStalledLinkTo(id partition.BrokerID) bool {
	for _, r := range g {
		if slices.Contains(r.Stalled, id) {
			return true
		}
	}
	return false
}

// LacksLinks reports whether broken links leave a leader with fewer than required of members, which include it.
func (g Graph) LacksLinks(leader partition.BrokerID, members []partition.BrokerID, required int) bool {
	unable := len(g.UnableToReach(leader, members))
	return unable > 0 && len(members)-unable < required
}

// Successor returns the first of the candidates that most of members can reach, or NoBroker if they are fewer than
// required (N6). A candidate reaches itself.
func (g Graph) Successor(candidates, members []partition.BrokerID, required int) partition.BrokerID {
	best, most := partition.NoBroker, required-1
	for _, candidate := range candidates {
		count := 0
		for _, member := range members {
			if member == candidate || g[member].Reaches(candidate) {
				count++
			}
		}
		if count > most {
			best, most = candidate, count
		}
	}
	return best
}

// UsableReplicas returns the replicas of a partition that could count towards its MinISR if their links worked: the
// leader, and those on active brokers that are in the ISR or have the disk space to join it.
func UsableReplicas(s *partition.State, lookup func(partition.BrokerID) (partition.Broker, bool)) []partition.BrokerID {
	return slices.DeleteFunc(slices.Clone(s.Replicas), func(id partition.BrokerID) bool {
		b, registered := lookup(id)
		isUsable := registered && !b.Fenced && !b.Stopping && (!b.Full || slices.Contains(s.ISR, id))
		return !isUsable && id != s.Leader
	})
}
