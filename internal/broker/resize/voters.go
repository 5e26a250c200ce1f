package resize

import (
	"cmp"
	"slices"

	"github.com/samsalog/samsa/partition"
)

// maxVoters is the largest quorum that a resize forms. More voters would slow every change of the
// metadata, and tolerate more failures than the topics do.
const maxVoters = 5

// A VoterChange adds or removes one voter.
type VoterChange struct {
	Add, Remove partition.BrokerID
	Remaining   []partition.BrokerID // with Remove, the current voters that keep their vote
}

// chooseVoters returns the voters at the end of a resize. Their number is odd, because an even one
// tolerates no more failures than the odd number below it.
func chooseVoters(c Cluster) []partition.BrokerID {
	candidates := c.Resize().Brokers
	n := min(len(candidates), maxVoters)
	n -= 1 - n%2
	var chosen []partition.BrokerID
	inRack := make(map[string]int)
	for len(chosen) < n {
		best := slices.MinFunc(without(candidates, chosen), func(x, y partition.BrokerID) int {
			a, _ := c.Broker(x)
			b, _ := c.Broker(y)
			return cmp.Or(
				// Voting is all that a VoterOnly broker is for, but as the only voter it would be a
				// second single point of failure.
				preferTrue(a.VoterOnly == (n > 1), b.VoterOnly == (n > 1)),
				cmp.Compare(inRack[a.Rack], inRack[b.Rack]),
				preferTrue(slices.Contains(c.Voters, x), slices.Contains(c.Voters, y)),
				preferTrue(c.isActive(x), c.isActive(y)))
		})
		chosen = append(chosen, best)
		if b, _ := c.Broker(best); b.Rack != "" {
			inRack[b.Rack]++
		}
	}
	slices.Sort(chosen)
	return chosen
}

// nextVoterChange returns the next change on the way to the wanted voters, and whether there is one.
// The wanted voters must be running. Dead voters go before new ones come, and live ones after, so
// that no change needs more running voters than there are.
func nextVoterChange(c Cluster, want []partition.BrokerID) (VoterChange, bool) {
	surplus := without(slices.Concat(c.Learners, c.Voters), want)
	dead := filter(surplus, func(id partition.BrokerID) bool { return !c.isActive(id) })
	missing, remaining := without(want, c.Voters), intersect(c.Voters, want)
	switch {
	case len(dead) > 0 && len(without(c.Voters, dead)) > 0:
		return VoterChange{Remove: dead[0], Remaining: remaining}, true
	case len(missing) > 0:
		return VoterChange{Add: missing[0]}, true
	case len(surplus) > 0:
		last := func(x, y partition.BrokerID) int { return preferTrue(x != c.Controller, y != c.Controller) }
		return VoterChange{Remove: slices.MinFunc(surplus, last), Remaining: remaining}, true
	}
	return VoterChange{}, false
}

// isSafeVoterChange reports whether a change adds a running broker, or leaves a running majority. A fenced broker
// may still vote, so the quorum may depend on one that looks dead.
func (c Cluster) isSafeVoterChange(change VoterChange) bool {
	if change.Add != partition.NoBroker {
		return c.isActive(change.Add)
	}
	remaining := without(c.Voters, []partition.BrokerID{change.Remove})
	return 2*len(filter(remaining, c.isActive)) > len(remaining)
}
