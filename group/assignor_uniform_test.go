package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/samsalog/samsa/partition"
)

func genTopics(t *rapid.T) []Topic {
	var topics []Topic
	for i := range rapid.IntRange(0, 5).Draw(t, "topics") {
		topics = append(topics, Topic{
			Name: fmt.Sprintf("t%d", i), ID: partition.UUID{byte(9 - i)}, Partitions: rapid.IntRange(0, 7).Draw(t, "partitions"),
		})
	}
	return topics
}

func genMembers(t *rapid.T, topics []Topic, sameTopics bool) []Subscriber {
	var members []Subscriber
	for i := range rapid.IntRange(1, 7).Draw(t, "members") {
		m := Subscriber{Member: fmt.Sprintf("m%d", i)}
		for _, topic := range topics {
			if sameTopics || rapid.Bool().Draw(t, "subscribes") {
				m.Topics = append(m.Topics, topic.Name)
			}
		}
		members = append(members, m)
	}
	return members
}

// Every subscribed partition is assigned to exactly one subscriber, and no path of transfers
// between members can make the loads more even.
func TestUniformAssignorBalancesPartitions(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topics := genTopics(t)
		sameTopics := rapid.Bool().Draw(t, "alike")
		members := genMembers(t, topics, sameTopics)
		targets, err := runAssignor(Uniform{}, members, topics)
		require.NoError(t, err, "a partition is assigned twice, or to a non-subscriber")
		again, _ := runAssignor(Uniform{}, members, topics)
		require.Equal(t, targets, again)

		want, got := 0, len(slices.Concat(targets...))
		for _, topic := range topics {
			if slices.ContainsFunc(members, func(m Subscriber) bool { return subscribesToTopic(m, topic) }) {
				want += topic.Partitions
			}
		}
		require.Equal(t, want, got, "every subscribed partition is assigned")
		if sameTopics {
			least, most := len(targets[0]), len(targets[0])
			for _, ids := range targets {
				least, most = min(least, len(ids)), max(most, len(ids))
			}
			require.LessOrEqual(t, most-least, 1)
		}
		b := newUniformBalancer(members, topics)
		for i, ids := range targets {
			for _, id := range ids {
				b.addPartition(i, id)
			}
		}
		require.False(t, b.improveBalanceOnce(), "could be more even: %v", targets)
	})
}

// With identical subscriptions, each member keeps as many of its partitions as its new share
// allows.
func TestUniformAssignorMinimizesPartitionMoves(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		topics := genTopics(t)
		members := genMembers(t, topics, true)
		var free []partition.ID
		for _, topic := range topics {
			for p := range topic.Partitions {
				free = append(free, partition.ID{Topic: topic.ID, Partition: partition.PartitionID(p)})
			}
		}
		for _, p := range free {
			if owner := rapid.IntRange(-1, len(members)-1).Draw(t, "owner"); owner >= 0 {
				members[owner].Target = append(members[owner].Target, p)
			}
		}
		targets, err := runAssignor(Uniform{}, members, topics)
		require.NoError(t, err)
		kept, maxKept := 0, 0
		share, remainder := len(free)/len(members), len(free)%len(members)
		for i, m := range members {
			kept += len(intersectPartitions(targets[i], sortedPartitionSet(m.Target)))
			maxKept += min(len(m.Target), share)
			if len(m.Target) > share && remainder > 0 {
				maxKept++
				remainder--
			}
		}
		require.Equal(t, maxKept, kept)
	})
}

func TestUniformAssignorBalancesMembersWithDifferentSubscriptions(t *testing.T) {
	topics := []Topic{{"a", partition.UUID{1}, 2}, {"b", partition.UUID{2}, 1}}
	members := []Subscriber{
		{Member: "x", Topics: []string{"a"}, Target: []partition.ID{partitionID(1, 0), partitionID(1, 1)}},
		{Member: "y", Topics: []string{"a", "b"}, Target: []partition.ID{partitionID(2, 0)}},
		{Member: "z", Topics: []string{"b"}},
	}
	targets, err := runAssignor(Uniform{}, members, topics)
	require.NoError(t, err)
	require.Equal(t, [][]partition.ID{{partitionID(1, 0)}, {partitionID(1, 1)}, {partitionID(2, 0)}}, targets)
}

type fakeAssignor func(members []Subscriber) [][]partition.ID

func (f fakeAssignor) Assign(members []Subscriber, _ []Topic) [][]partition.ID { return f(members) }

func TestInvalidAssignorResultsAreRejected(t *testing.T) {
	topics := []Topic{{"a", partition.UUID{1}, 2}}
	members := []Subscriber{{Member: "x", Topics: []string{"a"}}, {Member: "y"}}
	for name, f := range map[string]fakeAssignor{
		"panics":         func([]Subscriber) [][]partition.ID { panic("boom") },
		"omits a member": func([]Subscriber) [][]partition.ID { return [][]partition.ID{{partitionID(1, 0)}} },
		"assigns a partition twice": func([]Subscriber) [][]partition.ID {
			return [][]partition.ID{{partitionID(1, 0), partitionID(1, 0)}, nil}
		},
		"assigns to a non-subscriber":     func([]Subscriber) [][]partition.ID { return [][]partition.ID{nil, {partitionID(1, 0)}} },
		"assigns a nonexistent partition": func([]Subscriber) [][]partition.ID { return [][]partition.ID{{partitionID(1, 2)}, nil} },
		"assigns an unknown topic":        func([]Subscriber) [][]partition.ID { return [][]partition.ID{{partitionID(2, 0)}, nil} },
	} {
		_, err := runAssignor(f, members, topics)
		require.Error(t, err, "%s", name)
	}
}

func BenchmarkUniformOneMoreMember(b *testing.B) {
	topics := []Topic{{"a", partition.UUID{1}, 1000}}
	var members []Subscriber
	for i := range 100 {
		members = append(members, Subscriber{Member: fmt.Sprintf("m%03d", i), Topics: []string{"a"}})
	}
	for i, ids := range (Uniform{}).Assign(members[:99], topics) {
		members[i].Target = ids
	}
	for b.Loop() {
		Uniform{}.Assign(members, topics)
	}
}
