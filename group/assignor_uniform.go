package group

import (
	"slices"

	"github.com/samsalog/samsa/partition"
)

// Uniform is the default assignor. It gives all members the same number of partitions, as far as
// their subscriptions allow, and moves as few partitions as possible.
//
// Each member first keeps its previous partitions, and each unassigned partition goes to the least
// loaded subscriber. The assignor then repeatedly searches for a path from one member to another
// that has at least two partitions fewer, and moves one partition along each edge of that path.
// When no such path is left, no assignment is more even (Harvey et al., Semi-matchings for
// bipartite graphs and load balancing). With identical subscriptions, the partition counts then
// differ by at most one.
type Uniform struct{}

// Assign implements [Assignor].
func (Uniform) Assign(members []Subscriber, topics []Topic) [][]partition.ID {
	return newUniformBalancer(members, topics).balance()
}

func (b *uniformBalancer) balance() [][]partition.ID {
	b.assignFreePartitions(b.retainPreviousPartitions())
	for b.improveBalanceOnce() {
	}
	for i := range b.partitionsByMember {
		b.partitionsByMember[i] = sortIntoSet(b.partitionsByMember[i])
	}
	return b.partitionsByMember
}

// A uniformBalancer holds an assignment while Uniform computes it. Members and topics are
// identified by index.
type uniformBalancer struct {
	subscriptionIndex
	members                []Subscriber
	topicsByMember         [][]int          // subscribed topics of each member
	membersByTopic         [][]int          // subscribers of each topic
	partitionsByMember     [][]partition.ID // partitions of each member
	countsByMemberAndTopic [][]int          // number of assigned partitions, by member and topic

	// isLocal breaks ties, and may be nil. See localUniform.
	isLocal func(member int, id partition.ID) bool
}

func newUniformBalancer(members []Subscriber, topics []Topic) *uniformBalancer {
	b := &uniformBalancer{
		subscriptionIndex: newSubscriptionIndex(members, topics), members: members,
		topicsByMember: make([][]int, len(members)), membersByTopic: make([][]int, len(topics)),
		partitionsByMember: make([][]partition.ID, len(members)), countsByMemberAndTopic: make([][]int, len(members)),
	}
	for t := range topics {
		for m := range members {
			if b.subscribes[m][t] {
				b.topicsByMember[m] = append(b.topicsByMember[m], t)
				b.membersByTopic[t] = append(b.membersByTopic[t], m)
			}
		}
	}
	for m := range members {
		b.countsByMemberAndTopic[m] = make([]int, len(topics))
	}
	return b
}

func (b *uniformBalancer) addPartition(m int, id partition.ID) {
	b.partitionsByMember[m] = append(b.partitionsByMember[m], id)
	b.countsByMemberAndTopic[m][b.topicIndex[id.Topic]]++
}

// retainPreviousPartitions lets each member keep its previous partitions, and returns the
// unassigned partitions.
func (b *uniformBalancer) retainPreviousPartitions() []partition.ID {
	taken := make(map[partition.ID]bool, len(b.topics))
	for m := range b.members {
		for _, id := range b.members[m].Target {
			if b.mayHave(m, id) && !taken[id] {
				taken[id] = true
				b.addPartition(m, id)
			}
		}
	}
	// Assign the topics with the fewest subscribers first. The other topics can even out the load
	// afterwards.
	order := make([]int, len(b.topics))
	for t := range order {
		order[t] = t
	}
	slices.SortStableFunc(order, func(s, t int) int { return len(b.membersByTopic[s]) - len(b.membersByTopic[t]) })
	var free []partition.ID
	for _, t := range order {
		for p := range b.topics[t].Partitions {
			id := partition.ID{Topic: b.topics[t].ID, Partition: partition.PartitionID(p)}
			if !taken[id] && len(b.membersByTopic[t]) > 0 {
				free = append(free, id)
			}
		}
	}
	return free
}

// assignFreePartitions assigns each free partition to the least loaded subscriber of its topic.
func (b *uniformBalancer) assignFreePartitions(free []partition.ID) {
	for _, id := range free {
		t := b.topicIndex[id.Topic]
		best := b.membersByTopic[t][0]
		for _, m := range b.membersByTopic[t] {
			if b.isLessLoadedMember(m, best, t) || b.localityGain(id, best, m) > 0 && !b.isLessLoadedMember(best, m, t) {
				best = m
			}
		}
		b.addPartition(best, id)
	}
}

// isLessLoadedMember reports whether member m is a better choice than member n for a partition of
// topic t.
func (b *uniformBalancer) isLessLoadedMember(m, n, t int) bool {
	if len(b.partitionsByMember[m]) != len(b.partitionsByMember[n]) {
		return len(b.partitionsByMember[m]) < len(b.partitionsByMember[n])
	}
	return b.countsByMemberAndTopic[m][t] < b.countsByMemberAndTopic[n][t]
}

