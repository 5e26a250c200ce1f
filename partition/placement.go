package partition

import (
	"cmp"
	"fmt"
	"slices"
)

// Place assigns replicas to the new partitions of a topic. Each returned list is in order of
// preference, with the preferred leader first. start is any non-negative number and selects the
// broker at which the assignment begins. The result is deterministic and does not depend on the
// order of brokers.
//
// Leaders are spread evenly over the active brokers, and replicas over all given brokers. The
// followers of each leader's partitions are spread over the other brokers, so that they share its
// load if it fails. Each partition uses as many racks as possible; a broker without a rack counts
// as a separate rack. A fenced or stopping broker is a preferred leader only if no broker is
// active. Voter-only brokers get no replicas.
//
// If the topic already has partitions, present has their replica lists, which count when balancing.
//
// The error matches [InvalidReplicas].
func Place(brokers []Broker, present [][]BrokerID, partitions, replicas, start int) ([][]BrokerID, error) {
	brokers = slices.DeleteFunc(slices.Clone(brokers), func(b Broker) bool { return b.VoterOnly })
	if partitions < 0 || replicas < 1 || start < 0 {
		text := fmt.Sprintf("%d partitions of %d replicas from broker %d on", partitions, replicas, start)
		return nil, &Error{Code: InvalidReplicas, Text: text}
	}
	if replicas > len(brokers) {
		text := fmt.Sprintf("%d replicas wanted of %d brokers", replicas, len(brokers))
		return nil, &Error{Code: InvalidReplicas, Text: text}
	}
	p := newPlacement(brokers)
	p.countExistingReplicas(present)
	leaders := p.chooseLeaders(partitions, start)
	placed := make([][]int, partitions)
	for i, leader := range leaders {
		placed[i] = p.chooseReplicas(leader, replicas, i)
	}
	p.rebalanceFollowers(placed)
	lists := make([][]BrokerID, partitions)
	for i, list := range placed {
		lists[i] = p.orderReplicas(list)
	}
	return lists, nil
}

// A replicaPlacement tracks the replicas assigned to each broker so far. Brokers are referred to by
// their index in brokers, which is sorted by ID.
type replicaPlacement struct {
	brokers             []Broker
	rackOfBroker        []int   // rack number of each broker
	leaderCount         []int   // number of partitions for which each broker is the preferred leader
	replicaCount        []int   // number of replicas on each broker
	followerCount       [][]int // [l][f] counts the partitions with leader l and follower f
	failoverLeaderCount [][]int // [l][f] counts the partitions with leader l and f as second choice
	replicasPerRack     []int   // number of replicas of the current partition in each rack
}

func newPlacement(brokers []Broker) *replicaPlacement {
	n := len(brokers)
	p := &replicaPlacement{
		brokers: slices.Clone(brokers), rackOfBroker: make([]int, n), leaderCount: make([]int, n), replicaCount: make([]int, n),
		followerCount: make([][]int, n), failoverLeaderCount: make([][]int, n),
	}
	slices.SortFunc(p.brokers, func(a, b Broker) int { return cmp.Compare(a.ID, b.ID) })
	byName := make(map[string]int)
	racks := 0
	for i, b := range p.brokers {
		p.followerCount[i], p.failoverLeaderCount[i] = make([]int, n), make([]int, n)
		number, known := byName[b.Rack]
		if !known || b.Rack == "" {
			number = racks
			racks++
			byName[b.Rack] = number
		}
		p.rackOfBroker[i] = number
	}
	p.replicasPerRack = make([]int, racks)
	return p
}

// countExistingReplicas adds the topic's existing partitions to the counts.
func (p *replicaPlacement) countExistingReplicas(present [][]BrokerID) {
	for _, list := range present {
		for i, id := range list {
			b, ok := slices.BinarySearchFunc(p.brokers, id, func(b Broker, id BrokerID) int { return cmp.Compare(b.ID, id) })
			if !ok {
				continue // the broker is not among the candidates
			}
			p.replicaCount[b]++
			if i == 0 {
				p.leaderCount[b]++
			}
		}
	}
}

