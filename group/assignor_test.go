package group

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/samsalog/samsa/partition"
)

// Each assignor must be deterministic and give every partition to exactly one subscriber. Among
// members with the same subscription, partition counts differ by at most one per topic, and for
// round robin also in total.
func TestAssignorsAreBalanced(t *testing.T) {
	for name, a := range map[string]Assignor{rangeAssignorName: Range{}, roundRobinAssignorName: RoundRobin{}} {
		t.Run(name, func(t *testing.T) {
			rapid.Check(t, func(t *rapid.T) {
				topics := genTopics(t)
				sameTopics := rapid.Bool().Draw(t, "alike")
				members := genMembers(t, topics, sameTopics)
				for i := range members {
					if rapid.Bool().Draw(t, "static") {
						members[i].Instance = fmt.Sprint("i", len(members)-i)
					}
				}
				targets, err := runAssignor(a, members, topics)
				require.NoError(t, err)
				again, _ := runAssignor(a, members, topics)
				require.Equal(t, targets, again)
				want := 0
				for _, topic := range topics {
					counts := make([]int, 0, len(members))
					for i, m := range members {
						if subscribesToTopic(m, topic) {
							counts = append(counts, len(filterPartitions(targets[i], func(id partition.ID) bool { return id.Topic == topic.ID })))
						}
					}
					if len(counts) > 0 {
						want += topic.Partitions
					}
					if len(counts) > 0 && (name == rangeAssignorName || sameTopics) {
						require.LessOrEqual(t, slices.Max(counts)-slices.Min(counts), 1)
					}
				}
				require.Len(t, slices.Concat(targets...), want)
				if name == roundRobinAssignorName && sameTopics {
					most := slices.MaxFunc(targets, func(a, b []partition.ID) int { return len(a) - len(b) })
					least := slices.MinFunc(targets, func(a, b []partition.ID) int { return len(a) - len(b) })
					require.LessOrEqual(t, len(most)-len(least), 1)
				}
				for i := range members {
					members[i].Target = targets[i]
				}
				if again, _ = runAssignor(a, members, topics); sameTopics || name == roundRobinAssignorName {
					require.Equal(t, targets, again, "no partition moves if the input is unchanged")
				}
			})
		})
	}
}

// For two topics with the same partition count, partition n of both goes to the same member,
// regardless of the previous assignment.
func TestRangeAssignorColocatesEqualPartitionNumbers(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		n := rapid.IntRange(0, 12).Draw(t, "partitions")
		topics := []Topic{{"a", partition.UUID{1}, n}, {"b", partition.UUID{2}, n}}
		members := genMembers(t, topics, true)
		for p := range n {
			m := &members[rapid.IntRange(0, len(members)-1).Draw(t, "owner")]
			m.Target = append(m.Target, partitionID(1, p))
		}
		targets, err := runAssignor(Range{}, members, topics)
		require.NoError(t, err)
		for _, ids := range targets {
			for _, p := range ids {
				require.True(t, containsPartition(ids, partition.ID{Topic: topics[0].ID, Partition: p.Partition}))
				require.True(t, containsPartition(ids, partition.ID{Topic: topics[1].ID, Partition: p.Partition}))
			}
		}
	})
}

// A new member whose ID sorts first does not shift the existing members' order.
func TestRangeAssignorKeepsMemberOrderWhenMemberJoins(t *testing.T) {
	topics := []Topic{{"a", partition.UUID{1}, 6}}
	members := []Subscriber{
		{Member: "k", Topics: []string{"a"}}, // new, and first by ID
		{Member: "x", Topics: []string{"a"}, Target: parsePartitionIDs("a3 a4 a5")},
		{Member: "y", Topics: []string{"a"}, Target: parsePartitionIDs("a0 a1 a2")},
	}
	targets, err := runAssignor(Range{}, members, topics)
	require.NoError(t, err)
	require.Equal(t, [][]partition.ID{parsePartitionIDs("a4 a5"), parsePartitionIDs("a2 a3"), parsePartitionIDs("a0 a1")}, targets)
}

func TestCustomAssignorResultIsValidated(t *testing.T) {
	topics := []Topic{{"a", partition.UUID{1}, 2}, {"b", partition.UUID{2}, 1}}
	members := []Subscriber{{Member: "x", Topics: []string{"a", "b"}}, {Member: "y", Topics: []string{"a"}}}
	for name, tt := range map[string]struct {
		owners [][]int
		want   [][]partition.ID // nil if an error is expected
	}{
		"each partition has a member":   {[][]int{{1, 0}, {0}}, [][]partition.ID{parsePartitionIDs("a1 b0"), parsePartitionIDs("a0")}},
		"one partition is unassigned":   {[][]int{{1, 1}, {-1}}, [][]partition.ID{parsePartitionIDs(""), parsePartitionIDs("a0 a1")}},
		"a topic is missing":            {[][]int{{1, 0}}, nil},
		"a partition is missing":        {[][]int{{1}, {0}}, nil},
		"there is no such member":       {[][]int{{1, 2}, {0}}, nil},
		"the member does not subscribe": {[][]int{{1, 0}, {1}}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := runAssignor(AssignFunc(func([]Subscriber, []Topic) [][]int { return tt.owners }), members, topics)
			require.Equal(t, tt.want == nil, err != nil)
			require.Equal(t, fmt.Sprint(tt.want), fmt.Sprint(got))
		})
	}
}

func TestGroupUsesAssignorChosenByMostMembers(t *testing.T) {
	for _, tt := range []struct {
		names []string
		want  string
	}{
		{nil, ""},
		{[]string{""}, ""},
		{[]string{"range", "cooperative-sticky", "uniform"}, ""},
		{[]string{"roundrobin", "range", "roundrobin"}, "roundrobin"},
		{[]string{"roundrobin", "range"}, "range"},
		{[]string{"mine", "range", "mine", "range"}, "mine"},
	} {
		s := newCoordinatorDriver(t)
		s.coordinator.cfg.Assignors = map[string]Assignor{"mine": Uniform{}}
		for i, name := range tt.names {
			s.heartbeatRoundTrip(HeartbeatRequest{Member: fmt.Sprint("m", i), Topics: []string{"a"}, Assignor: name})
		}
		require.Equal(t, tt.want, s.coordinator.majorityAssignorName(), "%v", tt.names)
		s.reloadCoordinator()
		require.Equal(t, tt.want, s.coordinator.majorityAssignorName(), "%v", tt.names)
	}
}

// The new coordinator's broker lacks the group's assignor. The members keep their partitions, and
// the error names the assignor.
func TestMissingAssignorIsNamedInError(t *testing.T) {
	s := newCoordinatorDriver(t)
	s.coordinator.cfg.Assignors = map[string]Assignor{"mine": Uniform{}}
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "x", Topics: []string{"a"}, Assignor: "mine"})
	s.heartbeatRoundTrip(HeartbeatRequest{Member: "y", Topics: []string{"a"}, Assignor: "mine"})
	s.reloadCoordinator()
	out := s.coordinator.Step(s.now, Heartbeat{Token: 99, Request: HeartbeatRequest{Group: "g", Member: "z", Sequence: 1, Topics: []string{"a"}}, Topics: s.topics})
	require.ErrorContains(t, out.Fault, `assignor "mine"`)
	require.NoError(t, s.coordinator.Check())
}