// improveBalanceOnce reduces one member's load by moving partitions along one path, and reports
// whether it found such a path.
func (b *uniformBalancer) improveBalanceOnce() bool {
	order := make([]int, len(b.members))
	for m := range order {
		order[m] = m
	}
	slices.SortStableFunc(order, func(m, n int) int { return len(b.partitionsByMember[n]) - len(b.partitionsByMember[m]) })
	if len(order) == 0 {
		return false
	}
	least := len(b.partitionsByMember[order[len(order)-1]])
	searcher := newTransferPathSearch(b) // shared: if a member was a dead end for one source, it is for less loaded ones
	for _, m := range order {
		if len(b.partitionsByMember[m]) < least+2 {
			return false
		}
		if path := searcher.findPathToLessLoadedMember(m); path != nil {
			b.applyTransfers(path)
			return true
		}
	}
	return false
}

// applyTransfers performs each transfer of the path.
func (b *uniformBalancer) applyTransfers(path []partitionTransfer) {
	for _, s := range path {
		at := b.choosePartitionToMove(s)
		id := b.partitionsByMember[s.from][at]
		b.partitionsByMember[s.from] = slices.Delete(b.partitionsByMember[s.from], at, at+1)
		b.countsByMemberAndTopic[s.from][s.topic]--
		b.addPartition(s.to, id)
	}
}

// choosePartitionToMove returns the index, among the partitions of s.from, of the one whose move gains
// the most locality. Among equals it is the highest, so that the member keeps the lowest ones.
func (b *uniformBalancer) choosePartitionToMove(s partitionTransfer) int {
	owned := b.partitionsByMember[s.from]
	best, bestGain := -1, 0
	for i, id := range owned {
		if id.Topic != b.topics[s.topic].ID {
			continue
		}
		if gain := b.localityGain(id, s.from, s.to); best < 0 || gain > bestGain || gain == bestGain && id.Partition > owned[best].Partition {
			best, bestGain = i, gain
		}
	}
	return best
}

// localityGain returns 1 if a partition is local only to member to, -1 if only to member from, and
// otherwise 0.
func (b *uniformBalancer) localityGain(id partition.ID, from, to int) int {
	switch {
	case b.isLocal == nil || b.isLocal(from, id) == b.isLocal(to, id):
		return 0
	case b.isLocal(to, id):
		return 1
	}
	return -1
}

// A partitionTransfer moves one partition of a topic from one member to another.
type partitionTransfer struct{ from, to, topic int }

// A transferPathSearch is a breadth-first search for less loaded members.
type transferPathSearch struct {
	balancer          *uniformBalancer
	incomingTransfers []partitionTransfer // transfer by which each member was reached
	visitedMembers    []bool
	visitedTopics     []bool
}

func newTransferPathSearch(b *uniformBalancer) *transferPathSearch {
	return &transferPathSearch{
		balancer: b, incomingTransfers: make([]partitionTransfer, len(b.members)),
		visitedMembers: make([]bool, len(b.members)), visitedTopics: make([]bool, len(b.topics)),
	}
}

// findPathToLessLoadedMember returns a shortest path from the given member to one that has at least
// two partitions fewer, or nil if there is none. Among equally close members, it picks the least
// loaded.
func (s *transferPathSearch) findPathToLessLoadedMember(from int) []partitionTransfer {
	if s.visitedMembers[from] {
		return nil
	}
	limit := len(s.balancer.partitionsByMember[from]) - 2
	s.visitedMembers[from] = true
	s.incomingTransfers[from] = partitionTransfer{from: -1}
	level := []int{from}
	for len(level) > 0 {
		var next []int
		best := -1
		for _, m := range level {
			for _, t := range s.balancer.topicsByMember[m] {
				if s.visitedTopics[t] || s.balancer.countsByMemberAndTopic[m][t] == 0 {
					continue
				}
				s.visitedTopics[t] = true
				for _, n := range s.balancer.membersByTopic[t] {
					if s.visitedMembers[n] {
						continue
					}
					s.visitedMembers[n] = true
					s.incomingTransfers[n] = partitionTransfer{from: m, to: n, topic: t}
					next = append(next, n)
					if len(s.balancer.partitionsByMember[n]) <= limit && (best < 0 || len(s.balancer.partitionsByMember[n]) < len(s.balancer.partitionsByMember[best])) {
						best = n
					}
				}
			}
		}
		if best >= 0 {
			return s.pathTo(best)
		}
		level = next
	}
	return nil
}

func (s *transferPathSearch) pathTo(to int) []partitionTransfer {
	var path []partitionTransfer
	for at := s.incomingTransfers[to]; at.from >= 0; at = s.incomingTransfers[at.from] {
		path = append(path, at)
	}
	slices.Reverse(path)
	return path
}
