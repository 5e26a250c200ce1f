package resize

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/samsalog/samsa/partition"
	"github.com/samsalog/samsa/partition/topics"
)

func (f fixture) next(t *testing.T) Steps {
	c := f.cluster(t)
	return planInGoalOrder(c).Next(c)
}

type stepCase struct {
	name  string
	given fixture
	want  string
}

func checkSteps(t *testing.T, phase partition.ResizePhase, cases []stepCase) {
	for _, tt := range cases {
		t.Run(tt.name, func(t *testing.T) {
			tt.given.phase = phase
			steps := tt.given.next(t)
			var got []string
			if v := steps.Voter; v != nil {
				got = append(got, describe(partition.VoterRequest{Add: v.Add, Remove: v.Remove}))
			}
			for _, req := range steps.Requests {
				got = append(got, describe(req))
			}
			require.Equal(t, tt.want, strings.Join(got, ", "))
		})
	}
}

// oneTopic returns the topic "a".
func oneTopic(replicas, minISR int, partitions ...state) topicsByName {
	return topicsByName{"a": topicOf(replicas, minISR, partitions...)}
}

func TestResizeDoesNotFinishUntilMinISRIsRaised(t *testing.T) {
	healthy := on(1, 2, 3)
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"the controller has not updated Replicas", fixture{topics: oneTopic(1, 1, healthy)}, ""},
		{"only Replicas is outdated", fixture{topics: oneTopic(2, 2, healthy)}, ""},
		{"one partition has too few replicas in sync", fixture{topics: oneTopic(3, 1, healthy, healthy.inSync(1))}, ""},
		{"all have just enough", fixture{topics: oneTopic(3, 1, healthy, healthy.inSync(1, 2))}, "a.MinISR=2"},
		{"it is raised", fixture{topics: oneTopic(3, 2, healthy, healthy.inSync(1, 2))}, "finish"},
		{"another topic is not", fixture{topics: topicsByName{"a": topicOf(3, 2, healthy), "b": topicOf(3, 1, healthy)}}, "b.MinISR=2"},
		{"the controller raises that of an internal topic", fixture{topics: topicsByName{topics.Offsets: topicOf(3, 1, healthy)}}, "finish"},
	})
}

func TestMinISRIsLoweredJustBeforeReplicasAreRemoved(t *testing.T) {
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"before the moves", fixture{goal: ids{1}, topics: oneTopic(3, 2, on(1, 2, 3))}, "a.MinISR=1"},
		{"the moves follow", fixture{goal: ids{1}, topics: oneTopic(3, 1, on(1, 2, 3))}, "move a/0 to [1]"},
		{"also if nothing has to move", fixture{goal: ids{1}, topics: oneTopic(3, 2, on(1))}, "a.MinISR=1"},
		{"not while nothing can move", fixture{goal: ids{1}, topics: oneTopic(3, 2, on(1, 2, 3).offline())}, ""},
		{"an internal topic waits for the controller", fixture{goal: ids{1}, topics: topicsByName{topics.Offsets: topicOf(3, 2, on(1, 2, 3))}}, ""},
	})
}

func TestPartitionsMoveWhenTheyCanBeCopied(t *testing.T) {
	misplaced := on(1, 2, 4)
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"all misplaced ones", fixture{topics: oneTopic(3, 2, on(1, 2, 3), misplaced, on(3, 2, 1))}, "move a/1 to [1 2 3], move a/2 to [1 2 3]"},
		{"a move is not repeated", fixture{topics: oneTopic(3, 2, on(1, 2).movingTo(1, 2, 3))}, ""},
		{"a move elsewhere is redirected", fixture{topics: oneTopic(3, 2, misplaced.movingTo(1, 2, 5))}, "move a/0 to [1 2 3]"},
		{"not without a leader", fixture{topics: oneTopic(3, 2, misplaced.offline(), misplaced)}, "move a/1 to [1 2 3]"},
		{"not to a broker that is down", fixture{down: ids{3}, topics: oneTopic(3, 2, misplaced)}, ""},
		{"not to one that is stopping", fixture{stopping: ids{3}, topics: oneTopic(3, 2, misplaced)}, ""},
		{"not to a full disk", fixture{full: ids{3}, topics: oneTopic(3, 2, misplaced)}, ""},
		{"a full disk may keep its replica", fixture{full: ids{2}, topics: oneTopic(3, 2, misplaced)}, "move a/0 to [1 2 3]"},
		{"not before all brokers have joined", fixture{goal: ids{1, 2, 3, 9}, topics: oneTopic(3, 2, misplaced)}, ""},
	})
}