// chooseLeaders returns the preferred leader of each new partition. All leaders are counted before
// any follower is chosen, so that the followers can even out the imbalance.
func (p *replicaPlacement) chooseLeaders(partitions, start int) []int {
	var eligible []int
	for i, b := range p.brokers {
		if !b.Fenced && !b.Stopping {
			eligible = append(eligible, i)
		}
	}
	if len(eligible) == 0 {
		for i := range p.brokers {
			eligible = append(eligible, i)
		}
	}
	leaders := make([]int, partitions)
	for i := range leaders {
		next := eligible[(i+start)%len(eligible)]
		for j := range eligible {
			if c := eligible[(i+start+j)%len(eligible)]; p.leaderCount[c] < p.leaderCount[next] {
				next = c
			}
		}
		p.leaderCount[next]++
		p.replicaCount[next]++
		leaders[i] = next
	}
	return leaders
}

// chooseReplicas returns the replicas of the new partition with index turn. Ties are broken the
// same way for len(p.brokers) consecutive partitions, so that each full round is balanced.
func (p *replicaPlacement) chooseReplicas(leader, replicas, turn int) []int {
	clear(p.replicasPerRack)
	p.replicasPerRack[p.rackOfBroker[leader]]++
	chosen := []int{leader}
	for len(chosen) < replicas {
		next := p.bestFollower(chosen, turn)
		p.replicaCount[next]++
		p.followerCount[leader][next]++
		p.replicasPerRack[p.rackOfBroker[next]]++
		chosen = append(chosen, next)
	}
	return chosen
}

// rebalanceFollowers moves followers from more loaded to less loaded brokers, as long as that
// improves the balance without reducing rack diversity. It is needed because the greedy assignment
// cannot anticipate the constraints of later partitions.
func (p *replicaPlacement) rebalanceFollowers(placed [][]int) {
	for p.moveOneFollower(placed) {
	}
}

// moveOneFollower makes one such move and reports whether it found any. Every move reduces the
// imbalance, so rebalanceFollowers terminates.
func (p *replicaPlacement) moveOneFollower(placed [][]int) bool {
	for _, list := range placed {
		for i, from := range list {
			if i == 0 {
				continue
			}
			for to := range p.brokers {
				if p.replicaCount[from]-p.replicaCount[to] < 2 || slices.Contains(list, to) || !p.keepsRackSpread(list, from, to) {
					continue
				}
				list[i] = to
				p.replicaCount[from]--
				p.replicaCount[to]++
				return true
			}
		}
	}
	return false
}

// keepsRackSpread reports whether replacing broker from with broker to leaves list spread over the
// racks at least as well.
func (p *replicaPlacement) keepsRackSpread(list []int, from, to int) bool {
	leaves, enters := 0, 0
	for _, c := range list {
		if p.rackOfBroker[c] == p.rackOfBroker[from] {
			leaves++
		}
		if p.rackOfBroker[c] == p.rackOfBroker[to] {
			enters++
		}
	}
	return p.rackOfBroker[from] == p.rackOfBroker[to] || enters < leaves
}

// orderReplicas returns the broker IDs of one partition's replicas. The leader comes first, and the
// followers are ordered by how rarely they have been that leader's second choice.
func (p *replicaPlacement) orderReplicas(list []int) []BrokerID {
	successors := p.failoverLeaderCount[list[0]]
	slices.SortStableFunc(list[1:], func(a, b int) int { return cmp.Compare(successors[a], successors[b]) })
	if len(list) > 1 {
		successors[list[1]]++
	}
	ids := make([]BrokerID, len(list))
	for i, c := range list {
		ids[i] = p.brokers[c].ID
	}
	return ids
}

// bestFollower returns the next broker to add to chosen. It prefers the rack with the fewest
// replicas of this partition, then the broker with the fewest replicas, then the broker that
// follows this leader least often.
func (p *replicaPlacement) bestFollower(chosen []int, turn int) int {
	leader := p.followerCount[chosen[0]]
	best := -1
	for i := range p.brokers {
		c := (i + chosen[0] + 1 + turn/len(p.brokers)) % len(p.brokers)
		if slices.Contains(chosen, c) {
			continue
		}
		if best < 0 || cmp.Or(
			cmp.Compare(p.replicasPerRack[p.rackOfBroker[c]], p.replicasPerRack[p.rackOfBroker[best]]),
			cmp.Compare(p.replicaCount[c], p.replicaCount[best]),
			cmp.Compare(leader[c], leader[best]),
		) < 0 {
			best = c
		}
	}
	return best
}
