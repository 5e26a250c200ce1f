package resize

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

type sizes = map[partition.ID]int64

func (f fixture) summary(t *testing.T, used usage) Summary {
	c := f.cluster(t)
	return planInGoalOrder(c).summarize(c, used)
}

func TestSummaryListsOnlyChanges(t *testing.T) {
	placed := on(1, 2, 3)
	f := fixture{voters: ids{1, 2, 4}, drained: ids{5}, topics: topicsByName{
		topics.Offsets: topicOf(3, 1, on(1)),
		"in sync":      topicOf(3, 1, placed),
		"moves":        topicOf(3, 2, placed, on(1, 2, 4), on(1, 2).movingTo(1, 2, 3)),
		"replicas":     topicOf(2, 2, placed),
		"unchanged":    topicOf(3, 2, placed),
	}}
	require.Equal(t, Summary{
		Brokers: ids{1, 2, 3}, Leaving: ids{4}, Voters: ids{1, 2, 3}, AddVoters: ids{3}, RemoveVoters: ids{4}, Partitions: 3, Bytes: 114,
		Topics: []TopicSummary{
			{Name: topics.Offsets, ReplicasBefore: 1, ReplicasAfter: 3, MinISRBefore: 1, MinISRAfter: 2, Partitions: 1, Bytes: 14},
			{Name: "in sync", ReplicasBefore: 3, ReplicasAfter: 3, MinISRBefore: 1, MinISRAfter: 2},
			{Name: "moves", ReplicasBefore: 3, ReplicasAfter: 3, MinISRBefore: 2, MinISRAfter: 2, Partitions: 2, Bytes: 100},
			{Name: "replicas", ReplicasBefore: 2, ReplicasAfter: 3, MinISRBefore: 2, MinISRAfter: 2},
		},
	}, f.summary(t, usage{
		1: {replicas: sizes{idOf(topics.Offsets, 0): 7, idOf("moves", 1): 100, idOf("moves", 2): 50}},
		3: {free: -1, replicas: sizes{idOf("moves", 2): 60}}, // larger than the leader's
	}))
}

func TestSummaryWarnsOfTooLittleFreeSpace(t *testing.T) {
	f := fixture{topics: oneTopic(1, 1, on(1))}
	for free, want := range map[int64][]string{
		-1: nil,
		0:  {"broker 3 must copy 10 bytes, but has only 0 free"},
		9:  {"broker 3 must copy 10 bytes, but has only 9 free"},
		10: nil,
	} {
		require.Equal(t, want, f.summary(t, usage{1: {replicas: sizes{idOf("a", 0): 10}}, 3: {free: free}}).Warnings, "%d free", free)
	}
}

func TestSummaryNamesLeadersThatDidNotReportSizes(t *testing.T) {
	f := fixture{topics: oneTopic(1, 1, on(1), on(2), on(2), on(3), on(4).offline())}
	require.Equal(t, []string{"the brokers [2 3] did not report their sizes, so there is more to copy than shown"}, f.summary(t, usage{1: {}}).Warnings)
}

func TestSummaryWarnsIfOneFailureStopsWrites(t *testing.T) {
	const (
		singleWarning = "topics that keep a single replica, unless you set RaiseReplicas (-raise-replicas): "
		strictWarning = "topics whose writes stop if one of their brokers fails, because MinISR equals Replicas: "
	)
	single, strict := topicOf(1, 1, on(1)).chosen(), topicOf(2, 2, on(1, 2)).chosen()
	for name, tt := range map[string]struct {
		given fixture
		want  []string
	}{
		"one broker": {fixture{goal: ids{1}, topics: topicsByName{"a": single}}, []string{"a single broker tolerates no failure, and holds the only replica of every record"}},
		"one voter":  {fixture{goal: ids{2, 4}}, []string{"the quorum tolerates no failure, because broker 2 is its only voter; add a third broker, which may be VoterOnly"}},
		"one host":   {fixture{voterOnly: ids{2, 3}, topics: topicsByName{"a": single}}, []string{strictWarning + "a"}},
		"topics":     {fixture{topics: topicsByName{"a": single, "b": strict, "c": single}}, []string{singleWarning + "a, c", strictWarning + "b"}},
	} {
		require.Equal(t, tt.want, tt.given.summary(t, nil).Warnings, name)
	}
}

func TestAbbreviateShowsFiveNames(t *testing.T) {
	require.Equal(t, "a, b, c, d, e", abbreviate(strings.Fields("a b c d e")))
	require.Equal(t, "a, b, c, d, e and 1 more", abbreviate(strings.Fields("a b c d e f")))
}