func TestOnlyMovesThatMakeProgressCountTowardsTheLimit(t *testing.T) {
	misplaced := on(1, 2, 4)
	besideMoves := func(n int, down ids, partitions ...state) fixture {
		return fixture{down: down, topics: oneTopic(3, 2, append(partitions, misplaced.movingTo(1, 2, 3).times(n)...)...)}
	}
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"one below the limit", besideMoves(maxMoves-1, nil, misplaced, misplaced), "move a/0 to [1 2 3]"},
		{"at the limit", besideMoves(maxMoves, nil, misplaced), ""},
		{"a redirected move counts once", besideMoves(maxMoves-1, nil, misplaced, misplaced.movingTo(1, 2, 5)), "move a/1 to [1 2 3]"},
		{"a stalled move does not count", besideMoves(maxMoves-1, ids{5}, misplaced, misplaced.movingTo(1, 2, 5)), "move a/0 to [1 2 3]"},
	})
}

func TestRequestsOfOneRoundAreBounded(t *testing.T) {
	f := fixture{topics: oneTopic(3, 2, on(1, 2, 3).inSync(2, 1).times(maxRequests+1)...)}
	require.Len(t, f.next(t).Requests, maxRequests)
}

func TestVotersChangeFirstUnlessTheirNumberFalls(t *testing.T) {
	misplaced, five := oneTopic(3, 2, on(1, 2, 4)), ids{1, 2, 3, 4, 5}
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"more voters", fixture{voters: ids{1}, topics: misplaced}, "add voter 2"},
		{"as many voters", fixture{voters: ids{1, 2, 4}, topics: misplaced}, "add voter 3"},
		{"fewer voters", fixture{voters: five, topics: misplaced}, "move a/0 to [1 2 3]"},
		{"fewer voters, of which one is new", fixture{goal: ids{4}, topics: oneTopic(1, 1, on(1))}, "move a/0 to [4]"},
		{"fewer voters, after the moves", fixture{voters: five}, "remove voter 4"},
		{"a dead voter does not wait for the moves", fixture{voters: five, down: ids{5}, topics: misplaced}, "remove voter 5"},
		{"no change while a future voter is down", fixture{voters: ids{1}, down: ids{3}}, ""},
	})
}

func TestVoterChangesKeepTheMajority(t *testing.T) {
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"a dead voter goes before its successor comes", fixture{voters: ids{1, 2, 4}, down: ids{4}}, "remove voter 4"},
		{"unless it is the only one", fixture{voters: ids{4}, down: ids{4}}, "add voter 1"},
		{"no removal leaves half of the voters fenced", fixture{goal: ids{2}, down: ids{1, 3}}, ""},
		{"but one may leave a third", fixture{voters: ids{1, 2, 4, 5}, down: ids{4, 5}}, "remove voter 4"},
		{"a surplus learner goes", fixture{learners: ids{4}}, "remove voter 4"},
		{"the controller goes last", fixture{goal: ids{3}}, "remove voter 2"},
		{"current voters keep their vote", fixture{goal: ids{1, 2, 3, 4}, voters: ids{1, 3, 4}}, "finish"},
		{"running brokers get the new votes", fixture{goal: ids{1, 2, 3, 4}, voters: ids{1}, down: ids{2}}, "add voter 3"},
		{"a VoterOnly broker is not the only voter", fixture{goal: ids{1, 2}, voters: ids{1, 2}, voterOnly: ids{2}}, "remove voter 2"},
	})
}

func TestResizeFormsNoQuorumAboveMaxVoters(t *testing.T) {
	require.Len(t, chooseVoters(fixture{goal: ids{1, 2, 3, 4, 5, 6, 7}}.cluster(t)), maxVoters)
}

func TestLeadershipReturnsToPreferredLeadersAtTheEnd(t *testing.T) {
	displaced := on(1, 2, 3).inSync(2, 1, 3)
	checkSteps(t, partition.ResizeRunning, []stepCase{
		{"all displaced ones", fixture{topics: oneTopic(3, 2, displaced, on(1, 2, 3), displaced)}, "transfer a/0, transfer a/2"},
		{"not before the moves", fixture{topics: oneTopic(3, 2, displaced, on(1, 2, 4))}, "move a/1 to [1 2 3]"},
		{"not to a lagging replica", fixture{topics: oneTopic(3, 2, displaced.inSync(2, 3))}, "finish"},
		{"not to a full disk", fixture{full: ids{1}, topics: oneTopic(3, 2, displaced)}, "finish"},
	})
}

