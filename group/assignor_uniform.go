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
	b := newBalancer(members, topics)
	b.assignFree(b.retainPrevious())
	for b.improveOnce() {
	}
	for i := range b.assigned {
		b.assigned[i] = sorted(b.assigned[i])
	}
	return b.assigned
}

// A balancer holds an assignment while Uniform computes it. Members and topics are identified by
// index.
type balancer struct {
	members       []Subscriber
	topics        []Topic
	topicIndex    map[partition.UUID]int
	subscriptions [][]int          // subscribed topics of each member
	subscribers   [][]int          // subscribers of each topic
	assigned      [][]partition.ID // partitions of each member
	topicCounts   [][]int          // number of assigned partitions, by member and topic
}

func newBalancer(members []Subscriber, topics []Topic) *balancer {
	b := &balancer{
		members: members, topics: topics, topicIndex: map[partition.UUID]int{},
		subscriptions: make([][]int, len(members)), subscribers: make([][]int, len(topics)),
		assigned: make([][]partition.ID, len(members)), topicCounts: make([][]int, len(members)),
	}
	for t, topic := range topics {
		b.topicIndex[topic.ID] = t
		for m := range members {
			if subscribes(members[m], topic) {
				b.subscriptions[m] = append(b.subscriptions[m], t)
				b.subscribers[t] = append(b.subscribers[t], m)
			}
		}
	}
	for m := range members {
		b.topicCounts[m] = make([]int, len(topics))
	}
	return b
}

func (b *balancer) addPartition(m int, id partition.ID) {
	b.assigned[m] = append(b.assigned[m], id)
	b.topicCounts[m][b.topicIndex[id.Topic]]++
}

// retainPrevious lets each member keep its previous partitions, and returns the unassigned
// partitions.
func (b *balancer) retainPrevious() []partition.ID {
	taken := map[partition.ID]bool{}
	for m := range b.members {
		for _, id := range b.members[m].Target {
			t, exists := b.topicIndex[id.Topic]
			if exists && partitionExists(id, b.topics[t]) && subscribes(b.members[m], b.topics[t]) && !taken[id] {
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
	slices.SortStableFunc(order, func(s, t int) int { return len(b.subscribers[s]) - len(b.subscribers[t]) })
	var free []partition.ID
	for _, t := range order {
		for p := range b.topics[t].Partitions {
			id := partition.ID{Topic: b.topics[t].ID, Partition: partition.PartitionID(p)}
			if !taken[id] && len(b.subscribers[t]) > 0 {
				free = append(free, id)
			}
		}
	}
	return free
}

// assignFree assigns each free partition to the least loaded subscriber of its topic.
func (b *balancer) assignFree(free []partition.ID) {
	for _, id := range free {
		t := b.topicIndex[id.Topic]
		best := b.subscribers[t][0]
		for _, m := range b.subscribers[t] {
			if b.lessLoaded(m, best, t) {
				best = m
			}
		}
		b.addPartition(best, id)
	}
}

// lessLoaded reports whether member m is a better choice than member n for a partition of topic t.
func (b *balancer) lessLoaded(m, n, t int) bool {
	if len(b.assigned[m]) != len(b.assigned[n]) {
		return len(b.assigned[m]) < len(b.assigned[n])
	}
	return b.topicCounts[m][t] < b.topicCounts[n][t]
}

// improveOnce reduces one member's load by moving partitions along one path, and reports whether it
// found such a path.
func (b *balancer) improveOnce() bool {
	order := make([]int, len(b.members))
	for m := range order {
		order[m] = m
	}
	slices.SortStableFunc(order, func(m, n int) int { return len(b.assigned[n]) - len(b.assigned[m]) })
	if len(order) == 0 {
		return false
	}
	least := len(b.assigned[order[len(order)-1]])
	searcher := newPathSearch(b) // shared: if a member was a dead end for one source, it is for less loaded ones
	for _, m := range order {
		if len(b.assigned[m]) < least+2 {
			return false
		}
		if path := searcher.search(m); path != nil {
			b.applyPath(path)
			return true
		}
	}
	return false
}

// applyPath performs each transfer of the path.
func (b *balancer) applyPath(path []transfer) {
	for _, s := range path {
		// Move the member's highest partition of the topic, so that it keeps the lowest ones.
		at := -1
		for i, id := range b.assigned[s.from] {
			if b.topicIndex[id.Topic] == s.topic && (at < 0 || id.Partition > b.assigned[s.from][at].Partition) {
				at = i
			}
		}
		id := b.assigned[s.from][at]
		b.assigned[s.from] = slices.Delete(b.assigned[s.from], at, at+1)
		b.topicCounts[s.from][s.topic]--
		b.addPartition(s.to, id)
	}
}

// A transfer moves one partition of a topic from one member to another.
type transfer struct{ from, to, topic int }

// A pathSearch is a breadth-first search for less loaded members.
type pathSearch struct {
	b              *balancer
	reachedBy      []transfer // transfer by which each member was reached
	visitedMembers []bool
	visitedTopics  []bool
}

func newPathSearch(b *balancer) *pathSearch {
	return &pathSearch{b: b, reachedBy: make([]transfer, len(b.members)), visitedMembers: make([]bool, len(b.members)), visitedTopics: make([]bool, len(b.topics))}
}

// search returns a shortest path from the given member to one that has at least two partitions
// fewer, or nil if there is none. Among equally close members, it picks the least loaded.
func (s *pathSearch) search(from int) []transfer {
	if s.visitedMembers[from] {
		return nil
	}
	limit := len(s.b.assigned[from]) - 2
	s.visitedMembers[from] = true
	s.reachedBy[from] = transfer{from: -1}
	level := []int{from}
	for len(level) > 0 {
		var next []int
		best := -1
		for _, m := range level {
			for _, t := range s.b.subscriptions[m] {
				if s.visitedTopics[t] || s.b.topicCounts[m][t] == 0 {
					continue
				}
				s.visitedTopics[t] = true
				for _, n := range s.b.subscribers[t] {
					if s.visitedMembers[n] {
						continue
					}
					s.visitedMembers[n] = true
					s.reachedBy[n] = transfer{from: m, to: n, topic: t}
					next = append(next, n)
					if len(s.b.assigned[n]) <= limit && (best < 0 || len(s.b.assigned[n]) < len(s.b.assigned[best])) {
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

func (s *pathSearch) pathTo(to int) []transfer {
	var path []transfer
	for at := s.reachedBy[to]; at.from >= 0; at = s.reachedBy[at.from] {
		path = append(path, at)
	}
	slices.Reverse(path)
	return path
}
