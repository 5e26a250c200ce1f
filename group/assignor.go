package group

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/samsalog/samsa/partition"
)

// An Assignor decides which member reads which partition. It must be deterministic: the same
// arguments give the same result on every machine.
type Assignor interface {
	// Assign returns the target partitions of each member. A member may get only partitions of
	// topics that it subscribes to, and no partition may be assigned twice. Members are sorted by
	// ID and topics by name. A subscription may name topics that do not exist.
	Assign(members []Subscriber, topics []Topic) [][]partition.ID
}

// A Subscriber describes a group member to an assignor.
type Subscriber struct {
	Member   string         // member ID, which changes on every restart
	Instance string         // InstanceID, which survives restarts; empty if the member is not static
	Client   string         // human-readable client name; may be empty
	Rack     string         // empty if unknown
	Topics   []string       // subscribed topics, sorted
	Target   []partition.ID // the member's previous target assignment
}

// runAssignor calls an assignor and validates the result. It returns an error if the assignor
// panics, or assigns a partition that does not exist, assigns one twice, or assigns one to a member
// that does not subscribe to its topic.
func runAssignor(a Assignor, members []Subscriber, topics []Topic) (targets [][]partition.ID, err error) {
	if a == nil {
		return nil, errors.New("this broker does not have it in Config.Assignors")
	}
	defer func() {
		if panicValue := recover(); panicValue != nil {
			targets, err = nil, fmt.Errorf("panic: %v", panicValue)
		}
	}()
	targets = a.Assign(members, topics)
	if len(targets) != len(members) {
		return nil, errors.New("the result does not fit the members and topics")
	}
	index := newSubscriptionIndex(members, topics)
	assigned := make(map[partition.ID]bool, len(topics))
	for i, ids := range targets {
		for _, id := range ids {
			if !index.mayHave(i, id) || assigned[id] {
				return nil, fmt.Errorf("partition %d of topic %q went to member %s, which cannot have it", id.Partition, index.nameOf(id.Topic), members[i].Member)
			}
			assigned[id] = true
		}
		targets[i] = sortedPartitionSet(ids)
	}
	return targets, nil
}

// previousTargetAssignments returns each member's previous target, without the partitions that no
// longer exist or are no longer subscribed to. It is the fallback when an assignor fails.
func previousTargetAssignments(members []Subscriber, topics []Topic) [][]partition.ID {
	index := newSubscriptionIndex(members, topics)
	targets := make([][]partition.ID, len(members))
	for i, m := range members {
		targets[i] = filterPartitions(m.Target, func(id partition.ID) bool { return index.mayHave(i, id) })
	}
	return targets
}

// A subscriptionIndex says which member may have which partition, without comparing topic names.
type subscriptionIndex struct {
	topics     []Topic
	topicIndex map[partition.UUID]int
	subscribes [][]bool // by member and topic
}

func newSubscriptionIndex(members []Subscriber, topics []Topic) subscriptionIndex {
	x := subscriptionIndex{topics: topics, topicIndex: make(map[partition.UUID]int, len(topics))}
	for t := range topics {
		x.topicIndex[topics[t].ID] = t
	}
	for _, m := range members {
		find := sequentialSearch(m.Topics, strings.Compare)
		subscribes := make([]bool, len(topics))
		for t := range topics {
			_, subscribes[t] = find(topics[t].Name)
		}
		x.subscribes = append(x.subscribes, subscribes)
	}
	return x
}

// mayHave reports whether a partition exists, and member m subscribes to its topic.
func (x *subscriptionIndex) mayHave(m int, id partition.ID) bool {
	t, exists := x.topicIndex[id.Topic]
	return exists && x.subscribes[m][t] && partitionExists(id, x.topics[t])
}

// nameOf returns the name of a topic, or "" if it does not exist.
func (x *subscriptionIndex) nameOf(topic partition.UUID) string {
	if t, exists := x.topicIndex[topic]; exists {
		return x.topics[t].Name
	}
	return ""
}

func topicsByID(topics []Topic) map[partition.UUID]Topic {
	byID := make(map[partition.UUID]Topic, len(topics))
	for _, t := range topics {
		byID[t.ID] = t
	}
	return byID
}

func partitionExists(id partition.ID, t Topic) bool {
	return id.Partition >= 0 && int(id.Partition) < t.Partitions
}

func subscribesToTopic(m Subscriber, t Topic) bool {
	_, found := slices.BinarySearch(m.Topics, t.Name)
	return found
}

// Names of the built-in assignors.
const (
	uniformAssignorName    = "uniform"
	stickyAssignorName     = "cooperative-sticky" // Kafka's name for the same strategy as uniform
	rangeAssignorName      = "range"
	roundRobinAssignorName = "roundrobin"
)

// BuiltIn reports whether name is a built-in assignor, which every coordinator has.
func BuiltIn(name string) bool {
	return slices.Contains([]string{"", uniformAssignorName, stickyAssignorName, rangeAssignorName, roundRobinAssignorName}, name)
}