func TestStepsListEachObstacleOnce(t *testing.T) {
	for name, tt := range map[string]struct {
		given fixture
		want  []string
	}{
		"brokers": {fixture{goal: ids{1, 2, 9}, down: ids{2}}, []string{
			"broker 2 is down; start it, or resize without it",
			"broker 9 has not joined the cluster; start it with the cluster's voters",
		}},
		"full disks": {fixture{full: ids{1, 2, 3}, topics: oneTopic(1, 1, on(1), on(1))}, []string{
			"the disk of broker 2 is full; free space on it, or resize without it",
			"the disk of broker 3 is full; free space on it, or resize without it",
		}},
		"offline partitions": {fixture{topics: oneTopic(1, 1, on(4).movingTo(1, 2, 3).offline(), on(5).offline())}, []string{
			"partitions without a leader to copy from: 2, such as a/0 on the brokers [4]; start those brokers, force an unclean election, or delete the topic",
		}},
		"no host": {fixture{goal: ids{4}, voterOnly: ids{4}}, []string{errNoHost.Error()}},
	} {
		require.Equal(t, Steps{Waiting: tt.want}, tt.given.next(t), name)
	}
}

var errNoHost = &partition.Error{Code: partition.InvalidReplicas, Text: "all remaining brokers are VoterOnly; keep one that stores partitions"}

func TestCancellationRestoresAnOddNumberOfVoters(t *testing.T) {
	three := ids{1, 2, 3}
	checkSteps(t, partition.ResizeCancelling, []stepCase{
		{"an odd number stays", fixture{formerVoters: ids{1}}, "finish"},
		{"so does the original even number", fixture{voters: ids{1, 2}}, "finish"},
		{"a learner goes", fixture{learners: ids{4}}, "remove voter 4"},
		{"an added voter goes", fixture{formerVoters: three, voters: ids{1, 2, 3, 4}}, "remove voter 4"},
		{"a dead former voter stays", fixture{formerVoters: three, voters: ids{1, 2, 3, 4}, down: ids{3}}, "remove voter 4"},
		{"a removed voter returns", fixture{formerVoters: three, voters: ids{1, 2}}, "add voter 3"},
		{"unless it is down", fixture{formerVoters: three, voters: ids{1, 2}, down: ids{3}}, "finish"},
		{"half of the former voters are no majority", fixture{formerVoters: ids{1, 2}, voters: ids{1, 2, 3, 4}, down: ids{2}}, "finish"},
	})
}

func TestCancellationRevertsMovesAndThenMinISR(t *testing.T) {
	healthy, moving := on(1, 2, 3), on(1, 2, 3).movingTo(1, 2, 4)
	checkSteps(t, partition.ResizeCancelling, []stepCase{
		{"all moves but those of internal topics", fixture{topics: topicsByName{
			topics.Offsets: topicOf(3, 2, moving), "a": topicOf(3, 1, healthy, moving), "b": topicOf(3, 2, moving),
		}}, "revert a/1, revert b/0"},
		{"a move from exactly MinISR replicas", fixture{topics: oneTopic(2, 2, on(1, 2).movingTo(1, 2, 3))}, "revert a/0"},
		{"not one from fewer", fixture{topics: oneTopic(3, 2, on(1).movingTo(1, 2, 3))}, "finish"},
		{"unless it adds no replica", fixture{topics: oneTopic(3, 3, on(1, 2).movingTo(2, 1))}, "revert a/0"},
		{"not one whose new replica is needed", fixture{topics: oneTopic(3, 2, moving.inSync(1, 4))}, "finish"},
		{"not one that is returning already", fixture{topics: oneTopic(3, 2, healthy.movingTo(1, 2, 3))}, "finish"},
		{"each MinISR but those of internal topics", fixture{topics: topicsByName{
			topics.Offsets: topicOf(3, 1, healthy), "a": topicOf(3, 1, healthy), "b": topicOf(3, 1, healthy),
		}}, "a.MinISR=2, b.MinISR=2"},
		{"not one that would stop writes", fixture{topics: oneTopic(3, 1, healthy.inSync(1))}, "finish"},
	})
}

func TestPlanIsKeptUntilGoalHostsOrPartitionsChange(t *testing.T) {
	one := oneTopic(1, 1, on(1))
	plan := newPlan(fixture{topics: one}.cluster(t))
	require.Same(t, plan, plan.Update(fixture{down: ids{3}, topics: oneTopic(1, 1, on(1, 2))}.cluster(t)))
	for name, f := range map[string]fixture{
		"version":    {version: 2, topics: one},
		"hosts":      {voterOnly: ids{3}, topics: one},
		"partitions": {topics: oneTopic(1, 1, on(1), on(1))},
		"topics":     {topics: topicsByName{"b": one["a"]}},
	} {
		require.NotSame(t, plan, plan.Update(f.cluster(t)), name)
	}

	impossible := fixture{goal: ids{4}, voterOnly: ids{4}}.cluster(t)
	plan = newPlan(impossible)
	require.NotSame(t, plan, plan.Update(impossible), "a failed plan is retried")
}