// canonicalAssignorName returns the name under which an assignor is stored in a group's records.
// The default assignor is stored as the empty name.
func canonicalAssignorName(name string) string {
	if name == uniformAssignorName || name == stickyAssignorName {
		return ""
	}
	return name
}

// assignorByName returns the assignor with the given name, or nil if there is none.
func (c Config) assignorByName(name string) Assignor {
	switch name {
	case "", uniformAssignorName, stickyAssignorName:
		return c.Assignor
	case rangeAssignorName:
		return Range{}
	case roundRobinAssignorName:
		return RoundRobin{}
	}
	return c.Assignors[name]
}

// majorityAssignorName returns the name of the assignor that most members have chosen. Ties go to
// the name that sorts first.
func (c *Coordinator) majorityAssignorName() string {
	votes := make(map[string]int)
	best := ""
	for _, id := range c.memberIDs {
		name := c.members[id].options.Assignor
		votes[name]++
		if votes[name] > votes[best] || votes[name] == votes[best] && name < best {
			best = name
		}
	}
	return best
}

// An AssignFunc is a custom assignor. For each topic, and for each partition of that topic, it
// returns the index of the member that should read the partition, or -1 to leave it unassigned. The
// member must subscribe to the topic.
//
// The function must be deterministic: the same arguments give the same result on every broker.
// Members are sorted by ID and topics by name. It must not block or modify its arguments. While it
// fails, the members keep their partitions.
type AssignFunc func(members []Subscriber, topics []Topic) [][]int

// Assign implements [Assignor].
func (f AssignFunc) Assign(members []Subscriber, topics []Topic) [][]partition.ID {
	owners := f(members, topics)
	if len(owners) != len(topics) {
		return nil
	}
	targets := make([][]partition.ID, len(members))
	for t, all := range owners {
		if len(all) != topics[t].Partitions {
			return nil
		}
		for p, m := range all {
			if m >= 0 {
				targets[m] = append(targets[m], topics[t].Partition(p))
			}
		}
	}
	return targets
}

// Range assigns each member a contiguous range of each topic's partitions. If topics have the same
// partition count and the same subscribers, partition n of every topic goes to the same member,
// which therefore sees all records with a given key.
//
// Members keep their relative order across rebalances, so that few partitions move. With many small
// topics, the first members get more partitions than the last.
type Range struct{}

// Assign implements [Assignor].
func (Range) Assign(members []Subscriber, topics []Topic) [][]partition.ID {
	first := make([]partition.PartitionID, len(members)) // lowest partition number in each member's target
	for m := range members {
		first[m] = maxListLength
		for _, id := range members[m].Target {
			first[m] = min(first[m], id.Partition)
		}
	}
	order := sortedMemberIndices(members)
	slices.SortStableFunc(order, func(m, n int) int { return cmp.Compare(first[m], first[n]) })
	targets := make([][]partition.ID, len(members))
	for _, t := range topics {
		readers := subscribersOf(order, members, t)
		next := 0
		for i, m := range readers {
			for range rangePartitionCount(t.Partitions, len(readers), i) {
				targets[m] = append(targets[m], t.Partition(next))
				next++
			}
		}
	}
	return targets
}

// rangePartitionCount returns how many of n partitions the i-th of the given number of members
// gets.
func rangePartitionCount(n, members, i int) int {
	if i < n%members {
		return n/members + 1
	}
	return n / members
}

// RoundRobin assigns the partitions of all topics to the members in turn, as Kafka does. The
// partition counts of members with the same subscription differ by at most one. Many partitions
// move when a member joins or leaves.
type RoundRobin struct{}

// Assign implements [Assignor].
func (RoundRobin) Assign(members []Subscriber, topics []Topic) [][]partition.ID {
	order := sortedMemberIndices(members)
	targets := make([][]partition.ID, len(members))
	turn := 0
	for _, t := range topics {
		if len(subscribersOf(order, members, t)) == 0 {
			continue
		}
		for p := range t.Partitions {
			for !subscribesToTopic(members[order[turn%len(order)]], t) {
				turn++
			}
			m := order[turn%len(order)]
			targets[m] = append(targets[m], t.Partition(p))
			turn++
		}
	}
	return targets
}

// sortedMemberIndices returns the indices of members, with static members first, sorted by instance
// ID, and the others after them, sorted by member ID. A static member therefore keeps its rank
// across restarts.
func sortedMemberIndices(members []Subscriber) []int {
	order := make([]int, len(members))
	for m := range order {
		order[m] = m
	}
	slices.SortFunc(order, func(m, n int) int {
		a, b := &members[m], &members[n]
		if (a.Instance == "") != (b.Instance == "") {
			return cmp.Compare(b.Instance, a.Instance)
		}
		return cmp.Or(cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Member, b.Member))
	})
	return order
}

// subscribersOf returns the elements of order whose members subscribe to t.
func subscribersOf(order []int, members []Subscriber, t Topic) []int {
	return slices.DeleteFunc(slices.Clone(order), func(m int) bool { return !subscribesToTopic(members[m], t) })
}
